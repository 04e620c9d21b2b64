package recovery

import (
	"cmp"
	"context"
	"errors"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// refusal is why a copy cannot be adopted.
type refusal string

func (r refusal) Error() string { return string(r) }

func reasonOf(err error) (string, bool) {
	r, ok := errors.AsType[refusal](err)
	return string(r), ok
}

const errBypassed = refusal("it has continued from an earlier state since the restore; adopting this copy would undo that work")

var (
	errDeleted    = errors.New("the object was deleted")
	errSuperseded = errors.New("the object has a later copy")
)

// resolve decides what becomes of one unknown copy. It is called for the newest first.
func (rc *run) resolve(ctx context.Context, r copies.Record) error {
	if rc.adopted[r.Object.ID] == r.Copy.Name { // It was adopted together with its sandbox.
		return nil
	}
	err := rc.tryAdopt(ctx, r)
	reason, refused := reasonOf(err)
	status := durabledb.Retired
	switch {
	case errors.Is(err, errSuperseded):
		status = durabledb.Replaced
	case errors.Is(err, errDeleted):
		status = durabledb.Erased
	case !refused:
		return err
	case !rc.req.Discard:
		rc.block(ctx, client.RecoverKeep, r, reason)
		return nil
	default:
		rc.block(ctx, client.RecoverDiscard, r, reason)
	}
	return rc.update(ctx, func(tx *store.Tx) error {
		if refused {
			if err := durabledb.WaiveNewer(ctx, tx, r.Object.ID); err != nil {
				return err
			}
		}
		if claimed, err := durabledb.ClaimUnknown(ctx, tx, r.Manifest(status)); !claimed || !refused {
			return err
		}
		return audit.Record(audit.For(ctx, r.Object.Tenant), tx, audit.ActionStateErase,
			cmp.Or(r.Object.ID, r.Copy.Name), "copy", r.Copy.Name, "reason", "discarded")
	})
}

// block reports the newest copy of an object that cannot be adopted.
func (rc *run) block(ctx context.Context, action string, r copies.Record, reason string) {
	if id := cmp.Or(r.Object.ID, r.Copy.Name); !rc.blocked[id] {
		rc.blocked[id] = true
		rc.report(ctx, action, r, reason)
	}
}

func (rc *run) tryAdopt(ctx context.Context, r copies.Record) error {
	switch id := r.Object.ID; {
	case id == "":
		return refusal("it is damaged, or none of the encryption keys opens it")
	case rc.deleted(id):
		return errDeleted
	case rc.adopted[id] != "":
		return errSuperseded
	}
	if err := rc.DB.View(ctx, func(tx *store.Tx) error { return checkNewer(ctx, tx, r) }); err != nil {
		return err
	}
	if err := rc.Copies.Transfer.Verify(ctx, r.Object.Tenant, r.Copy.Name, false); errors.Is(err, fault.DurableCopyDamaged) ||
		errors.Is(err, fault.DurableCopyMissing) {
		return refusal(err.Error())
	} else if err != nil {
		return err
	}
	if !rc.req.DryRun { // The copy has opened, so an empty database may record this master's key.
		if _, err := rc.Keys.Use(ctx); err != nil {
			return err
		}
	}
	var a adoption
	err := rc.update(ctx, func(tx *store.Tx) error {
		a = adoption{run: rc, tx: tx}
		return a.adopt(ctx, r)
	})
	if err != nil {
		return err
	}
	for _, done := range a.done {
		rc.adopted[done.Object.ID] = done.Copy.Name
		rc.report(ctx, client.RecoverAdopt, done.Record, done.note)
	}
	return nil
}

func checkNewer(ctx context.Context, tx *store.Tx, r copies.Record) error {
	if m, err := durabledb.GetManifest(ctx, tx, r.Copy.Name); err != nil || m.Status == durabledb.Erased || m.Status == durabledb.Retired {
		return cmp.Or(err, errDeleted)
	} else if m.Lock == durabledb.Abandoned {
		return errBypassed
	}
	c, err := durabledb.Get(ctx, tx, r.Object.ID)
	if err != nil {
		return err
	}
	if newer, err := r.NewerThan(ctx, tx, c); !newer || err != nil {
		return cmp.Or(err, errSuperseded)
	}
	return nil
}
