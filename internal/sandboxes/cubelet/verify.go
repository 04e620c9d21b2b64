package cubelet

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// verifySource returns fault.MemoryImageDamaged unless saved state is intact. With quick, it skips the data that
// was neither modified nor found damaged.
func (env *environment) verifySource(ctx context.Context, driver string, from *statestore.Source, quick bool) (err error) {
	packed := savedstate.IsPacked(from.Path)
	if packed || !from.NoLayer {
		err = statestore.VerifyFiles(ctx, from.LayerPath(), quick)
	}
	if err != nil || !from.Memory {
		return err
	}
	if packed {
		err = packs.Verify(ctx, from.MemoryPath(), false, quick)
	}
	if d, ok := env.drivers[driver]; ok && err == nil {
		err = d.Verify(ctx, from.MemoryPath(), quick)
	}
	if err != nil || from.Guest == "" {
		return err
	}
	return env.guests.Verify(filepath.Join(from.Path, savedstate.GuestFile), from.Guest, quick)
}

// verifySnapshot is verifySource for a snapshot to which the caller holds a reference.
func (c *Cubelet) verifySnapshot(ctx context.Context, snap *statestore.Snapshot, quick bool) error {
	if err := c.verifySource(ctx, snap.Driver, snap.Source(), quick); err != nil {
		return err
	}
	return c.ledger.snapshots.RepairMetadata(ctx, snap)
}

// verifyRollback checks all that a rollback to snap will read.
func (c *Cubelet) verifyRollback(ctx context.Context, snap *statestore.Snapshot) error {
	if d, ok := c.drivers[snap.Driver].(*runsc.Driver); ok && snap.WithMemory {
		if err := d.CheckVersion(snap.Runtime); err != nil {
			return fmt.Errorf("snapshot %s: %w", snap.ID, err)
		}
	}
	for _, m := range snap.ReadOnlyVolumes {
		if err := c.ledger.versions.Verify(ctx, m, true); err != nil {
			return fmt.Errorf("read-only volume %s: %w", m.ID, err)
		}
	}
	if err := c.verifySnapshot(ctx, snap, false); err != nil {
		return fmt.Errorf("snapshot %s: %w", snap.ID, err)
	}
	return nil
}

// VerifyState checks a snapshot or a paused sandbox, or without an ID the cached versions of volumes.
func (c *Cubelet) VerifyState(ctx context.Context, id string, quick bool) (*hostpb.VerifyStateResponse, error) {
	resp := &hostpb.VerifyStateResponse{}
	mounts, err := c.verifyObject(ctx, id, quick)
	if errors.Is(err, fault.MemoryImageDamaged) {
		resp.Damage = err.Error()
	} else if err != nil {
		return nil, transferError(err, id)
	}
	for _, m := range mounts {
		err := c.ledger.versions.Verify(ctx, m, quick || id != "")
		switch {
		case err == nil:
		case !errors.Is(err, fault.MemoryImageDamaged):
			return nil, transferError(err, m.ID)
		case id != "" || slices.Contains(c.cachedVersions(), m): // otherwise it was evicted meanwhile
			resp.DamagedVersions = append(resp.DamagedVersions, &hostpb.ReadOnlyVolume{VolumeId: m.ID, Version: m.Version})
		}
	}
	return resp, nil
}

func (c *Cubelet) cachedVersions() []volume.ReadOnly {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	return c.ledger.versions.List()
}

// verifyObject checks the object's own files, and returns the versions that remain to be checked.
func (c *Cubelet) verifyObject(ctx context.Context, id string, quick bool) ([]volume.ReadOnly, error) {
	if id == "" {
		return c.cachedVersions(), nil
	}
	if !statestore.IsSnapshotID(id) {
		return c.verifyPaused(ctx, id, quick)
	}
	c.ledger.Lock()
	defer c.ledger.Unlock()
	if snap, ok := c.ledger.snapshots.GetLocked(id); !ok || !snap.ReadyLocked() {
		return nil, fault.New(fault.SnapshotNotFound, "snapshot %s on host %s", id, c.cfg.Cubelet.NodeID)
	}
	snap := c.ledger.snapshots.RefLocked(id)
	c.ledger.Unlock()
	err := c.verifySnapshot(ctx, snap, quick)
	c.ledger.Lock()
	c.ledger.snapshots.UnrefLocked(id)
	return snap.ReadOnlyVolumes, err
}

// verifyPaused holds no lock while it reads, so that it delays no resume.
func (c *Cubelet) verifyPaused(ctx context.Context, id string, quick bool) ([]volume.ReadOnly, error) {
	for {
		s, err := c.Find(id)
		if err != nil {
			return nil, err
		}
		e, current, replaced := s.observe()
		if current != paused || replaced {
			return nil, fault.New(fault.StateConflict, "sandbox %s is not paused", id)
		}
		err = c.verifySource(ctx, e.Driver, c.saved.Source(e.BoxID(), e.Saved), quick)
		if now, _, replaced := s.observe(); err == nil || !replaced && now.Saved == e.Saved {
			return e.ReadOnlyVolumes, err
		}
	}
}

// checkLayer verifies the archive that s is about to start from. A resume that asks for the files alone gets them as
// they are, because the checksum does not tell which one is damaged.
func (s *Runner) checkLayer(ctx context.Context, path string) error {
	err := statestore.VerifyFiles(ctx, path, false)
	if !s.filesOnly || !errors.Is(err, fault.MemoryImageDamaged) {
		return err
	}
	const note = sandbox.DamagePrefix + "the saved files did not match their checksum; some may be altered or missing"
	statestore.Note(s.box.Log, note)
	s.update(func() { s.reason = note })
	return nil
}
