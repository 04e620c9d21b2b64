// Package clientfile reads and writes the files in a data directory that tell the CLI how to reach the
// roles on this machine.
package clientfile

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// Settings holds the settings with which the CLI reaches a role on this machine.
type Settings struct {
	Address string `json:"address"`
	APIKey  string `json:"api_key"`
	CAFile  string `json:"ca_file,omitempty"` // the cluster's CA, if it uses TLS
	Tenant  string `json:"tenant,omitempty"`  // only for the cloud role
	Domain  string `json:"domain,omitempty"`  // only for the proxy: its domain, with its port unless that is the default
	NoAPI   bool   `json:"no_api,omitempty"`  // only for the proxy: it does not serve the E2B API
}

// File names the file of one role. Each has its own, because they can run as separate processes.
type File string

// The files.
const (
	Master File = "cli.json"
	Cloud  File = "cli-cloud.json"
	E2B    File = "cli-e2b.json"
	Proxy  File = "cli-proxy.json"
)

// Write saves c in dir, with mode 0600. Errors are fault.DataDirUnusable.
func (f File) Write(dir string, c Settings) error {
	file := filepath.Join(dir, string(f))
	if info, err := os.Lstat(file); err == nil && info.Mode() == 0o600 {
		if saved, err := f.Read(dir); err == nil && saved == c {
			return nil // a restart must not need disk space for this
		}
	}
	b, err := json.Marshal(c)
	if err == nil {
		err = atomicfile.Replace(file, append(b, '\n'))
	}
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "client settings %s", file)
	}
	return nil
}

// Read returns the settings saved in dir, or os.ErrNotExist.
func (f File) Read(dir string) (Settings, error) {
	file := filepath.Join(dir, string(f))
	b, err := textfile.ReadFile(file)
	if err != nil {
		return Settings{}, err
	}
	var c Settings
	if err := json.Unmarshal(b, &c); err != nil {
		return Settings{}, fault.Wrap(fault.DataDirUnusable, err, "client settings %s", file)
	}
	return c, nil
}

// ProxyURL returns the scheme, domain and port of the proxy whose settings these are.
func (c Settings) ProxyURL() string {
	scheme, _, _ := strings.Cut(c.Address, ":")
	return scheme + "://" + c.Domain
}
