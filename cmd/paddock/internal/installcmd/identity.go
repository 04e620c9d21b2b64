package installcmd

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
)

const nodeIDKey = "cubelet.node_id"

// pinNodeID writes the host's id into a draft that has none. Sandboxes belong to this id, so it
// must survive a change of the hostname or of the configuration file.
func (d *draft) pinNodeID(installed []byte) {
	if c := d.current(); c.Explicit()[nodeIDKey] == nil {
		d.set(nodeIDKey, cmp.Or(d.m.installedID(installed, c.DataDir), c.Cubelet.NodeID))
	}
}

// installedID returns the id that the installed configuration sets, if that is for dataDir.
func (m *machine) installedID(installed []byte, dataDir string) string {
	l, _ := m.load(cli.InstalledConfig, installed) // its other settings may be invalid
	if installed == nil || filepath.Clean(l.DataDir) != filepath.Clean(dataDir) {
		return ""
	}
	id, _ := l.Explicit()[nodeIDKey].(string)
	return id
}

// checkNodeID refuses a new id for a host with sandboxes, which the master would quarantine.
func (m *machine) checkNodeID(p *plan) error {
	c := p.settings.Config
	restored, _ := textfile.ReadFile(filepath.Join(c.DataDir, config.NodeIDFile)) // only a restore writes it
	owner := strings.TrimSpace(string(restored))
	// Without units, the installed configuration may be older than the restore.
	if installed := m.installedID(p.old.config, c.DataDir); installed != "" && (owner == "" || p.old.commands != nil) {
		owner = installed
	}
	entries, _ := filepath.Glob(filepath.Join(c.DataDir, "cubelet", "sandboxes", "*", journal.EntryFile))
	if owner == "" || owner == c.Cubelet.NodeID || len(entries) == 0 {
		return nil
	}
	return &fault.Error{
		Code:    fault.StateConflict,
		Message: nodeIDKey + ": the sandboxes in " + c.DataDir + " belong to host " + owner + ", and the master would quarantine them under the id " + c.Cubelet.NodeID,
		Remedy:  "pass --set " + nodeIDKey + "=" + owner + ", or delete the sandboxes first",
	}
}

// hasJoined reports whether the data directory is that of a host that joined another machine's master.
func hasJoined(c config.Config) bool {
	_, noCert := os.Stat(filepath.Join(config.TLSDir(c.DataDir), mtls.HostCertFile))
	_, noCA := os.Stat(filepath.Join(config.TLSDir(c.DataDir), mtls.CAKeyFile))
	return noCert == nil && noCA != nil && c.TLS.CAKeyFile == ""
}
