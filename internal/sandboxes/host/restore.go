package host

import (
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Restore describes the saved state that a host can restore.
type Restore struct {
	Arch        string   `json:"arch"`
	Runtimes    []string `json:"runtimes,omitempty"` // of all drivers, and see MicroVMRuntimePrefix
	CPUFeatures []string `json:"cpu_features,omitempty"`
}

// Needs is what saved state requires of a host. Only memory needs more than an architecture.
type Needs struct {
	Arch        string   `json:"arch,omitempty"`
	Runtime     string   `json:"runtime,omitempty"`
	CPUFeatures []string `json:"cpu_features,omitempty"`
}

// FilesOnly returns the needs of the same state without its memory.
func (n Needs) FilesOnly() Needs { return Needs{Arch: n.Arch} }

// Lacks returns why the host cannot restore state with these needs, or "" if it can.
func (r *Restore) Lacks(n Needs) string {
	switch {
	case r == nil:
		return "its cubelet is too old to transfer saved state"
	case n.Arch != "" && n.Arch != r.Arch:
		return "its architecture is " + r.Arch + ", not " + n.Arch
	case n.Runtime != "" && !slices.Contains(r.Runtimes, n.Runtime):
		return "it lacks runtime " + n.Runtime
	}
	missing := slices.DeleteFunc(slices.Clone(n.CPUFeatures), func(f string) bool { return slices.Contains(r.CPUFeatures, f) })
	if len(missing) > 0 {
		return "its CPU lacks " + fault.ClipEnd(strings.Join(missing, ", "), 200)
	}
	return ""
}

// Check bounds what a host reports.
func (r *Restore) Check() error {
	const maxNames, maxLength = 1000, 128
	if r == nil {
		return nil
	}
	long := func(name string) bool { return len(name) > maxLength }
	if len(r.Runtimes)+len(r.CPUFeatures) > maxNames || long(r.Arch) || slices.ContainsFunc(r.Runtimes, long) || slices.ContainsFunc(r.CPUFeatures, long) {
		return fault.New(fault.InvalidInput, "restore must have at most %d names of at most %d characters", maxNames, maxLength)
	}
	return nil
}
