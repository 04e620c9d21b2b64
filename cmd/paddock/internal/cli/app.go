// Package cli holds what all paddock commands share: streams, global flags, flag
// types, request files, and output that is safe to print on a terminal.
package cli

import (
	"cmp"
	"crypto/tls"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

// App holds the streams and global flags of one invocation. Data goes to Stdout,
// diagnostics to Stderr.
type App struct {
	Version string

	Stdin          io.Reader
	Stdout, Stderr io.Writer

	ConfigFile, DataDir  string
	address, apiKey      string
	cloudAddress, caFile string
	tenant, asTenant     string
	Output               string // table, json or yaml
	Wide                 bool   // -o wide: a table with all columns

	IgnoreLogin bool // the command is about another server

	args   []string // the command line
	warned sync.Map // warnings already printed
}

// Load reads the configuration and applies the command line's overrides. It returns a Loaded even
// on error, so that callers can show it. The process's outbound clients then follow the configuration.
func (a *App) Load() (*config.Loaded, error) {
	l, err := a.read()
	if err == nil {
		err = l.Outbound.Use()
	}
	return l, err
}

// UseOutbound gives a client's downloads the proxy and the CA of the configuration, whatever else is wrong with that.
func (a *App) UseOutbound() error {
	l, _ := a.read()
	return l.Outbound.Use()
}

func (a *App) read() (*config.Loaded, error) {
	if a.usesInstalled() {
		return loadInstalled()
	}
	l, err := config.Read(config.LoadOptions{File: a.ConfigFile, Environ: os.Environ(), Override: func(c *config.Config) {
		if a.DataDir != "" {
			if abs, err := filepath.Abs(a.DataDir); err == nil {
				c.DataDir = abs
			}
		}
	}})
	if l.File == InstalledConfig { // as in a unit, for which systemd reads the environment file
		l.Notices = append(l.Notices, EnvFileNotices(InstalledEnv)...)
	}
	return l, err
}

// newClient returns a client of the master.
func (a *App) newClient() (*client.Client, error) {
	if strings.ContainsFunc(a.asTenant, unsafeRune) {
		return nil, fault.New(fault.InvalidInput, "--as-tenant %.64q: must be a tenant's name or ID", a.asTenant)
	}
	t, err := a.masterTarget()
	if err != nil {
		return nil, err
	}
	hc, err := a.HTTPClient(t.trust)
	if err != nil {
		return nil, err
	}
	return client.New(t.address, t.key, client.WithInsecureHTTP(), client.WithHTTPClient(hc), client.WithWarningHandler(a.Warn), client.WithTenant(a.asTenant)), nil
}

// flagOrEnv returns a flag's value, or else a variable's. Either is often read from a file, with a
// byte order mark and a trailing newline.
func flagOrEnv(value, variable string) string {
	return strings.TrimSpace(strings.TrimPrefix(cmp.Or(value, os.Getenv(variable)), "\ufeff"))
}

// GivenKey returns the API key from the flag or the environment, if any.
func (a *App) GivenKey() (string, error) {
	key := flagOrEnv(a.apiKey, "PADDOCK_API_KEY")
	if strings.ContainsFunc(key, unsafeRune) {
		return "", &fault.Error{Code: fault.InvalidInput, Message: "the API key contains a line break or another control character", Remedy: "set --api-key or PADDOCK_API_KEY to the key alone, on one line"}
	}
	return key, nil
}

// APIKey returns the key from the flag, the environment, or the file that `paddock up` wrote.
func (a *App) APIKey() (string, error) {
	if key, err := a.GivenKey(); key != "" || err != nil {
		return key, err
	}
	saved, err := clientfile.Master.Read(a.ClientDir())
	return saved.APIKey, err
}

// ClientDir returns the directory in which a server saved the client settings.
func (a *App) ClientDir() string {
	if a.usesInstalled() {
		l, _ := loadInstalled() // a client needs only the directory
		return l.DataDir
	}
	return cmp.Or(a.DataDir, os.Getenv("PADDOCK_DATA_DIR"), config.Default().DataDir)
}

// WithClient calls do with a client of the master.
func (a *App) WithClient(do func(*client.Client) error) error {
	api, err := a.newClient()
	if err != nil {
		return err
	}
	return do(api)
}

// CertsDir returns the directory of the certificates that the cloud role generates.
func CertsDir(cfg config.Config) certs.Dir {
	return certs.Dir(filepath.Join(cfg.DataDir, "secrets", "control"))
}

// CAFile returns the CA file from the flag or the environment, or else the one that a server saved.
func (a *App) CAFile(saved string) string {
	return cmp.Or(flagOrEnv(a.caFile, "PADDOCK_CA_FILE"), saved)
}

// trust returns the TLS configuration for address, or nil for the default one.
func (a *App) trust(address, savedCAFile string) (*tls.Config, error) {
	file := a.CAFile(savedCAFile)
	if file == "" || !strings.HasPrefix(strings.ToLower(address), "https://") {
		return nil, nil
	}
	return client.TrustCA(file)
}
