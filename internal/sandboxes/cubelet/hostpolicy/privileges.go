// Package hostpolicy validates the privileges, host mounts and network access that a sandbox
// requests against the host's configuration, and derives the settings that enforce them.
package hostpolicy

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	maxHostMounts = 16
	// BoundingEnv passes the guest the capability bounding set for the programs that it starts. The
	// guest itself keeps the default capabilities, which it needs to switch users.
	BoundingEnv = "PADDOCK_BOUNDING"
)

// Privileges restricts or extends what a sandbox's programs may do.
type Privileges struct {
	Capabilities []string `json:"capabilities,omitempty"`
	Set          bool     `json:"set,omitempty"` // Capabilities replaces the default set
	NoNewPrivs   bool     `json:"no_new_privs,omitempty"`
	ReadOnlyRoot bool     `json:"read_only_root,omitempty"`

	Tmpfs        []sandbox.Tmpfs `json:"tmpfs,omitempty"`
	MaxProcesses int64           `json:"max_processes,omitempty"`
}

// HostMount is a host directory that a sandbox mounts.
type HostMount struct {
	Source   string `json:"source"`
	Target   string `json:"target"`
	ReadOnly bool   `json:"read_only,omitempty"`
}

// AllowedCapabilities returns the capabilities that a driver's sandboxes may add, sorted.
func AllowedCapabilities(cfg config.Cubelet, driver string) []string {
	allowed := slices.Clone(cfg.CapabilitiesAllowed)
	switch driver {
	case host.DriverMicroVM:
		allowed = append(allowed, cfg.MicroVMCapabilities...)
	case host.DriverRunsc:
		allowed = append(allowed, cfg.RunscCapabilities...)
	}
	slices.Sort(allowed)
	return slices.Compact(allowed)
}

// ParsePrivileges validates p against AllowedCapabilities. It returns nil for the defaults.
func ParsePrivileges(cfg config.Cubelet, driver string, p *hostpb.Privileges) (*Privileges, error) {
	if p == nil {
		return nil, nil
	}
	parsed := Privileges{Set: p.GetSetCapabilities(), NoNewPrivs: p.GetNoNewPrivs(), ReadOnlyRoot: p.GetReadOnlyRoot(), MaxProcesses: max(p.GetMaxProcesses(), 0)}
	var err error
	if parsed.Tmpfs, err = sandbox.ParseTmpfs(p.GetTmpfs()); err != nil {
		return nil, err
	}
	if parsed.Set {
		if parsed.Capabilities, err = sandbox.Capabilities(p.GetCapabilities(), []string{"ALL"}); err != nil {
			return nil, err
		}
		switch added := sandbox.ExtraCapabilities(parsed.Capabilities); {
		case sandbox.HasCapabilities(AllowedCapabilities(cfg, driver), added):
		case driver == host.DriverRunsc, driver == host.DriverMicroVM:
			return nil, sandbox.CapabilitiesDenied(driver, "host "+cfg.NodeID+" does not allow", added)
		default:
			return nil, fault.New(fault.CapabilityDenied, "host %s does not allow %s under driver %.64s", cfg.NodeID, strings.Join(added, ", "), driver)
		}
	}
	return &parsed, nil
}

// ParseHostMounts validates the mounts against cubelet.host_mounts. Symbolic links are checked
// later, when the directories are opened.
func ParseHostMounts(cfg config.Cubelet, list []*hostpb.HostMount) (parsed []HostMount, err error) {
	if len(list) > maxHostMounts {
		return nil, fault.New(fault.InvalidInput, "%d host mounts exceed the limit of %d", len(list), maxHostMounts)
	}
	for _, m := range list {
		mnt := HostMount{Source: path.Clean(m.GetSource()), Target: path.Clean(m.GetTarget()), ReadOnly: m.GetReadOnly()}
		if err := checkTarget(mnt.Target); err != nil {
			return nil, err
		}
		for _, other := range parsed {
			if within(mnt.Target, other.Target) || within(other.Target, mnt.Target) {
				return nil, fault.New(fault.InvalidInput, "the mounts at %s and %s overlap", other.Target, mnt.Target)
			}
		}
		if _, err := AllowedDir(cfg, mnt); err != nil {
			return nil, err
		}
		parsed = append(parsed, mnt)
	}
	return parsed, nil
}

// reservedDirs cannot be mount targets because the runtime provides them.
var reservedDirs = []string{"/proc", "/sys", "/dev", "/.paddock"}

func checkTarget(target string) error {
	if !path.IsAbs(target) || target == "/" || len(target) > 1024 || strings.ContainsRune(target, 0) ||
		slices.ContainsFunc(reservedDirs, func(dir string) bool { return within(target, dir) }) {
		return fault.New(fault.InvalidInput, "mount at %.128q: must be an absolute path, not /, and not within %s", target, strings.Join(reservedDirs, ", "))
	}
	return nil
}

// within reports whether a clean path is dir or below it.
func within(name, dir string) bool {
	return name == dir || strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// AllowedDir returns the directory in cubelet.host_mounts that permits m, or fault.MountDenied.
func AllowedDir(cfg config.Cubelet, m HostMount) (dir string, err error) {
	for _, o := range cfg.HostMounts {
		dir, writable := config.HostMount(o)
		if path.IsAbs(m.Source) && within(m.Source, dir) && (m.ReadOnly || writable) {
			return dir, nil
		}
	}
	access := "for writing"
	if m.ReadOnly {
		access = "for reading"
	}
	return "", fault.New(fault.MountDenied, "%.128q %s on host %s", m.Source, access, cfg.NodeID)
}

// ForRuntime returns the privileges of the guest, and the capability bounding set for the programs
// that it starts as a hexadecimal mask. An empty mask means the guest's own set.
func (p *Privileges) ForRuntime() (r runtime.Privileges, bounding string) {
	if p == nil {
		return r, ""
	}
	r = runtime.Privileges{NoNewPrivs: p.NoNewPrivs, ReadOnlyRoot: p.ReadOnlyRoot, Tmpfs: slices.Clone(p.Tmpfs), MaxProcesses: p.MaxProcesses}
	if p.Set {
		r.Capabilities = slices.Concat(sandbox.DefaultCapabilities(), sandbox.ExtraCapabilities(p.Capabilities))
		var mask uint64
		for _, name := range p.Capabilities {
			if n, ok := sandbox.CapabilityNumber(name); ok {
				mask |= 1 << n
			}
		}
		bounding = strconv.FormatUint(mask, 16)
	}
	return r, bounding
}
