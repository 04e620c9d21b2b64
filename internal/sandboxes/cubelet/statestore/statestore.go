// Package statestore manages a host's saved state, in the format of package savedstate.
//
// Writer saves a running sandbox. Boxes holds the paused state and the autosave of each sandbox,
// Snapshots the snapshots, and Checkpoints the cache of slow starts.
//
// The package has no lock of its own. Methods named *Locked require the host's admission lock, so
// that a create can reserve capacity and reference its source atomically.
package statestore

import (
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Source is the saved state that a sandbox starts from.
type Source struct {
	Path   string
	Memory bool
	Idle   bool   // saved before the start command ran
	Token  string // see savedstate.State.Token
	Guest  string // see savedstate.State.Guest
	GPU    string // see savedstate.State.GPU
	Cached bool   // a start checkpoint, which the caller did not ask for
	Paused bool   // the sandbox's own saved state
	// RolledBack is savedstate.State.RolledBack.
	RolledBack bool

	// These are set only for a snapshot: see Snapshot.
	Runtime string
	NoLayer bool
}

// WithMemory reports whether the start restores a memory image. A nil Source is the template.
func (s *Source) WithMemory() bool { return s != nil && s.Memory }

// Started reports whether the start restores the start command too.
func (s *Source) Started() bool { return s.WithMemory() && !s.Idle }

// LayerPath returns the file changes, which are an archive or a packed directory.
func (s *Source) LayerPath() string { return savedstate.Files(s.Path) }

// MemoryPath returns the directory of the memory image.
func (s *Source) MemoryPath() string { return filepath.Join(s.Path, savedstate.MemoryDir) }
