package sshcmd

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

const defaultDomain = "paddock"

var (
	domainForm = lazyregexp.New(`^[a-z0-9-]+(\.[a-z0-9-]+)*$`)
	userForm   = lazyregexp.New(`^\w[\w.:@-]*$`)
	plainWord  = lazyregexp.New(`^[\w./:=@+-]+$`)
)

// serverFlags select the server. The entry repeats them, because an editor does not have the shell's variables.
var serverFlags = []struct {
	name, variable string
	path           bool
}{
	{"config", config.FileVariable, true},
	{"data-dir", "PADDOCK_DATA_DIR", true},
	{"ca-file", "PADDOCK_CA_FILE", true},
	{"address", "PADDOCK_ADDRESS", false},
	{"cloud-address", "PADDOCK_CLOUD_ADDRESS", false},
	{"tenant", "PADDOCK_TENANT", false},
	{"as-tenant", "", false},
}

func configCommand(a *cli.App) *cobra.Command {
	var domain, user string
	c := &cobra.Command{
		Use: "ssh-config", Short: "Print an ssh_config entry for all sandboxes and runs", Args: cli.Args(0, 0),
		Long: `Print an entry for ~/.ssh/config with which ssh, scp, sftp, rsync and editors reach every sandbox
and run as NAME.paddock or ID.paddock. The entry has the path of this program and the flags and
variables that select the server, but no API key. ssh uses the first value that it finds, so put the
entry before "Host *".`,
		Example: `  paddock sandbox ssh-config >> ~/.ssh/config
  paddock sandbox ssh-config --home --domain paddock-home >> ~/.ssh/config
  paddock sandbox ssh-config --address https://staging.example.com:8089 --domain staging`,
		RunE: func(c *cobra.Command, _ []string) error {
			if !domainForm.MatchString(domain) {
				return fault.New(fault.InvalidInput, "--domain %.64q: must be lowercase letters, digits and hyphens, with dots between them", domain)
			}
			options, err := sshOptions(c, user)
			if err != nil {
				return err
			}
			if key, _ := a.GivenKey(); key != "" {
				a.Warnf("the entry omits your API key; run `paddock login`, or set PADDOCK_API_KEY for ssh and your editor")
			}
			if cli.ClientProxy() != "" {
				a.Warnf("the entry omits your proxy; set PADDOCK_CLIENT_PROXY for ssh and your editor too")
			}
			// The first line break ends the last line of a file that lacks one.
			cli.Printf(a.Stdout, "\nHost *.%s\n", domain)
			for _, option := range options {
				cli.Printf(a.Stdout, "  %s\n", option)
			}
			return nil
		},
	}
	c.Flags().StringVar(&domain, "domain", defaultDomain, "ending of the host names; give each server its own")
	c.Flags().StringVarP(&user, "user", "u", defaultUser, "user when ssh names none; \"default\" is the image's USER, else root, and in a run the agent's")
	c.Flags().Bool(homeFlag, false, homeUsage)
	a.AddWorkspaceFlags(c)
	return c
}

// sshOptions returns lines of ssh_config.
func sshOptions(c *cobra.Command, user string) ([]string, error) {
	if !userForm.MatchString(user) {
		return nil, fault.New(fault.InvalidInput, "user %.64q: must be NAME, UID or UID:GID", user)
	}
	words, err := proxyWords(c)
	if err != nil {
		return nil, err
	}
	command, err := proxyCommand(words, runtime.GOOS)
	return []string{
		"ProxyCommand " + command,
		"User " + user,
		// The API's connection identifies the sandbox. Its host key is new each time.
		"StrictHostKeyChecking no",
		"UserKnownHostsFile " + os.DevNull,
		"LogLevel ERROR",
		// The server runs in an untrusted sandbox.
		"ForwardAgent no",
		"ForwardX11 no",
	}, err
}

// proxyWords returns the command line that connects to the same server as c, from any directory.
func proxyWords(c *cobra.Command) ([]string, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	// A link in PATH outlives an upgrade, unlike the versioned file behind it.
	if link, err := exec.LookPath("paddock"); err == nil && sameFile(link, program) {
		program = link
	}
	words := []string{program, "sandbox", "ssh", "--stdio"}
	if c.Flag(homeFlag).Value.String() == "true" {
		words = append(words, "--"+homeFlag)
	}
	for _, f := range serverFlags {
		value := strings.TrimSpace(strings.TrimPrefix(cmp.Or(c.Flag(f.name).Value.String(), os.Getenv(f.variable)), "\ufeff"))
		if value == "" {
			continue
		}
		if f.path {
			if value, err = filepath.Abs(value); err != nil {
				return nil, err
			}
		}
		words = append(words, "--"+f.name, value)
	}
	return words, nil
}

func sameFile(a, b string) bool {
	x, err1 := os.Stat(a)
	y, err2 := os.Stat(b)
	return err1 == nil && err2 == nil && os.SameFile(x, y)
}

// proxyCommand quotes words for ssh, which expands % and then calls the user's shell, and appends the
// user and the host. On Windows, ssh starts the program without a shell.
func proxyCommand(words []string, goos string) (string, error) {
	quote := func(s string) string {
		// Within single quotes, ssh's parser and fish would treat a backslash as an escape.
		return "'" + strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`).Replace(s) + "'"
	}
	if goos == "windows" {
		quote = func(s string) string { // no path or URL contains a double quote
			return `"` + s + s[len(strings.TrimRight(s, `\`)):] + `"`
		}
	}
	var b strings.Builder
	for _, word := range words {
		if cli.Escape(word, "") != word {
			return "", fault.New(fault.InvalidInput, "%.200q: an ssh_config entry cannot contain control characters", word)
		}
		if !plainWord.MatchString(word) {
			word = quote(strings.ReplaceAll(word, "%", "%%"))
		}
		b.WriteString(word + " ")
	}
	return b.String() + "-- " + quote("%r@%h"), nil
}
