package cubelet

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statefiles"
)

// A repair is an install that changes only the saved memory and files of an object that the host has. It needs
// no capacity but disk space, and the damaged state stays until the copy has arrived.

// admitRepairLocked finds the state to repair, and reserves disk space.
func (in *install) admitRepairLocked(space *diskClaim) (work bool, _ error) {
	c, id := in.c, in.state.GetId()
	if snap, ok := c.ledger.snapshots.GetLocked(id); ok && in.snapshot != nil && snap.ReadyLocked() {
		in.damaged = snap.Source()
	} else if s, err := in.pausedLocked(); err != nil {
		return false, err
	} else {
		in.damaged = c.saved.Source(s.boxID, s.status.Saved)
	}
	for f, index := range in.state.EachFile() {
		if in.paths[f] != "" {
			in.bytes += spaceFor(f, index)
		}
	}
	return true, space.checkLocked(in.diskNeed())
}

// pausedLocked returns the sandbox to repair, if it is still paused with the state of the copy.
func (in *install) pausedLocked() (*Runner, error) {
	s := in.c.ledger.sandboxes[in.state.GetId()]
	if s == nil || in.sandbox == nil || s.state != paused || s.status.Saved.WithMemory != in.withMemory ||
		s.status.Generation < in.state.GetGeneration() || s.status.Generation > in.request.GetGeneration() {
		return nil, fault.New(fault.StateConflict, "host %s does not have %s in the state of its copy",
			in.c.cfg.Cubelet.NodeID, in.state.GetId())
	}
	return s, nil
}

// commitRepair rewrites the damaged pages of packs, which others may share. If that is not enough, the copy
// replaces the whole state.
func (in *install) commitRepair(ctx context.Context) error {
	c := in.c
	// Earlier releases uploaded complete images unread.
	received := *in.damaged
	received.Path = in.stateDraft()
	if err := c.verifySource(ctx, in.state.GetDriver(), &received, false); errors.Is(err, fault.MemoryImageDamaged) {
		return fault.Wrap(fault.DurableCopyDamaged, err, "the copy of %s", in.state.GetId())
	} else if err != nil {
		return err
	}
	if statefiles.RepairPacks(ctx, in.damaged.Path, received.Path) == nil {
		if _, err := c.verifyObject(ctx, in.state.GetId(), false); !errors.Is(err, fault.MemoryImageDamaged) {
			return err
		}
	}
	if in.snapshot != nil {
		return c.ledger.snapshots.Replace(ctx, in.snapshot, received.Path)
	}
	return in.replacePaused()
}

func (in *install) replacePaused() error {
	c, saved, staged := in.c, in.sandbox.Saved, filepath.Join(in.draft, "staged")
	saved.Dir = filepath.Base(in.damaged.Path)
	if err := savedstate.Commit(saved, in.stateDraft(), staged, saved); err != nil {
		return err
	}
	s, err := c.Find(in.sandbox.ID)
	if err != nil {
		return err
	}
	s.opMu.Lock() // excludes snapshots and commits
	defer s.opMu.Unlock()
	c.ledger.Lock() // excludes a resume, whose runner has another opMu
	defer c.ledger.Unlock()
	if now, err := in.pausedLocked(); now != s {
		return cmp.Or(err, fault.New(fault.StateConflict, "sandbox %s was used during its repair", s.id))
	}
	if err := savedstate.Replace(in.damaged.Path, staged, in.stateDraft()); err != nil {
		return err
	}
	saved.RolledBack = s.status.Saved.RolledBack
	s.status.Saved = saved
	return c.journal.Put(s.entry()) // also syncs the directory
}
