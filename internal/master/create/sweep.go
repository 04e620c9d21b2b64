package create

import (
	"context"
	"errors"
	"log/slog"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// sweepSandboxes ends sandboxes that are on their way and that nobody has shown
// to be worked on for a while: whoever made them has gone.
func (svc *Service) sweepSandboxes(ctx context.Context) error {
	var list []sandbox.Sandbox
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		list, err = sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{
			States:        []sandbox.State{sandbox.Allocating, sandbox.Starting},
			ChangedBefore: tx.Now.Add(-svc.Timings.LostAfter), Limit: sweep.BatchSize, OldestFirst: true,
		})
		return err
	})
	errs := []error{err}
	for _, s := range list {
		errs = append(errs, svc.endLost(ctx, s.ID))
	}
	return errors.Join(errs...)
}

// endLost ends a sandbox on its way, unless it has gone on meanwhile.
func (svc *Service) endLost(ctx context.Context, id sandbox.ID) error {
	lost := false
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err != nil {
			return err
		}
		lost = (s.State == sandbox.Allocating || s.State == sandbox.Starting) && s.ChangedAt.Before(tx.Now.Add(-svc.Timings.LostAfter))
		if lost {
			_, err = svc.Lifecycle.TerminateTx(ctx, tx, id, reasonLost, 0)
		}
		return err
	})
	if err != nil || !lost {
		return err
	}
	svc.Log.WarnContext(ctx, "sandbox that never started is ended", slog.String("sandbox_id", string(id)))
	svc.Outbox.Notify(outbox.TopicSandboxDelete)
	return nil
}

// expireCharges ends what the ledger holds for creates that ended without a
// word, by the database's clock, which dated them.
func (svc *Service) expireCharges(ctx context.Context) error {
	_, now, err := svc.Fleet.View(ctx)
	if err != nil {
		return err
	}
	longest := svc.Lifecycle.MaxCreateDuration() + sandbox.MaxProbeTime + svc.CreateTimeout*(cubeapi.MaxBatch/placement.MaxBatchCalls)
	for _, id := range svc.Fleet.Ledger.Expire(now.Add(-longest)) {
		svc.Log.WarnContext(ctx, "charge expired", slog.String("sandbox_id", string(id)))
	}
	return nil
}
