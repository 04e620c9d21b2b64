package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// handleSnapshot continues whatever the snapshot's row shows to be unfinished, regardless of why
// the message was sent.
func (svc *Service) handleSnapshot(ctx context.Context, msg store.Message) error {
	n, err := svc.DB.Snapshot(ctx, sandbox.SnapshotID(msg.Key))
	switch {
	case errors.Is(err, fault.SnapshotNotFound):
		return nil
	case err != nil:
		return err
	case n.State == sandbox.SnapDeleting:
		return svc.eraseSnapshot(ctx, n)
	case n.State != sandbox.SnapCreating:
		return nil
	}
	n, err = svc.takeSnapshot(ctx, n, false, 0)
	if n.State != sandbox.SnapCreating {
		return nil // The result has been recorded, whether it is a success or a failure.
	}
	return err
}

// takeSnapshot calls the host and records the result. If the driver cannot save memory, it retries
// with files only, unless requireMemory is set. An unreachable host leaves the row unchanged.
func (svc *Service) takeSnapshot(ctx context.Context, n sandbox.Snapshot, requireMemory bool, clones int) (sandbox.Snapshot, error) {
	ctx, cancel := svc.Tasks.Detach(ctx, svc.TransitionTimeout)
	defer cancel()
	client, err := svc.Hosts.ClientByID(ctx, n.HostID)
	if errors.Is(err, fault.HostUnknown) {
		return svc.finishSnapshot(ctx, n, nil, err)
	}
	if err != nil {
		return n, err
	}
	record := spec.SnapshotRecord(n).Encode()
	var resp *hostpb.CreateSnapshotResponse
	call := func(sandbox.Sandbox) error {
		resp, err = client.CreateSnapshot(ctx, &hostpb.CreateSnapshotRequest{
			SnapshotId: string(n.ID), SandboxId: string(n.SandboxID), WithMemory: n.WithMemory, Clones: int32(clones), Record: record,
		})
		if err = hostconn.Error(ctx, err, n.HostID); errors.Is(err, fault.Unsupported) && n.WithMemory && !requireMemory {
			n.WithMemory = false
			resp, err = client.CreateSnapshot(ctx, &hostpb.CreateSnapshotRequest{
				SnapshotId: string(n.ID), SandboxId: string(n.SandboxID), Record: record,
			})
			err = hostconn.Error(ctx, err, n.HostID)
		}
		return err
	}
	// A wake-up may have begun since the sandbox was seen asleep.
	if err := call(sandbox.Sandbox{}); errors.Is(err, fault.SandboxNotReady) || errors.Is(err, fault.SandboxGone) {
		_ = svc.whenStable(ctx, n.SandboxID, call) // call leaves the host's latest error in err.
	}
	if err == nil {
		if err := svc.Failpoint("master.snapshot.after_host"); err != nil {
			return n, err
		}
		svc.Fleet.ObserveUsage(n.HostID, resp.GetTruth())
		return svc.finishSnapshot(ctx, n, resp.GetSnapshot(), nil)
	}
	if !isDefinitive(err) {
		return n, err
	}
	return svc.finishSnapshot(ctx, n, nil, err)
}

// finishSnapshot marks a snapshot as ready or failed, unless its row has changed state in the
// meantime.
func (svc *Service) finishSnapshot(
	ctx context.Context, n sandbox.Snapshot, made *hostpb.Snapshot, cause error,
) (next sandbox.Snapshot, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if next, err = sandboxdb.GetSnapshot(ctx, tx, n.ID); err != nil || next.State != sandbox.SnapCreating {
			return err
		}
		if made == nil {
			next.Error = cause.Error()
			next.Bytes = 0
			next, err = sandboxdb.MoveSnapshot(ctx, tx, next, sandbox.OnSnapFailed)
			return err
		}
		next.Bytes = made.GetSizeBytes()
		next.WithMemory = made.GetWithMemory()
		next.Driver = cmp.Or(made.GetDriver(), next.Driver)
		if next.Request, err = spec.WithSize(next.Request, made.GetResources()); err != nil {
			return err
		}
		if err := sandboxdb.SetSnapshotRequest(ctx, tx, next); err != nil {
			return err
		}
		next, err = sandboxdb.MoveSnapshot(ctx, tx, next, sandbox.OnSnapSaved)
		return err
	})
	switch {
	case err != nil:
		return n, err
	case cause != nil:
		return next, cause
	case next.State == sandbox.SnapDeleting || next.State == sandbox.SnapGone:
		return next, fault.New(fault.SnapshotNotFound, "snapshot %s was deleted while it was being created", n.ID)
	}
	return next, nil
}

// DeleteSnapshotTx marks a snapshot as deleting. The outbox calls its host after the given delay.
func (svc *Service) DeleteSnapshotTx(ctx context.Context, tx *store.Tx, n sandbox.Snapshot, after time.Duration) (sandbox.Snapshot, error) {
	if n.State == sandbox.SnapDeleting {
		return n, nil
	}
	n, err := sandboxdb.MoveSnapshot(ctx, tx, n, sandbox.OnSnapDeleteRequested)
	if err != nil {
		return n, err
	}
	return n, outbox.Enqueue(ctx, tx, outbox.TopicSnapshot, n.ID, after)
}

// eraseSnapshot removes a snapshot from its host and marks it as gone. A deregistered host counts
// as empty.
func (svc *Service) eraseSnapshot(ctx context.Context, n sandbox.Snapshot) error {
	resp, err := hostconn.CallByID(ctx, svc.Hosts, n.HostID, hostpb.HostServiceClient.DeleteSnapshot,
		&hostpb.DeleteSnapshotRequest{SnapshotId: string(n.ID)})
	svc.Fleet.ObserveUsage(n.HostID, resp.GetTruth())
	if err != nil && !errors.Is(err, fault.HostUnknown) {
		return err
	}
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		now, err := sandboxdb.GetSnapshot(ctx, tx, n.ID)
		if errors.Is(err, fault.SnapshotNotFound) || err == nil && now.State != sandbox.SnapDeleting {
			return nil
		}
		if err == nil {
			_, err = sandboxdb.MoveSnapshot(ctx, tx, now, sandbox.OnSnapRemoved)
		}
		return err
	})
}

// expireSnapshot deletes a temporary or failed snapshot.
func (svc *Service) expireSnapshot(ctx context.Context, tx *store.Tx, n sandbox.Snapshot) error {
	if verdict, err := svc.Deletion.Check(ctx, tx, n.HostID); err != nil || !verdict.Allowed() {
		return err
	}
	deleting, err := svc.DeleteSnapshotTx(ctx, tx, n, 0)
	switch {
	case err != nil:
	case sandbox.ReadEnding(n.Error) == sandbox.CauseLost: // The snapshot was lost with its host, so only its row is removed.
		_, err = sandboxdb.MoveSnapshot(ctx, tx, deleting, sandbox.OnSnapRemoved)
	case n.State == sandbox.SnapReady:
		err = auditAutomatic(ctx, tx, n.Tenant, audit.ActionSnapshotDelete, string(n.ID), n.HostID, "expired")
	}
	return err
}

// sweepSnapshots deletes expired and old failed snapshots, enqueues stuck ones that have no outbox
// message, and prunes rows past their retention.
func (svc *Service) sweepSnapshots(ctx context.Context) error {
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		old := []sandboxdb.SnapshotFilter{
			{States: []sandbox.SnapshotState{sandbox.SnapReady, sandbox.SnapFailed}, ExpiredBy: tx.Now, Limit: sweep.BatchSize},
			{
				States:        []sandbox.SnapshotState{sandbox.SnapFailed},
				ChangedBefore: tx.Now.Add(-svc.Timings.FailedSnapshotRetention), Limit: sweep.BatchSize,
			},
		}
		for _, f := range old {
			list, err := sandboxdb.ListSnapshots(ctx, tx, f)
			if err != nil {
				return err
			}
			for _, n := range list {
				if err := svc.expireSnapshot(ctx, tx, n); err != nil {
					return err
				}
			}
		}
		stuck, err := sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{
			States:        []sandbox.SnapshotState{sandbox.SnapCreating, sandbox.SnapDeleting},
			ChangedBefore: tx.Now.Add(-svc.Timings.TransitionStaleAfter), Limit: sweep.BatchSize,
		})
		for _, n := range stuck {
			if err := outbox.EnqueueOnce(ctx, tx, outbox.TopicSnapshot, n.ID); err != nil {
				return err
			}
		}
		if err == nil {
			_, err = sandboxdb.PruneSnapshots(ctx, tx, tx.Now.Add(-svc.Timings.TerminatedRetention), sweep.BatchSize)
		}
		return err
	})
	svc.Outbox.Notify(outbox.TopicSnapshot)
	return err
}
