package lifecycle

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/template"
)

func sandboxOf(id sandbox.ID) *hostpb.GetSandboxRequest {
	return &hostpb.GetSandboxRequest{SandboxId: string(id)}
}

func artifactIn(s *hostpb.Sandbox) template.ArtifactID { return template.ArtifactID(s.GetArtifactId()) }

func enqueueSnapshot(ctx context.Context, tx *store.Tx, id sandbox.SnapshotID, after time.Duration) error {
	return tx.Enqueue(ctx, store.Message{Topic: outbox.TopicSnapshot, Key: string(id), Trace: outbox.TraceParent(ctx)}, after)
}

// keepSnapshot does what the row of a snapshot says is to be done, whatever the
// message was sent for.
func (svc *Service) keepSnapshot(ctx context.Context, msg store.Message) error {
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
	n, err = svc.keptSnapshot(ctx, n, false)
	if n.State != sandbox.SnapCreating {
		return nil // it is settled, whichever way
	}
	return err
}

// keptSnapshot has the host of a sandbox keep its state, and notes what came of
// it. Unless the memory is insisted on, what cannot be kept with it is kept
// without. A host that cannot be asked settles nothing.
func (svc *Service) keptSnapshot(ctx context.Context, n sandbox.Snapshot, insist bool) (sandbox.Snapshot, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), svc.TransitionTimeout)
	defer cancel()
	defer context.AfterFunc(svc.Tasks.Context(), cancel)()
	client, err := svc.Hosts.ClientByID(ctx, n.HostID)
	if errors.Is(err, fault.HostUnknown) {
		return svc.settleSnapshot(ctx, n, nil, err)
	}
	if err != nil {
		return n, err
	}
	answer, err := client.CreateSnapshot(ctx, &hostpb.CreateSnapshotRequest{SnapshotId: string(n.ID), SandboxId: string(n.SandboxID), WithMemory: n.WithMemory})
	err = hostconn.Error(ctx, err, n.HostID)
	if errors.Is(err, fault.Unsupported) && n.WithMemory && !insist {
		n.WithMemory = false
		answer, err = client.CreateSnapshot(ctx, &hostpb.CreateSnapshotRequest{SnapshotId: string(n.ID), SandboxId: string(n.SandboxID)})
		err = hostconn.Error(ctx, err, n.HostID)
	}
	if err == nil {
		if err := svc.Failpoint("master.snapshot.after_host"); err != nil {
			return n, err
		}
		svc.Fleet.ObserveUsage(n.HostID, answer.GetTruth())
		return svc.settleSnapshot(ctx, n, answer.GetSnapshot(), nil)
	}
	if !firm(err) {
		return n, err
	}
	return svc.settleSnapshot(ctx, n, nil, err)
}

// settleSnapshot notes that a snapshot is kept, or why it is not. A row that has
// gone on since stays.
func (svc *Service) settleSnapshot(ctx context.Context, n sandbox.Snapshot, made *hostpb.Snapshot, why error) (next sandbox.Snapshot, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if next, err = sandboxdb.GetSnapshot(ctx, tx, n.ID); err != nil || next.State != sandbox.SnapCreating {
			return err
		}
		if made == nil {
			next.Error = why.Error()
			next, err = sandboxdb.MoveSnapshot(ctx, tx, next, sandbox.OnSnapFailed)
			return err
		}
		next.Bytes, next.WithMemory = made.GetSizeBytes(), made.GetWithMemory()
		if made.GetDriver() != "" {
			next.Driver = made.GetDriver()
		}
		next, err = sandboxdb.MoveSnapshot(ctx, tx, next, sandbox.OnSnapKept)
		return err
	})
	switch {
	case err != nil:
		return n, err
	case why != nil:
		return next, why
	case next.State == sandbox.SnapDeleting || next.State == sandbox.SnapGone:
		return next, fault.New(fault.SnapshotNotFound, "snapshot %s was deleted meanwhile", n.ID)
	}
	return next, nil
}

// DeleteSnapshotTx takes a snapshot out of use; its host is told at the latest
// after the given time.
func (svc *Service) DeleteSnapshotTx(ctx context.Context, tx *store.Tx, n sandbox.Snapshot, after time.Duration) (sandbox.Snapshot, error) {
	if n.State == sandbox.SnapDeleting {
		return n, nil
	}
	n, err := sandboxdb.MoveSnapshot(ctx, tx, n, sandbox.OnSnapDeleteAsked)
	if err != nil {
		return n, err
	}
	return n, enqueueSnapshot(ctx, tx, n.ID, after)
}

// eraseSnapshot removes a snapshot from its host, and notes that it is gone. A
// host that is in no book has nothing of ours.
func (svc *Service) eraseSnapshot(ctx context.Context, n sandbox.Snapshot) error {
	client, err := svc.Hosts.ClientByID(ctx, n.HostID)
	if err == nil {
		bounded, cancel := context.WithTimeout(ctx, hostconn.CallTimeout)
		defer cancel()
		var answer *hostpb.DeleteSnapshotResponse
		answer, err = client.DeleteSnapshot(bounded, &hostpb.DeleteSnapshotRequest{SnapshotId: string(n.ID)})
		svc.Fleet.ObserveUsage(n.HostID, answer.GetTruth())
		err = hostconn.Error(ctx, err, n.HostID)
	}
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

// sweepSnapshots deletes snapshots whose time is up or that never came to be,
// and sees to it that none stays on its way of which no message tells any more.
func (svc *Service) sweepSnapshots(ctx context.Context) error {
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		old := []sandboxdb.SnapshotFilter{
			{States: []sandbox.SnapshotState{sandbox.SnapReady, sandbox.SnapFailed}, ExpiredBy: tx.Now, Limit: sweep.BatchSize},
			{States: []sandbox.SnapshotState{sandbox.SnapFailed}, ChangedBefore: tx.Now.Add(-svc.Timings.FailedSnapshotRetention), Limit: sweep.BatchSize},
		}
		for _, f := range old {
			list, err := sandboxdb.ListSnapshots(ctx, tx, f)
			if err != nil {
				return err
			}
			for _, n := range list {
				if _, err := svc.DeleteSnapshotTx(ctx, tx, n, 0); err != nil {
					return err
				}
			}
		}
		still, err := sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{States: []sandbox.SnapshotState{sandbox.SnapCreating, sandbox.SnapDeleting}, ChangedBefore: tx.Now.Add(-svc.Timings.TransitionStaleAfter), Limit: sweep.BatchSize})
		for _, n := range still {
			waits, err := tx.Waits(ctx, outbox.TopicSnapshot, string(n.ID))
			if err == nil && !waits {
				err = enqueueSnapshot(ctx, tx, n.ID, 0)
			}
			if err != nil {
				return err
			}
		}
		if err == nil {
			_, err = sandboxdb.ForgetSnapshots(ctx, tx, tx.Now.Add(-svc.Timings.TerminatedRetention), sweep.BatchSize)
		}
		return err
	})
	svc.Outbox.Notify(outbox.TopicSnapshot)
	return err
}
