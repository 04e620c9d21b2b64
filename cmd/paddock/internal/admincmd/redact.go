package admincmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

const (
	redactedText = "(redacted)"
	// minSecret keeps a trivial value, such as "1", from being replaced everywhere.
	minSecret = 6
)

var (
	secretVariable = regexp.MustCompile(`(?i)key|token|secret|passw|credential|headers|dsn|proxy|redis_url`)
	urlPassword    = regexp.MustCompile(`(?s)^(?:[\w+]+://)?[^:]*:(.+)@`)

	// credentialForms find secrets whose values this process does not know, such as tenants' keys.
	// The first group, if any, is kept.
	credentialForms = []*regexp.Regexp{
		regexp.MustCompile(`(?s)()-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|$)`),
		regexp.MustCompile(`()(?:e2b_[0-9a-f]{16,}|\beyJ[\w-]+\.[\w-]+\.[\w-]*|\b(?:sk-|gh[pousr]_|github_pat_|glpat-)[\w-]{16,})`),
		regexp.MustCompile(`(://)[^\s/@"]*:[^\s"]*@`),
		regexp.MustCompile(`(://)[^\s/@":]+@`),
		regexp.MustCompile(`(?i)(\b(?:bearer|basic) )[\w.~+/=-]{8,}`),
		regexp.MustCompile(`(?i)((?:token|secret|password|signature|credential|(?:api|access|secret)[_-]?key)(?:=|\\?": ?))(?:"(?:[^"\\\n]|\\.)*"|(?:\\")?[^\s&",\\]+)`),
	}
)

// secretFiles returns the content of the files that each hold one secret.
func secretFiles(l *config.Loaded) (secrets []string, _ error) {
	add := func(path string) error {
		text, err := textfile.ReadFile(path)
		if err == nil && !strings.HasPrefix(string(text), "-----BEGIN CERTIFICATE") {
			secrets = append(secrets, strings.TrimSpace(string(text)))
		}
		if errors.Is(err, syscall.EISDIR) {
			return nil
		}
		return ignore.NotExist(err)
	}
	dir := filepath.Join(l.DataDir, "secrets")
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if ignore.NotExist(err) != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		return add(filepath.Join(dir, name))
	})
	if l.TLS.JoinTokenFile != "" {
		err = errors.Join(err, add(l.TLS.JoinTokenFile))
	}
	return secrets, err
}

// unitVariables returns the variables that systemd's units get beside a configuration file. It fails
// if that file is unreadable or not YAML, because the settings then lack its secrets.
func unitVariables(configFile string) ([]string, error) {
	if configFile == "" {
		return nil, nil
	}
	text, err := textfile.ReadFile(configFile)
	if err != nil {
		return nil, err
	}
	if _, wrong := input.Tree(text); wrong != nil {
		return nil, fmt.Errorf("%s:%d: invalid YAML", configFile, wrong.Line)
	}
	return cli.ReadEnvFile(filepath.Join(filepath.Dir(configFile), filepath.Base(cli.InstalledEnv)))
}

// knownSecrets returns the secrets in the settings, the data directory and the environment. It fails
// if a file that may hold one cannot be read.
func knownSecrets(l *config.Loaded, environ []string) ([]string, error) {
	files, filesErr := secretFiles(l)
	variables, err := unitVariables(l.File)
	if err = errors.Join(filesErr, err); err != nil {
		return nil, &fault.Error{
			Code: fault.BadConfig, Message: "cannot read the secrets to keep out of the bundle: " + err.Error(),
			Remedy: "run the command as root, or correct the file",
		}
	}
	secrets := append(l.SecretValues(), files...)
	environ = slices.Concat(environ, variables)
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		value = strings.Trim(strings.TrimSpace(value), `"'`)
		harmless := strings.HasSuffix(name, "_FILE") || strings.Contains(strings.ToLower(name), "proxy") && !strings.Contains(value, "@")
		if secretVariable.MatchString(name) && !harmless {
			secrets = append(secrets, value)
		}
	}
	for _, s := range secrets {
		if m := urlPassword.FindStringSubmatch(s); m != nil {
			decoded, _ := url.PathUnescape(m[1]) // empty if it is not encoded
			secrets = append(secrets, m[1], decoded)
		}
	}
	return secrets, nil
}

// newRedactor returns a function that replaces the secrets, also where logs, JSON and URLs have
// escaped them, and whatever has the form of a credential.
func newRedactor(secrets []string) func(string) string {
	var spellings []string
	for _, s := range secrets {
		if len(s) >= minSecret {
			inJSON, _ := json.Marshal(s) // a string cannot fail
			quoted := strconv.Quote(s)
			spellings = append(spellings, s, quoted[1:len(quoted)-1], string(inJSON[1:len(inJSON)-1]), url.QueryEscape(s), url.PathEscape(s))
		}
	}
	slices.SortFunc(spellings, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // one may contain another
	var pairs []string
	for _, s := range spellings {
		pairs = append(pairs, s, redactedText)
	}
	known := strings.NewReplacer(pairs...)
	return func(text string) string {
		text = known.Replace(text)
		for _, form := range credentialForms {
			text = form.ReplaceAllString(text, "${1}"+redactedText)
		}
		return text
	}
}
