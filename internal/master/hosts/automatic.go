package hosts

import (
	"context"
	"errors"
	"strconv"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// DrainProgress is what other components need to know of a drain.
type DrainProgress struct {
	Empty   bool // The host could be removed without force.
	Blocked bool // Something on it cannot move now.
}

// DrainProgress reads the progress of a host's drain.
func (svc *Service) DrainProgress(ctx context.Context, tx *store.Tx, f host.Record) (DrainProgress, error) {
	view, err := svc.drainView(ctx, tx, f)
	if err != nil {
		return DrainProgress{}, err
	}
	if view.State != string(host.Drained) {
		return DrainProgress{Blocked: view.Stranded > 0 || view.Move != nil && len(view.Move.Blocked) > 0}, nil
	}
	err = svc.checkRemovable(ctx, tx, f, false)
	return DrainProgress{Empty: err == nil}, ignore.Error(err, fault.StateConflict)
}

// StartDrain starts a drain, unless the host's settings have changed since seen was read. Without move, it
// only keeps new work away until it is started again.
func (svc *Service) StartDrain(ctx context.Context, seen host.Record, cause host.DrainCause, move bool) error {
	defer svc.StartMoves()
	return svc.updateUnchanged(ctx, seen, func(tx *store.Tx, f *host.Record) error {
		if cause == host.DrainIdle {
			if busy, err := sandboxdb.BusyHosts(ctx, tx); err != nil {
				return err
			} else if busy[f.ID] {
				return errChanged
			}
		}
		items, err := contents(ctx, tx, f.ID)
		if err != nil {
			return err
		}
		d := host.Drain{
			RequestedAt: tx.Now, Move: move, Cause: cause,
			WasCordoned: f.Settings.Drain.WasCordoned || f.Cordoned && !f.Settings.Drain.Requested(),
		}
		f.Cordoned = true
		f.Settings.Drain = d
		f.Settings.Moves = host.MoveReport{Total: len(items)}
		return audit.Record(ctx, tx, audit.ActionHostDrain, string(f.ID), "move", strconv.FormatBool(move), "cause", string(cause))
	})
}

// CancelDrain undoes StartDrain, unless the host's settings have changed since seen was read.
func (svc *Service) CancelDrain(ctx context.Context, seen host.Record) error {
	return svc.updateUnchanged(ctx, seen, func(tx *store.Tx, f *host.Record) error {
		f.Cordoned = f.Settings.Drain.WasCordoned
		f.Settings.Drain = host.Drain{}
		f.Settings.Moves = host.MoveReport{}
		if f.Cordoned {
			return audit.Record(ctx, tx, audit.ActionHostCordon, string(f.ID))
		}
		return audit.Record(ctx, tx, audit.ActionHostUncordon, string(f.ID))
	})
}

var errChanged = errors.New("the host has changed")

func (svc *Service) updateUnchanged(ctx context.Context, seen host.Record, change func(*store.Tx, *host.Record) error) error {
	defer svc.Fleet.Invalidate()
	return ignore.Error(svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		f, err := sandboxdb.GetHost(ctx, tx, seen.ID)
		if err != nil {
			return err
		}
		if f.Settings.Version != seen.Settings.Version {
			return errChanged
		}
		if err := change(tx, &f); err != nil {
			return err
		}
		return sandboxdb.PutHostSettings(ctx, tx, f)
	}), errChanged)
}

// Retire deregisters an empty host whose machine is gone. Clouds reuse names, so another machine may join
// with its ID, unless an operator has revoked that. The key with which it joined is no longer accepted.
func (svc *Service) Retire(ctx context.Context, id host.ID) error {
	_, _, err := svc.removeHost(ctx, id, false, func(ctx context.Context, tx *store.Tx, id host.ID) error {
		switch i, err := sandboxdb.LockIdentity(ctx, tx, id); {
		case err != nil:
			return err
		case i.Revoked || i.JoinedKey == "":
			return svc.revokeRemoved(ctx, tx, id)
		}
		return sandboxdb.DeleteIdentity(ctx, tx, id)
	})
	return err
}
