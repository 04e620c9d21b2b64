package statestore

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

func openSnapshots(t *testing.T, dir string) *Snapshots {
	s := &Snapshots{Dir: dir, Log: discard, Mu: &sync.Mutex{}, Go: func(f func()) { go f() }, ChangedLocked: func() {}}
	check(t, s.Open())
	return s
}

func sourceOf(s *Snapshots, id string) (*Source, error) {
	e := journal.Entry{Spec: spec}
	e.Snapshot = id
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.SourceLocked(e)
}

func TestReferenceDelaysSnapshotRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openSnapshots(t, t.TempDir())
		snap := s.BeginLocked("a", spec, true, nil)
		saved, err := snap.Save(func(draft string) (savedstate.State, error) { return save(t, draft, "files"), nil })
		if _, err := sourceOf(s, "a"); !errors.Is(err, fault.SnapshotNotReady) {
			t.Errorf("before Finish: %v", err)
		}
		s.Finish(snap, saved, err)
		from, err := sourceOf(s, "a")
		check(t, err)
		s.RefLocked("a")

		deleted := make(chan error, 1)
		go func() {
			_, err := s.Delete(t.Context(), "a")
			deleted <- err
		}()
		synctest.Wait()
		mustHold(t, from.LayerPath(), "files")
		if _, err := sourceOf(s, "a"); !errors.Is(err, fault.SnapshotNotReady) || len(deleted) > 0 {
			t.Errorf("while referenced: %v, %d deletes returned", err, len(deleted))
		}
		if s.BytesLocked() == 0 || s.CheckUnusedLocked(spec.ArtifactID) == nil {
			t.Error("its space or artifact was released before its files")
		}
		s.UnrefLocked("a")
		check(t, <-deleted)
		mustList(t, s.Dir)
		check(t, s.CheckUnusedLocked(spec.ArtifactID))
	})
}

func TestFailedSnapshotFreesItsID(t *testing.T) {
	s := openSnapshots(t, t.TempDir())
	snap := s.BeginLocked("a", spec, true, nil)
	saved, err := snap.Save(func(draft string) (savedstate.State, error) { return save(t, draft, "files"), unix.ENOSPC })
	s.Finish(snap, saved, err)
	if _, known := s.GetLocked("a"); known || !errors.Is(snap.Wait(t.Context()), unix.ENOSPC) {
		t.Errorf("known %t, result %v", known, snap.Wait(t.Context()))
	}
	mustList(t, s.Dir)
}

func TestOpenLoadsSnapshotsAndRemovesDrafts(t *testing.T) {
	s, paused := openSnapshots(t, t.TempDir()), savedstate.Path(t.TempDir(), 2)
	_, err := s.BeginLocked("a", spec, false, []byte("row")).Link(paused, save(t, paused, "files"))
	check(t, errors.Join(err, os.WriteFile(s.ExportPath(), nil, 0o600)))
	mustList(t, paused, "kept.json", "layer.tar", "memory")
	save(t, filepath.Join(s.Dir, "b.draft.tmp"), "unfinished")

	s = openSnapshots(t, s.Dir)
	mustList(t, s.Dir, "a")
	mustList(t, filepath.Join(s.Dir, "a"), "kept.json", "layer.tar")
	if got := s.List()[0]; got.WithMemory || got.Runtime != "" || got.Token != "token" || string(got.Record) != "row" {
		t.Errorf("%+v", got)
	}

	b, _ := newBox(t)
	installed, err := b.Install(spec.ID, 3, s.List()[0])
	check(t, err)
	mustHold(t, b.Source(spec.ID, &installed).LayerPath(), "files")

	check(t, os.Truncate(filepath.Join(s.Dir, "a", "kept.json"), 1))
	if err := s.Open(); err != nil || len(s.List()) > 0 {
		t.Errorf("with damaged metadata: %v", err)
	}
	mustHold(t, filepath.Join(s.Dir, "a", "layer.tar"), "files")
	_, err = s.Delete(t.Context(), "a")
	check(t, err)
	mustList(t, s.Dir)
}
