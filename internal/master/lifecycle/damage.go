package lifecycle

import (
	"cmp"
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// repair restores the sandbox's saved state and read-only volumes on its host. If it cannot, the obstacle remains.
func (r *resumer) repair(ctx context.Context) error {
	r.Verified = true
	r.Intact = r.svc.Integrity.RepairLocal(ctx, r.row.Object(), r.row.HostID, fault.MemoryImageDamaged) == nil
	if r.Intact {
		r.meet(sandbox.NoObstacle, nil)
	}
	return r.read(ctx)
}

// discard takes a sandbox from the host on which its state is damaged, so that the resume uses its durable copy
// instead. The host may still have intact files, so it first makes sure that the whole copy can be read.
func (r *resumer) discard(ctx context.Context) error {
	r.Discarded = true
	r.Known = false
	c, err := store.Read(ctx, r.svc.DB, func(tx *store.Tx) (sandbox.Copy, error) { return durabledb.Get(ctx, tx, r.id) })
	if err != nil || c.Manifest == "" || c.Damage != "" || !c.Current && !r.call.AllowOutdated {
		return err
	}
	if err := r.svc.Copies.Read(ctx, c); err != nil {
		return errors.Join(r.failure, err)
	}
	err = r.svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, r.id)
		if err != nil || !sameSituation(s, r.row) {
			return err
		}
		if !c.Current { // The later writes must not be given up for a resume that is then refused.
			if err := r.admit(ctx, tx, s); err != nil {
				return err
			}
		}
		_, err = r.svc.Holders.ReleaseSandbox(ctx, tx, s)
		return err
	})
	r.Moves = 0
	r.meet(sandbox.NoObstacle, nil)
	return cmp.Or(err, r.read(ctx))
}
