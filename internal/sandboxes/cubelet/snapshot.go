package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// Snapshot saves a copy of a sandbox's state. A running sandbox is frozen while it is read. A
// retry joins the first call or returns the existing snapshot. If clones is positive, the snapshot
// is only for that many creates.
func (c *Cubelet) Snapshot(
	ctx context.Context, id, sandboxID string, withMemory bool, clones int, record []byte,
) (*hostpb.Snapshot, error) {
	if !statestore.IsSnapshotID(id) {
		return nil, fault.New(fault.InvalidInput, "%q is not a valid snapshot ID", id)
	}
	c.ledger.Lock()
	snap, known := c.ledger.snapshots.GetLocked(id)
	s, exists := c.ledger.sandboxes[sandboxID]
	var err error
	switch {
	case known && (snap.SandboxID != sandboxID || snap.WithMemory != withMemory):
		err = fault.New(fault.AlreadyExists, "snapshot %s was created by a different request", id)
	case known && snap.DeletedLocked():
		err = fault.New(fault.SnapshotNotReady, "snapshot %s is being deleted", id)
	case known:
	case c.ledger.closing:
		err = fault.New(fault.HostUnreachable, "host %s is shutting down", c.cfg.Cubelet.NodeID)
	case !exists:
		err = fault.New(fault.SandboxNotFound, "sandbox %q on host %s", sandboxID, c.cfg.Cubelet.NodeID)
	case s.removingLocked() || s.state == exited:
		err = fault.New(fault.SandboxGone, "sandbox %s is %s: %s", s.id, s.state, s.reason)
	case s.state != running && s.state != paused:
		err = fault.New(fault.SandboxNotReady, "sandbox %s is %s", s.id, s.state)
	case len(s.spec.Volumes) > 0:
		err = fault.New(fault.Unsupported, "sandbox %s mounts a volume, whose data a snapshot cannot include", s.id)
	case s.state == paused && withMemory && !s.status.Saved.WithMemory:
		err = fault.New(fault.Unsupported, "sandbox %s was paused without its memory", s.id)
	default:
		snap = c.ledger.snapshots.BeginLocked(id, s.spec, withMemory, record)
		if withMemory && clones > 0 {
			snap.NoLayer = s.state == running
			c.warm.expectClonesLocked(s.entry(), clones)
		}
	}
	c.ledger.Unlock()
	if err != nil {
		return nil, err
	}
	if !known {
		c.wg.Go(func() { c.takeSnapshot(ctx, s, snap) })
	}
	if err := snap.Wait(ctx); err != nil {
		return nil, err
	}
	return c.describeSnapshot(snap), nil
}

// takeSnapshot saves s as snap and publishes the result. It continues if the caller leaves, and fails
// if the sandbox stops.
func (c *Cubelet) takeSnapshot(ctx context.Context, s *Runner, snap *statestore.Snapshot) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout+s.transferTime())
	defer cancel()
	stopAfter := context.AfterFunc(c.baseCtx, cancel)
	defer stopAfter()
	saved, err := c.writeSnapshot(ctx, s, snap)
	if err = savedstate.OrDiskFault(err); err != nil {
		specific := []*fault.Code{
			fault.DiskFull, fault.Unsupported, fault.NestedNetworks, fault.GPUInUse, fault.RuntimeRetired,
			fault.SandboxGone, fault.MemoryImageDamaged,
		}
		if !slices.ContainsFunc(specific, func(code *fault.Code) bool { return errors.Is(err, code) }) {
			err = fault.Wrap(fault.SnapshotFailed, err, "snapshot %s of sandbox %s", snap.ID, s.id)
		}
		c.log.WarnContext(ctx, "failed to create snapshot",
			slog.String("snapshot_id", snap.ID), slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
	c.ledger.snapshots.Finish(snap, saved, err)
	c.pauseIfDamaged(s, err)
}

func (c *Cubelet) writeSnapshot(ctx context.Context, s *Runner, snap *statestore.Snapshot) (saved savedstate.State, err error) {
	s.opMu.Lock()
	defer s.opMu.Unlock()
	e, current, replaced := s.observe()
	s.update(func() { snap.Resources = e.Resources }) // only opMu excludes a resize
	switch {
	case replaced:
		return saved, fault.New(fault.SandboxGone, "sandbox %s has moved to a newer generation or is being deleted", s.id)
	case current == paused:
		return snap.Link(c.saved.Source(s.boxID, e.Saved).Path, *e.Saved)
	case current != running:
		return saved, fault.New(fault.SandboxNotReady, "sandbox %s is %s", s.id, current)
	}
	ctx, cancel := s.WithLifetime(ctx)
	defer cancel()
	for attempt := 1; ; attempt++ {
		frozen := frozenCopy{s: s, kind: room.Snapshot}
		saved, err = c.saveSnapshot(ctx, s, snap, &frozen)
		if err == nil || !frozen.lacked || attempt == maxSnapshotAttempts {
			return saved, err
		}
		if err := frozen.claimForRetry(ctx); err != nil {
			return saved, err
		}
	}
}

// maxSnapshotAttempts lets a snapshot lack space for its list of files, its memory and its files in turn.
const maxSnapshotAttempts = 4

// copyWriter returns the writer of a copy of s, and the disk space to claim before it begins.
func (s *Runner) copyWriter(ctx context.Context, frozen *frozenCopy) (writer statestore.Writer, need int64) {
	writer, need = s.incrementalWriter(ctx), s.measure()
	if writer.Packing != nil { // It writes only what has changed, and finds that out during the freeze.
		need = 0
		writer.Packing.Room = func(bytes int64) error { return frozen.claim(ctx, bytes) }
	}
	return writer, need
}

// saveSnapshot makes one attempt to save the running sandbox s as snap.
func (c *Cubelet) saveSnapshot(ctx context.Context, s *Runner, snap *statestore.Snapshot, frozen *frozenCopy) (savedstate.State, error) {
	saved, err := snap.Save(func(draft string) (savedstate.State, error) {
		writer, need := s.copyWriter(ctx, frozen)
		if err := c.ledger.claimBytes(ctx, copyOf(s, room.Snapshot, need)); err != nil {
			return savedstate.State{}, err
		}
		writer.SkipLayer = snap.NoLayer
		writer.Captured = func() error { return s.unfreeze(ctx) }
		written, err := writer.Save(ctx, c.dir, draft, snap.WithMemory)
		if err == nil {
			err = c.ledger.claimBytes(ctx, copyOf(s, room.Snapshot, 0)) // Only now is its size known, and the sandbox runs again.
		}
		if err == nil {
			err = point(ctx, "cubelet.snapshot.kept")
		}
		return written, err
	})
	if err = errors.Join(err, s.thaw(ctx)); err == nil {
		err = point(ctx, "cubelet.snapshot.confirm")
	}
	if err != nil {
		err = errors.Join(err, snap.Discard())
	}
	return saved, err
}

// restoreSourceLocked returns the snapshot or cached checkpoint that e starts from, or nil for its
// template.
func (c *Cubelet) restoreSourceLocked(e journal.Entry) (*statestore.Source, error) {
	if e.Snapshot == "" {
		return c.checkpoints.SourceLocked(e), nil
	}
	return c.ledger.snapshots.SourceLocked(e)
}

// releaseSource drops the reference to the snapshot that s started from, if any.
func (s *Runner) releaseSource() {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	if s.spec.Snapshot != "" && s.source != nil {
		s.ledger.snapshots.UnrefLocked(s.spec.Snapshot)
	}
}

// DeleteSnapshot removes a snapshot and reports whether it existed.
func (c *Cubelet) DeleteSnapshot(ctx context.Context, id string) (existed bool, err error) {
	c.ledger.abortInstall(id)
	c.ledger.Lock()
	c.ledger.abortUploadsLocked(id)
	c.ledger.Unlock()
	return c.ledger.snapshots.Delete(ctx, id)
}

// Snapshots describes all snapshots that are ready.
func (c *Cubelet) Snapshots() (list []*hostpb.Snapshot) {
	for _, snap := range c.ledger.snapshots.List() {
		list = append(list, c.describeSnapshot(snap))
	}
	return list
}

// describeSnapshot describes a snapshot that is ready.
func (c *Cubelet) describeSnapshot(snap *statestore.Snapshot) *hostpb.Snapshot {
	return &hostpb.Snapshot{
		SnapshotId: snap.ID, Driver: snap.Driver, SandboxId: snap.SandboxID, TemplateId: snap.TemplateID,
		ArtifactId: snap.ArtifactID, WithMemory: snap.WithMemory, SizeBytes: c.ledger.snapshots.Size(snap),
		CreatedAt: timestamppb.New(snap.CreatedAt), Resources: protoResources(snap.Resources), WritableBytes: snap.Writable,
	}
}
