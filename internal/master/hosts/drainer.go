package hosts

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Drainer terminates the sandboxes that remain on a host when its forced drain is
// due.
type Drainer struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Outbox    *outbox.Dispatcher
	Deletion  deletion.Guard
	Lifecycle interface {
		TerminateTx(
			ctx context.Context, tx *store.Tx, id sandbox.ID, cause sandbox.Cause, reason string, after time.Duration,
		) (sandbox.Sandbox, error)
	}
}

func (dr *Drainer) SweepSteps() []sweep.Step {
	return []sweep.Step{{Lock: "paddock_master_drains", Run: dr.sweepDrains}}
}

// sweepDrains terminates the sandboxes left on hosts whose drain is due. The outbox calls the
// hosts, so an unresponsive one blocks nothing here.
func (dr *Drainer) sweepDrains(ctx context.Context) error {
	var left []sandbox.Sandbox
	err := dr.DB.View(ctx, func(tx *store.Tx) error {
		left = nil
		hosts, err := sandboxdb.ListHostsWithSettings(ctx, tx)
		if err != nil {
			return err
		}
		for _, f := range hosts {
			if !f.Settings.Drain.Due(tx.Now) || len(left) >= sweep.BatchSize {
				continue
			}
			if verdict, err := dr.Deletion.Check(ctx, tx, f.ID); err != nil {
				return err
			} else if !verdict.Allowed() {
				continue
			}
			some, err := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{
				HostID: f.ID, States: []sandbox.State{
					sandbox.Allocating, sandbox.Starting, sandbox.Running, sandbox.Pausing,
					sandbox.Paused, sandbox.Resuming, sandbox.RollingBack,
				}, Limit: sweep.BatchSize, OldestFirst: true,
			})
			if err != nil {
				return err
			}
			left = append(left, some...)
		}
		return nil
	})
	errs := []error{err}
	for _, s := range left {
		errs = append(errs, dr.terminate(ctx, s.ID, s.HostID))
	}
	return errors.Join(errs...)
}

// terminate terminates one sandbox of a forced drain, unless the drain was canceled or the sandbox has moved.
func (dr *Drainer) terminate(ctx context.Context, id sandbox.ID, at host.ID) error {
	ended := false
	err := dr.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		ended = false
		f, err := sandboxdb.GetHost(ctx, tx, at)
		if errors.Is(err, fault.HostUnknown) || err == nil && !f.Settings.Drain.Due(tx.Now) {
			return nil
		}
		if err != nil {
			return err
		}
		verdict, err := dr.Deletion.Check(ctx, tx, at)
		if err != nil || !verdict.Allowed() {
			return err
		}
		if !verdict.Trusts(f.Settings.Drain.RequestedAt) {
			dr.Log.WarnContext(ctx,
				"a forced drain from before the database's recovery deletes nothing; repeat it if it is still wanted",
				slog.String("host_id", string(at)))
			f.Settings.Drain.Force = false
			return sandboxdb.PutHostSettings(ctx, tx, f)
		}
		s, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err != nil {
			return err
		}
		if ended = s.HostID == at && s.State != sandbox.Terminating && s.State != sandbox.Terminated; ended {
			_, err = dr.Lifecycle.TerminateTx(ctx, tx, id, sandbox.CauseDrain, sandbox.ReasonDrained, 0)
		}
		return err
	})
	if err != nil || !ended {
		return err
	}
	dr.Log.InfoContext(ctx, "terminated a sandbox on a drained host",
		slog.String("sandbox_id", string(id)), slog.String("host_id", string(at)))
	dr.Outbox.Notify(outbox.TopicSandboxDelete)
	return nil
}
