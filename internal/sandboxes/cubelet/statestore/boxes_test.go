package statestore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// newBox returns the entry of a sandbox that has died in generation 10.
func newBox(t *testing.T) (Boxes, journal.Entry) {
	b := Boxes{Journal: journal.Journal{Dir: t.TempDir()}, Log: discard}
	e := journal.Entry{Spec: spec, Status: journal.Status{Generation: 10, Kernel: runtime.Process{PID: os.Getpid(), StartTime: "never"}}}
	check(t, b.Journal.Put(e))
	return b, e
}

func TestAutosaveIsReplacedOnlyBySuccess(t *testing.T) {
	b, e := newBox(t)
	from := &Source{Path: savedstate.Path(t.TempDir(), 2)}
	save(t, from.Path, "old")
	check(t, b.SeedAutosave(e.ID, from))
	for _, tc := range []struct {
		err  error
		want string
	}{{unix.ENOSPC, "old"}, {nil, "new"}} {
		thawed := false
		err := b.ReplaceAutosave(e.ID, func(dir string) error { save(t, dir, "new"); return tc.err }, func() error { thawed = true; return nil })
		if !errors.Is(err, tc.err) || !thawed {
			t.Errorf("%v, want %v; thawed %t", err, tc.err, thawed)
		}
		mustHold(t, b.Autosave(e.ID), tc.want)
		mustList(t, b.Journal.Path(e.ID), "autosave.tar", "journal.json")
	}
	mustHold(t, from.LayerPath(), "old")
}

func TestRecoveryChoosesTheNewestFiles(t *testing.T) {
	for name, tc := range map[string]struct {
		phase                   journal.Phase
		autosave, alive, failed bool
		dirs                    []string
		want                    string // the files that it is paused with; empty: not paused
	}{
		"nothing saved":        {},
		"autosave":             {autosave: true, dirs: []string{"kept-9"}, want: "autosave"},
		"still running":        {autosave: true, alive: true},
		"pause written":        {phase: journal.Pausing, autosave: true, dirs: []string{"kept-10"}, want: "kept-10"},
		"pause half written":   {phase: journal.Pausing, autosave: true, dirs: []string{"kept-10.tmp"}, want: "autosave"},
		"rollback uncommitted": {phase: journal.RollingBack, dirs: []string{"kept-10"}},
		"rollback failed":      {failed: true, dirs: []string{"kept-10"}},
		"resume confirmed":     {dirs: []string{"kept-9", "kept-10.tmp"}, want: "kept-9"},
		"rollback confirmed":   {dirs: []string{"kept-9", "kept-10"}, want: "kept-10"},
	} {
		t.Run(name, func(t *testing.T) {
			b, e := newBox(t)
			e.Phase = tc.phase
			if tc.alive {
				e.Kernel, _ = runtime.Find(os.Getpid())
			}
			if tc.failed {
				e.Failed = journal.NewFailure(e.Generation, fault.RollbackFailed)
			}
			if tc.autosave {
				check(t, os.WriteFile(b.Autosave(e.ID), []byte("autosave"), 0o600))
			}
			for _, dir := range tc.dirs {
				save(t, filepath.Join(b.Journal.Path(e.ID), dir), dir)
			}
			check(t, b.RecoverAutosave(t.Context(), &e, "exited", time.Time{}))
			b.RecoverTransition(&e)
			if paused := tc.want != ""; paused != (e.Phase == journal.Paused) || paused != (e.Saved != nil) {
				t.Fatalf("phase %q, saved state %+v", e.Phase, e.Saved)
			}
			if e.Saved != nil {
				check(t, errors.Join(b.Prune(e.ID, e.Saved.Dir), b.RemoveAutosave(e.ID)))
				mustHold(t, b.Source(e.ID, e.Saved).LayerPath(), tc.want)
			}
		})
	}
}
