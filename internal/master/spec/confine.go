package spec

import (
	"cmp"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

var hostnamePattern = lazyregexp.New(`^\w([\w-]*\w)?(\.\w([\w-]*\w)?)*$`)

// confine applies the settings that only a create can have. Hosts keep the tmpfs and the limit with the privileges,
// because a snapshot's copies need the same.
func (r *Resolved) confine(c client.Container) error {
	if c.Hostname != "" && (len(c.Hostname) > 64 || !hostnamePattern.MatchString(c.Hostname)) {
		return fault.New(fault.InvalidInput, "hostname %.80q: must have up to 64 letters, digits, dots, hyphens and underscores", c.Hostname)
	}
	if c.MaxProcesses < 0 {
		return fault.New(fault.InvalidInput, "max_processes %d: must not be negative", c.MaxProcesses)
	}
	r.Hostname = c.Hostname
	if len(c.Tmpfs) > 0 || c.MaxProcesses > 0 {
		r.Privileges = cmp.Or(r.Privileges, &hostpb.Privileges{})
		r.Privileges.Tmpfs, r.Privileges.MaxProcesses = c.Tmpfs, c.MaxProcesses
	}
	_, err := sandbox.ParseTmpfs(c.Tmpfs)
	return err
}
