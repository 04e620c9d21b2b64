package lifecycle

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// ReconcileSandbox corrects one row by what its host shows, nil for nothing.
func (svc *Service) ReconcileSandbox(ctx context.Context, row sandbox.Sandbox, shown *hostpb.Sandbox, now time.Time) error {
	var reason string
	switch {
	case row.State == sandbox.Terminating && now.Sub(row.ChangedAt) > svc.MaxCreateDuration():
		// The message that would have seen to it may have been given up.
		if shown != nil {
			if err := svc.RemoveFromHost(ctx, row.ID, row.HostID, row.Reason); err != nil {
				return err
			}
		}
		return svc.gone(ctx, row.ID)
	case !slices.Contains(holdsStill, row.State):
		return nil // somebody is at work on it
	case shown == nil:
		reason = reasonMissing
	case shown.GetState() == hostpb.SandboxState_SANDBOX_STATE_EXITED:
		reason = shown.GetReason()
	case shown.GetGeneration() > int64(row.Life.Generation):
		return nil // somebody is at work on it: the row was read before the host
	case row.State == sandbox.Running && shown.GetState() == hostpb.SandboxState_SANDBOX_STATE_PAUSED,
		row.State == sandbox.Paused && shown.GetState() == hostpb.SandboxState_SANDBOX_STATE_RUNNING:
		return svc.straighten(ctx, row, shown)
	case shown.GetNetworkRevision() != 0 && shown.GetNetworkRevision() < row.Life.Revision:
		return svc.followsNot(ctx, row)
	default:
		return nil
	}
	svc.Log.WarnContext(ctx, "sandbox ended by itself", slog.String("sandbox_id", string(row.ID)), slog.String("host_id", string(row.HostID)), slog.String("reason", reason))
	_, err := svc.end(ctx, row.ID, reason, 0)
	return err
}

// straighten has a row follow its host, which has the sandbox otherwise in the
// same life: nobody loses what runs there, or what is kept there.
func (svc *Service) straighten(ctx context.Context, row sandbox.Sandbox, shown *hostpb.Sandbox) error {
	on := sandbox.OnPauseAsked
	if row.State == sandbox.Paused {
		on = sandbox.OnWakeAsked
	}
	svc.Log.WarnContext(ctx, "a host has a sandbox otherwise than its row", slog.String("sandbox_id", string(row.ID)), slog.String("state", string(row.State)), slog.String("there", shown.GetState().String()))
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, row.ID)
		if err != nil || s.State != row.State || s.Life.Generation != row.Life.Generation {
			return err
		}
		_, err = svc.intend(ctx, tx, s, on, 0)
		return err
	})
	svc.Outbox.Notify(outbox.TopicTransition)
	return err
}
