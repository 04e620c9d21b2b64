package create

import (
	"cmp"
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
)

// takeQuota counts a batch against its tenant's quota. In best-effort mode it fails the members that
// do not fit, and the batch only if none does.
func (b *batch) takeQuota(ctx context.Context, tx *store.Tx) error {
	account, err := quota.Open(ctx, tx, b.members[0].owner)
	if err != nil {
		return err
	}
	if b.allOrNothing {
		sizes := make([]host.Resources, len(b.members))
		for i, p := range b.members {
			sizes[i] = p.row.Resources
		}
		return account.Take(quota.ForCreate(sizes...))
	}
	var rejection error
	admitted := false
	for _, p := range b.members {
		// A member that an earlier try of this transaction rejected stays rejected, since it is not
		// placed again if a host becomes unschedulable.
		if p.err == nil {
			p.err = account.Take(quota.ForCreate(p.row.Resources))
			admitted = admitted || p.err == nil
		}
		if errors.Is(p.err, fault.QuotaExceeded) {
			// A rejected member has no row, whatever an earlier try has stored.
			rejection = cmp.Or(rejection, p.err)
			p.row.Version = 0
		}
	}
	if admitted {
		return nil
	}
	return rejection
}
