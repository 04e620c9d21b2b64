package lifecycle

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// postponeEvicted returns rows without the evicted sandboxes that their timeout would delete while nobody can wake
// them. That is so while no host could take them, and during an outage of the object store. Their idle timers start
// again, as after the outage of a host, and an E2B deadline waits.
func (ex *Expirer) postponeEvicted(ctx context.Context, rows []sandbox.Sandbox) ([]sandbox.Sandbox, error) {
	var expiring, evicted []sandbox.Sandbox
	for _, s := range rows {
		if s.Evicted() && s.Lifecycle.OnTimeout != sandbox.Pause {
			evicted = append(evicted, s)
		} else {
			expiring = append(expiring, s)
		}
	}
	if len(evicted) == 0 {
		return rows, nil
	}
	var returns map[host.ID]time.Time
	found, err := store.Read(ctx, ex.DB, func(tx *store.Tx) (_ []scheduler.Home, err error) {
		if returns, err = sandboxdb.ReturnTimes(ctx, tx); err != nil {
			return nil, err
		}
		return ex.Homes.Of(ctx, tx, evicted...)
	})
	if err != nil {
		return nil, err
	}
	hasHome := func(h scheduler.Home) bool { return h.When == scheduler.Now }
	storeResponds := slices.ContainsFunc(found, hasHome) && ex.storeResponds(ctx)

	var restarts []func(*store.Tx) error
	var waitingDeadlines int
	for i, s := range evicted {
		switch {
		case storeResponds && hasHome(found[i]):
			expiring = append(expiring, s)
			// If all of its homes have been away, its timer starts with the first of their returns.
			first := slices.MinFunc(found[i].Hosts, func(a, b host.ID) int { return returns[a].Compare(returns[b]) })
			restarts = append(restarts, func(tx *store.Tx) error {
				_, err := sandboxdb.ApplyReturn(ctx, tx, first, s)
				return err
			})
		case s.Options.HasDeadline():
			waitingDeadlines++
		default:
			restarts = append(restarts, func(tx *store.Tx) error { return sandboxdb.ExtendExpiry(ctx, tx, s.ID, tx.Now) })
		}
	}
	if waitingDeadlines > maxExpired/2 {
		ex.crowded.note()
	}
	return expiring, copies.InBatches(ctx, ex.DB, restarts, func(tx *store.Tx, restart func(*store.Tx) error) error { return restart(tx) })
}

// storeResponds checks the store of saved state, unless a check has failed recently. Each check of a store that hangs
// delays the expiry of other sandboxes.
func (ex *Expirer) storeResponds(ctx context.Context) bool {
	if ex.storeDown.happened() {
		return false
	}
	if ex.Copies.CheckStore(ctx) != nil {
		ex.storeDown.note()
		return false
	}
	return true
}

// recently remembers an event for recentTime.
type recently struct{ at atomic.Pointer[time.Time] }

const recentTime = 15 * time.Second

func (r *recently) note() { r.at.Store(new(time.Now())) }

func (r *recently) happened() bool {
	at := r.at.Load()
	return at != nil && time.Since(*at) < recentTime
}
