package admincmd

import (
	"cmp"
	"encoding/json"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/input"
	"github.com/paddock-dev/paddock/internal/platform/config"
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

// knownSecrets returns the secrets in the settings, the data directory and the environment.
func knownSecrets(l *config.Loaded, environ []string) []string {
	secrets := l.SecretValues()
	addFile := func(path string) {
		if text, err := input.ReadFile(path); err == nil && !strings.HasPrefix(string(text), "-----BEGIN CERTIFICATE") {
			secrets = append(secrets, strings.TrimSpace(string(text)))
		}
	}
	dir := filepath.Join(l.DataDir, "secrets")
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error { // what this user cannot read is left to credentialForms
		if err == nil && !d.IsDir() {
			addFile(filepath.Join(dir, name))
		}
		return nil
	})
	if l.TLS.JoinTokenFile != "" {
		addFile(l.TLS.JoinTokenFile)
	}
	if l.File != "" { // the variables of the systemd units
		text, _ := os.ReadFile(filepath.Join(filepath.Dir(l.File), "paddock.env"))
		environ = slices.Concat(environ, strings.Split(string(text), "\n"))
	}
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
	return secrets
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
