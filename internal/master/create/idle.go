package create

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// checkIdlePause checks a plan's own or inherited idle pause.
func (p *plan) checkIdlePause(ctx context.Context, tx *store.Tx) error {
	if err := spec.CheckIdlePause(p.req); err != nil || p.req.IdlePauseMS <= 0 {
		return err
	}
	// A master of an earlier release would not wake the sandbox.
	if ok, err := installdb.Finalized(ctx, tx, installdb.Format4); !ok {
		return cmp.Or(err, fault.New(fault.UpgradeNotFinalized, "create a sandbox with an idle pause"))
	}
	return nil
}
