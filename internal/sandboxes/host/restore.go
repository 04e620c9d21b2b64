package host

import (
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// FirstRunsc is the version of runsc in the releases that recorded none. Later builds bundle it.
const FirstRunsc = "paddock-v0.0.0-20260905035102-160fafc42237"

var ownRunsc = lazyregexp.New(`^paddock-[\w.+-]{1,90}$`)

// IsOwnRunsc reports whether version names one of Paddock's builds of runsc. Such a name is safe in a path.
func IsOwnRunsc(version string) bool { return ownRunsc.MatchString(version) }

// RuntimeRetired returns the error for memory whose runtime was retired for the whole installation.
func RuntimeRetired(version string) error {
	return &fault.Error{
		Code: fault.MemoryIncompatible, Message: "runtime " + version + " was retired for the whole installation",
		Remedy: "the files remain: use `paddock sandbox resume --files-only`, or commit a snapshot to a template",
	}
}

// Restore describes the saved state that a host can restore.
type Restore struct {
	Arch        string   `json:"arch"`                   // the CPU architecture, such as amd64
	Runtimes    []string `json:"runtimes,omitempty"`     // versions of all drivers' runtimes whose memory it can restore
	CPUFeatures []string `json:"cpu_features,omitempty"` // names of CPU features
	Guests      bool     `json:"guests,omitempty"`       // true; a master of 0.6.0 needs it
	Areas       bool     `json:"areas,omitempty"`        // true; a master of 0.6.0 needs it

	TakesRuntimes bool     `json:"takes_runtimes,omitempty"`   // it accepts other versions of runsc from a master
	Retired       []string `json:"retired_runtimes,omitempty"` // the versions that it does not accept
	// Saves has, by driver, what memory that this host saves requires of others.
	Saves map[string]Needs `json:"saves,omitempty"`
	// Runsc is the installed version of runsc, on which new sandboxes start.
	Runsc string `json:"runsc,omitempty"`
	// GPU is the model of the host's cards with the version of their driver, if it has any.
	GPU string `json:"gpu,omitempty"`
}

// InstalledRunsc returns the version of runsc on which the host starts sandboxes, or "" if that is unknown.
func (r *Restore) InstalledRunsc() string {
	if r == nil {
		return ""
	}
	return r.Runsc
}

// Needs is what saved state requires of a host. Only memory needs more than an architecture.
type Needs struct {
	Arch        string   `json:"arch,omitempty"`         // the CPU architecture, such as amd64
	Runtime     string   `json:"runtime,omitempty"`      // version of the runtime that saved the memory
	CPUFeatures []string `json:"cpu_features,omitempty"` // names of CPU features
	Guest       bool     `json:"guest,omitempty"`        // the memory comes with a guest other than its template's
	Areas       bool     `json:"areas,omitempty"`        // the copy has live pages in place of an archive and an image
	GPU         string   `json:"gpu,omitempty"`          // the model and the driver of the cards that the memory was saved with
	// Supplied says that the masters can give Runtime to a host. It is not stored.
	Supplied bool `json:"-"`
	// Retired says that Runtime was retired for the whole installation. It is not stored.
	Retired bool `json:"-"`
}

// FilesOnly returns the needs of the same state without its memory. Its record still names the guest.
func (n Needs) FilesOnly() Needs { return Needs{Arch: n.Arch, Guest: n.Guest, Areas: n.Areas} }

// Lacks returns why the host cannot restore state with these needs, or "" if it can.
func (r *Restore) Lacks(n Needs) string {
	switch {
	case r == nil:
		return "its cubelet cannot transfer saved state"
	case n.Arch != "" && n.Arch != r.Arch:
		return "its architecture is " + r.Arch + ", not " + n.Arch
	case n.Retired:
		return "runtime " + n.Runtime + " was retired for the whole installation"
	case n.Runtime != "" && !slices.Contains(r.Runtimes, n.Runtime) &&
		(!n.Supplied || !r.TakesRuntimes || slices.Contains(r.Retired, n.Runtime)):
		return "it lacks runtime " + n.Runtime
	case n.GPU != "" && n.GPU != r.GPU:
		return "it has no " + n.GPU
	}
	missing := slices.DeleteFunc(slices.Clone(n.CPUFeatures), func(f string) bool { return slices.Contains(r.CPUFeatures, f) })
	if len(missing) > 0 {
		return "its CPU lacks " + fault.ClipEnd(strings.Join(missing, ", "), 200)
	}
	return ""
}

// Check bounds what a host reports.
func (r *Restore) Check() error {
	const maxNames, maxLength = 2000, 128
	if r == nil {
		return nil
	}
	names := slices.Concat([]string{r.Arch, r.Runsc, r.GPU}, r.Runtimes, r.Retired, r.CPUFeatures)
	for driver, n := range r.Saves {
		names = append(append(names, driver, n.Arch, n.Runtime), n.CPUFeatures...)
	}
	if len(names) > maxNames || slices.ContainsFunc(names, func(name string) bool { return len(name) > maxLength }) {
		return fault.New(fault.InvalidInput, "restore must have at most %d names of at most %d characters", maxNames, maxLength)
	}
	return nil
}
