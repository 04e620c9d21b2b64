// Package cli holds what all paddock commands share: streams, global flags, flag
// types, request files, and output that is safe to print on a terminal.
package cli

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
)

// App holds the streams and global flags of one invocation. Data goes to Stdout,
// diagnostics to Stderr.
type App struct {
	Version string

	Stdin          io.Reader
	Stdout, Stderr io.Writer

	ConfigFile, DataDir string
	address, apiKey     string
	Output              string // table, json or yaml
	Wide                bool   // -o wide: a table with all columns

	warned sync.Map // warnings already printed
}

// Load reads the configuration and applies the command line's overrides. It returns a Loaded even
// on error, so that callers can show it.
func (a *App) Load() (*config.Loaded, error) {
	return config.Read(config.LoadOptions{File: a.ConfigFile, Environ: os.Environ(), Override: func(c *config.Config) {
		if a.DataDir != "" {
			if abs, err := filepath.Abs(a.DataDir); err == nil {
				c.DataDir = abs
			}
		}
	}})
}

// newClient returns a master client configured from flags, the environment, or the file that
// `paddock up` wrote, in that order.
func (a *App) newClient() (*client.Client, error) {
	// Both are often read from a file, with a byte order mark and a trailing newline.
	trim := func(s string) string { return strings.TrimSpace(strings.TrimPrefix(s, "\ufeff")) }
	address, key := trim(cmp.Or(a.address, os.Getenv("PADDOCK_ADDRESS"))), trim(cmp.Or(a.apiKey, os.Getenv("PADDOCK_API_KEY")))
	if strings.ContainsFunc(key, unsafeRune) {
		return nil, &fault.Error{Code: fault.InvalidInput, Message: "the API key contains a line break or another control character", Remedy: "set --api-key or PADDOCK_API_KEY to the key alone, on one line"}
	}
	if address != "" && !strings.Contains(address, "://") {
		return nil, fault.New(fault.InvalidInput, "address of the master: must begin with http:// or https://, such as http://127.0.0.1:8089")
	}
	if address == "" || key == "" {
		dir := cmp.Or(a.DataDir, os.Getenv("PADDOCK_DATA_DIR"), config.Default().DataDir)
		saved, err := datadir.ReadClient(dir)
		if err != nil && address == "" {
			return nil, &fault.Error{Code: fault.PeerUnavailable, Message: "no master address is configured", Cause: err, Remedy: "run `paddock up`, or pass --address and --api-key"}
		}
		address, key = cmp.Or(address, saved.Address), cmp.Or(key, saved.APIKey)
	}
	return client.New(address, key, client.WithWarningHandler(a.Warn)), nil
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
