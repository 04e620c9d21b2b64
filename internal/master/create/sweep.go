package create

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// sweepAbandoned terminates creates whose heartbeat has stopped, because their master has.
func (svc *Service) sweepAbandoned(ctx context.Context) error {
	list, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]sandbox.Sandbox, error) {
		return sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{
			States: []sandbox.State{sandbox.Allocating, sandbox.Starting},
			// The limit is several batches, because the rows of an unreachable host stay in the list.
			ChangedBefore: tx.Now.Add(-svc.LostAfter), Limit: sweep.MaxPages * sweep.BatchSize, OldestFirst: true,
		})
	})
	errs := []error{err}
	for _, s := range list {
		errs = append(errs, svc.terminateAbandoned(ctx, s.ID, svc.LostAfter))
	}
	return errors.Join(errs...)
}

// terminateAbandoned terminates an unfinished create, unless it has had a heartbeat within lostAfter.
func (svc *Service) terminateAbandoned(ctx context.Context, id sandbox.ID, lostAfter time.Duration) error {
	lost := false
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err != nil {
			return err
		}
		lost = (s.State == sandbox.Allocating || s.State == sandbox.Starting) && s.ChangedAt.Before(tx.Now.Add(-lostAfter))
		verdict, err := svc.Lifecycle.Deletion.Check(ctx, tx, s.HostID)
		if lost = lost && verdict.Reported; !lost {
			return err
		}
		cause, reason := sandbox.CauseFailed, sandbox.ReasonAbandoned
		if !verdict.TrustsCreate(s.CreatedAt) { // The create may have succeeded, so its sandbox is left to the quarantine.
			cause = sandbox.CauseLost
			reason = sandbox.ReasonRestored
			if err := (volumes.Mounts{Tenant: s.Tenant, List: spec.Writable(spec.NamedVolumes(s))}).Confirm(ctx, tx, id); err != nil {
				return err
			}
		}
		_, err = svc.Lifecycle.TerminateTx(ctx, tx, id, cause, reason, 0)
		return err
	})
	if err != nil || !lost {
		return err
	}
	svc.Log.WarnContext(ctx, "terminated a sandbox whose create was abandoned", slog.String("sandbox_id", string(id)))
	svc.Outbox.Notify(outbox.TopicSandboxDelete)
	return nil
}

// expireReservations releases the reservations of creates that never finished. It uses the
// database's clock, which dated them.
func (svc *Service) expireReservations(ctx context.Context) error {
	_, now, err := svc.Fleet.View(ctx)
	if err != nil {
		return err
	}
	longest := svc.Lifecycle.MaxCreateDuration() + sandbox.MaxProbeTime +
		svc.FetchTimeout + svc.CreateTimeout*(client.MaxBatch/placement.MaxBatchCalls)
	for _, id := range svc.Fleet.Ledger.Expire(now.Add(-longest)) {
		svc.Log.WarnContext(ctx, "a capacity reservation expired", slog.String("sandbox_id", string(id)))
	}
	return nil
}
