package statestore

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// Snapshots holds the snapshots of a host. Set the exported fields, then call Open.
type Snapshots struct {
	Dir    string
	NodeID string // for error messages
	Log    *slog.Logger
	Mu     sync.Locker  // the admission lock
	Go     func(func()) // runs a removal in the background
	// ChangedLocked is called when the result of BytesLocked changes.
	ChangedLocked func()

	all     map[string]*Snapshot
	holders map[uint64][]*Snapshot // of each inode, oldest first

	unreadable map[string]bool // the directories that Open skipped
	rewriting  sync.Mutex      // serializes RepairMetadata
}

func (s *Snapshots) newSnapshot(id string) *Snapshot {
	return &Snapshot{path: filepath.Join(s.Dir, id), done: make(chan struct{}), removed: make(chan struct{})}
}

// Open loads the snapshots of an earlier process and removes its drafts.
func (s *Snapshots) Open() error {
	s.all, s.holders, s.unreadable = map[string]*Snapshot{}, map[uint64][]*Snapshot{}, map[string]bool{}
	names, err := os.ReadDir(s.Dir)
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "snapshots")
	}
	for _, n := range names {
		path := filepath.Join(s.Dir, n.Name())
		if strings.HasSuffix(path, savedstate.DraftSuffix) {
			if err := os.RemoveAll(path); err != nil {
				return fault.Wrap(fault.DataDirUnusable, err, "snapshots")
			}
			continue
		}
		snap := s.newSnapshot(n.Name())
		if err := snap.load(); errors.Is(err, fault.MemoryImageDamaged) {
			s.Log.Error("a snapshot's metadata is unreadable; keeping its files", slog.String("dir", path), slog.String("error", err.Error()))
			s.unreadable[n.Name()] = true
			continue
		} else if err != nil {
			return fault.Wrap(fault.DataDirUnusable, err, "snapshot %s", path)
		}
		snap.Driver = journal.DriverOrDefault(snap.Driver)
		close(snap.done)
		s.all[snap.ID] = snap
		s.countLocked(snap, savedstate.InodesOf(path))
	}
	return nil
}

// BeginLocked registers a snapshot of a sandbox. The caller writes its files and calls Finish.
func (s *Snapshots) BeginLocked(id string, of journal.Spec, withMemory bool, record []byte) *Snapshot {
	snap := s.newSnapshot(id)
	snap.ID, snap.SandboxID, snap.TemplateID, snap.ArtifactID, snap.WithMemory = id, of.ID, of.TemplateID, of.ArtifactID, withMemory
	snap.Resources, snap.Writable, snap.CreatedAt = of.Resources, of.Writable, time.Now().UTC()
	snap.Privileges, snap.HostMounts, snap.Driver = of.Privileges, of.HostMounts, of.Driver
	snap.Record, snap.ReadOnlyVolumes = record, of.ReadOnlyVolumes
	s.all[id] = snap
	return snap
}

// Install adds a snapshot from another host, whose files are in the directory draft.
func (s *Snapshots) Install(snap *Snapshot, draft string) error {
	empty := s.newSnapshot(snap.ID)
	snap.path, snap.done, snap.removed = empty.path, empty.done, empty.removed
	if err := s.removeUnreadable(snap.ID); err != nil {
		return err
	}
	if err := commitSnapshot(snap, draft, snap.path); err != nil {
		return err
	}
	close(snap.done)
	inodes := savedstate.InodesOf(snap.path)
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.all[snap.ID] = snap
	s.countLocked(snap, inodes)
	s.ChangedLocked()
	return nil
}

// Finish publishes the result of a save. A failure frees the snapshot's ID.
func (s *Snapshots) Finish(snap *Snapshot, saved savedstate.State, err error) {
	inodes := savedstate.InodesOf(snap.path)
	s.Mu.Lock()
	defer s.Mu.Unlock()
	defer close(snap.done)
	if err != nil {
		snap.err = err
		delete(s.all, snap.ID)
		close(snap.removed)
		return
	}
	snap.State = saved
	s.countLocked(snap, inodes)
	s.ChangedLocked()
}

// GetLocked returns a snapshot in any state.
func (s *Snapshots) GetLocked(id string) (*Snapshot, bool) {
	snap, ok := s.all[id]
	return snap, ok
}

// List returns all snapshots that are ready.
func (s *Snapshots) List() (list []*Snapshot) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for _, snap := range s.all {
		if snap.ReadyLocked() {
			list = append(list, snap)
		}
	}
	return list
}

// CheckUnusedLocked returns fault.TemplateInUse if a snapshot uses the artifact with this ID.
func (s *Snapshots) CheckUnusedLocked(id string) error {
	for _, snap := range s.all {
		if snap.ArtifactID == id {
			return fault.New(fault.TemplateInUse, "artifact %s: snapshot %s on host %s", id, snap.ID, s.NodeID)
		}
	}
	return nil
}

// MarkArtifactsLocked adds the artifacts of all snapshots to a set.
func (s *Snapshots) MarkArtifactsLocked(set map[string]bool) {
	for _, snap := range s.all {
		set[snap.ArtifactID] = true
	}
}

// ReadOnlyVolumesLocked returns the read-only mounts of all snapshots.
func (s *Snapshots) ReadOnlyVolumesLocked() (mounts []volume.ReadOnly) {
	for _, snap := range s.all {
		mounts = append(mounts, snap.ReadOnlyVolumes...)
	}
	return mounts
}

// SourceLocked returns the snapshot that e names, if e can start from it.
func (s *Snapshots) SourceLocked(e journal.Entry) (*Source, error) {
	snap, ok := s.all[e.Snapshot]
	switch {
	case !ok:
		return nil, fault.New(fault.SnapshotNotFound, "snapshot %s on host %s", e.Snapshot, s.NodeID)
	case !snap.ReadyLocked():
		return nil, fault.New(fault.SnapshotNotReady, "snapshot %s", e.Snapshot)
	case snap.replacing:
		return nil, fault.New(fault.MemoryImageDamaged, "snapshot %s is being repaired", e.Snapshot)
	}
	if err := snap.checkCompatible(e); err != nil {
		return nil, err
	}
	return snap.Source(), nil
}

// RefLocked keeps the files of a snapshot until UnrefLocked. SourceLocked must have accepted the
// snapshot in the same critical section.
func (s *Snapshots) RefLocked(id string) *Snapshot {
	snap := s.all[id]
	snap.refs++
	return snap
}

// UnrefLocked drops a reference. The last one starts a pending removal.
func (s *Snapshots) UnrefLocked(id string) {
	snap, ok := s.all[id]
	if !ok {
		return
	}
	if snap.refs--; snap.refs == 0 && snap.deleted {
		s.Go(func() { s.remove(snap) })
	}
}

// ExportPath returns a new path for the drafts of an export or install. Open removes it after a crash.
func (s *Snapshots) ExportPath() string {
	return filepath.Join(s.Dir, id.New("export-")+savedstate.DraftSuffix)
}

// LinkLayer links the file changes of a snapshot to path and returns the ID of its base artifact.
func (s *Snapshots) LinkLayer(snapshotID, path string) (artifact string, err error) {
	s.Mu.Lock()
	snap, ok := s.all[snapshotID]
	ok = ok && snap.ReadyLocked()
	if ok {
		err = savedstate.Link(savedstate.Files(snap.path), path)
		artifact = snap.ArtifactID
	}
	s.Mu.Unlock()
	switch {
	case !ok:
		return "", fault.New(fault.SnapshotNotFound, "snapshot %q on host %s", snapshotID, s.NodeID)
	case snap.NoLayer:
		return "", snap.CheckLayer()
	case err != nil:
		return "", fault.Wrap(fault.DataDirUnusable, err, "layer of snapshot %s", snapshotID)
	}
	return artifact, nil
}

// Delete removes a snapshot, waits until its files are gone, and reports whether it
// existed. Creates and rollbacks that are reading it finish first.
func (s *Snapshots) Delete(ctx context.Context, id string) (existed bool, err error) {
	s.Mu.Lock()
	snap, ok := s.all[id]
	s.Mu.Unlock()
	if !ok {
		return false, s.removeUnreadable(id)
	}
	select {
	case <-snap.done:
	case <-ctx.Done():
		return true, ctx.Err()
	}
	s.Mu.Lock()
	if now, ok := s.all[id]; ok && now.removed == snap.removed {
		snap = now // Replace may have run
	}
	if snap.err == nil && !snap.deleted {
		snap.deleted = true
		if snap.refs == 0 {
			s.Go(func() { s.remove(snap) })
		}
	}
	s.Mu.Unlock()
	select {
	case <-snap.removed:
		return true, nil
	case <-ctx.Done():
		return true, ctx.Err()
	}
}

// remove deletes the files of snap. It renames the directory to a draft first, so the next
// start removes anything that is left.
func (s *Snapshots) remove(snap *Snapshot) {
	path := snap.path
	err := os.Rename(path, path+savedstate.DraftSuffix)
	if err == nil || errors.Is(err, os.ErrNotExist) {
		err = os.RemoveAll(path + savedstate.DraftSuffix)
	}
	if err != nil {
		s.Log.Error("failed to remove the snapshot's files; will retry when the cubelet restarts", slog.String("snapshot_id", snap.ID), slog.String("error", err.Error()))
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.uncountLocked(snap)
	delete(s.all, snap.ID)
	s.ChangedLocked()
	close(snap.removed)
}

// removeUnreadable removes the directory of a snapshot, if Open skipped it.
func (s *Snapshots) removeUnreadable(id string) (err error) {
	aside := s.ExportPath()
	s.Mu.Lock()
	if s.unreadable[id] {
		err = ignore.NotExist(os.Rename(filepath.Join(s.Dir, id), aside))
		s.unreadable[id] = err != nil
	}
	s.Mu.Unlock()
	return errors.Join(err, os.RemoveAll(aside))
}
