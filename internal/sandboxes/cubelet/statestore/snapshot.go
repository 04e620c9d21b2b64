package statestore

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Snapshot is saved state that new sandboxes can start from and its sandbox can roll back to. It
// outlives the sandbox. The exported fields are stored in its metadata file.
type Snapshot struct {
	savedstate.State
	ID         string                 `json:"id"`
	SandboxID  string                 `json:"sandbox_id"`
	TemplateID string                 `json:"template_id"`
	ArtifactID string                 `json:"artifact_id"`
	Driver     string                 `json:"driver"`
	Resources  host.Resources         `json:"resources"` // minimum for a sandbox that starts from it
	Writable   int64                  `json:"writable_bytes"`
	CreatedAt  time.Time              `json:"created_at"`
	Privileges *hostpolicy.Privileges `json:"privileges,omitempty"`
	HostMounts []hostpolicy.HostMount `json:"host_mounts,omitempty"`
	Record     []byte                 `json:"record,omitempty"` // see journal.Spec

	ReadOnlyVolumes []volume.ReadOnly `json:"read_only_volumes,omitempty"`

	NoLayer bool `json:"no_layer,omitempty"` // its files are only in the memory image

	path string

	// Guarded by the admission lock.
	refs    int           // creates and rollbacks that are reading it
	deleted bool          // remove the files once refs is 0
	done    chan struct{} // closed when the save has succeeded or failed
	removed chan struct{} // closed when the removal is complete
	inodes  savedstate.Inodes
	shared  int64 // the part of Bytes that counts for older snapshots
	err     error // why the save failed

	replacing bool // Replace is waiting for refs to reach 0
}

var snapshotIDPattern = lazyregexp.New(`^snap-[0-9a-f]{24}$`)

// IsSnapshotID reports whether id has the form of a snapshot ID.
func IsSnapshotID(id string) bool { return snapshotIDPattern.MatchString(id) }

// Path returns the directory of s.
func (s *Snapshot) Path() string { return s.path }

// Source locates the state of s.
func (s *Snapshot) Source() *Source {
	return &Source{Path: s.path, Memory: s.WithMemory, Token: s.Token, Guest: s.Guest, GPU: s.GPU, Runtime: s.Runtime, NoLayer: s.NoLayer}
}

// Spec returns the ID of s with what it needs of a host.
func (s *Snapshot) Spec() journal.Spec {
	return journal.Spec{ID: s.ID, TemplateID: s.TemplateID, ArtifactID: s.ArtifactID, Driver: s.Driver, HostMounts: s.HostMounts}
}

// ReadyLocked reports whether a sandbox can start from s.
func (s *Snapshot) ReadyLocked() bool {
	select {
	case <-s.done:
		return s.err == nil && !s.deleted
	default:
		return false
	}
}

// DeletedLocked reports whether the removal of s has been requested.
func (s *Snapshot) DeletedLocked() bool { return s.deleted }

// Wait returns the result of the save. After a success, the exported fields no longer change.
func (s *Snapshot) Wait(ctx context.Context) error {
	select {
	case <-s.done:
		return s.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Save commits the state that write saves in a draft directory as the files of s.
func (s *Snapshot) Save(write func(draft string) (savedstate.State, error)) (savedstate.State, error) {
	return s.commit(s.path+".draft"+savedstate.DraftSuffix, write)
}

// Link commits hard links to the state of a paused sandbox, in the directory from, as the files of s.
func (s *Snapshot) Link(from string, saved savedstate.State) (savedstate.State, error) {
	return s.commit(s.path+savedstate.DraftSuffix, func(draft string) (savedstate.State, error) {
		if err := savedstate.Link(from, draft); err != nil || s.WithMemory {
			return saved, err
		}
		saved.Runtime, saved.Guest, saved.GPU = "", "", ""
		return saved, os.RemoveAll(filepath.Join(draft, savedstate.MemoryDir))
	})
}

func (s *Snapshot) commit(draft string, write func(draft string) (savedstate.State, error)) (savedstate.State, error) {
	metadata := *s // s may change only under the lock
	saved, err := write(draft)
	if err == nil {
		metadata.Token, metadata.Runtime, metadata.Guest, metadata.GPU = saved.Token, saved.Runtime, saved.Guest, saved.GPU
		err = commitSnapshot(&metadata, draft, s.path)
	}
	if err != nil {
		err = errors.Join(err, os.RemoveAll(draft))
	}
	return metadata.State, err
}

// Discard removes the files of a snapshot that failed after Save.
func (s *Snapshot) Discard() error { return os.RemoveAll(s.path) }

// CheckLayer returns fault.Unsupported if s has no layer, which a rollback and a commit need.
func (s *Snapshot) CheckLayer() error {
	if !s.NoLayer {
		return nil
	}
	return &fault.Error{
		Code: fault.Unsupported, Message: "snapshot " + s.ID + " is the temporary snapshot of a clone, and can only start sandboxes",
		Remedy: "take a snapshot with `paddock sandbox snapshot`, and use that",
	}
}

// checkCompatible returns an error if the sandbox e cannot be restored from s.
func (s *Snapshot) checkCompatible(e journal.Entry) error {
	switch {
	case s.ArtifactID != e.ArtifactID:
		return fault.New(fault.InvalidInput, "snapshot %s is based on artifact %s, but sandbox %s uses %s", s.ID, s.ArtifactID, e.ID, e.ArtifactID)
	case s.WithMemory && s.Driver != e.Driver: // all drivers share the layer format
		return fault.New(fault.InvalidInput, "snapshot %s has memory that only driver %s can restore, but sandbox %s uses %s",
			s.ID, s.Driver, e.ID, e.Driver)
	case s.WithMemory && s.Resources.GPUs != e.Resources.GPUs:
		return fault.New(fault.InvalidInput, "snapshot %s has the memory of a sandbox with %d GPUs, but sandbox %s has %d",
			s.ID, s.Resources.GPUs, e.ID, e.Resources.GPUs)
	case !reflect.DeepEqual(s.Privileges, e.Privileges) || !slices.Equal(s.HostMounts, e.HostMounts):
		return fault.New(fault.InvalidInput, "snapshot %s was taken with different privileges or host mounts than sandbox %s has", s.ID, e.ID)
	case !slices.Equal(s.ReadOnlyVolumes, e.ReadOnlyVolumes):
		return fault.New(fault.InvalidInput, "snapshot %s was taken with different read-only volumes than sandbox %s has", s.ID, e.ID)
	case e.Writable < s.Writable || s.WithMemory && e.Resources.MemBytes < s.Resources.MemBytes:
		return fault.New(fault.InvalidInput, "snapshot %s requires a writable layer of %d MiB and, if it includes memory, %d MiB of memory; sandbox %s has %d MiB and %d MiB",
			s.ID, s.Writable>>20, s.Resources.MemBytes>>20, e.ID, e.Writable>>20, e.Resources.MemBytes>>20)
	}
	return nil
}
