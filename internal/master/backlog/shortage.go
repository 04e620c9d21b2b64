package backlog

import (
	"context"
	"errors"
	"slices"
	"sort"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
)

const maxNamedHosts = 16 // the limit for one group

// Shortage is what the creates of all masters wait for, apart from quota.
type Shortage struct {
	Resources host.Resources   // the sum for the creates that a new host could take
	Hosts     map[host.ID]bool // the hosts that the other creates are tied to
}

// namedHosts returns the hosts or zones that r is tied to.
func (r Request) namedHosts() []host.ID {
	s := r.Sandboxes[0].Request
	if wide := r.Sandboxes[0].Elsewhere; wide != nil {
		s = *wide
	}
	named := append([]host.ID{s.Pin, s.Direct}, s.Scope[:min(len(s.Scope), maxNamedHosts)]...)
	return slices.DeleteFunc(named, func(id host.ID) bool { return id == "" })
}

// Shortage sums the groups whose first create has waited for at least minAge.
func (b *Backlog) Shortage(ctx context.Context, minAge time.Duration) (Shortage, error) {
	others, err := b.readOthers(ctx)
	if err != nil {
		return Shortage{}, err
	}
	groups := oldestGroups(slices.DeleteFunc(append(others.Groups, b.summarize().Groups...), func(g group) bool {
		return g.Code != fault.NoCapacity.Name && g.Code != fault.InsufficientCapacity.Name && g.Code != fault.NoHost.Name
	}))
	return store.Read(ctx, b.DB, func(tx *store.Tx) (Shortage, error) {
		s, counted := Shortage{Hosts: map[host.ID]bool{}}, map[string]quota.Demand{}
		for _, g := range groups {
			if tx.Now.Sub(g.Oldest) < minAge {
				break
			}
			n, err := withinQuota(ctx, tx, g, counted[g.Owner])
			if err != nil {
				return s, err
			}
			counted[g.Owner] = counted[g.Owner].Add(g.Quota, n)
			for _, id := range g.Hosts {
				s.Hosts[id] = s.Hosts[id] || n > 0
			}
			r := g.Resources
			if len(g.Hosts) == 0 && r.GPUs == 0 { // Nothing says that a new host would have cards.
				s.Resources = s.Resources.Add(host.Resources{
					MilliCPU: n * r.MilliCPU, MemBytes: n * r.MemBytes, DiskBytes: n * r.DiskBytes, Slots: n * r.Slots,
				})
			}
		}
		return s, nil
	})
}

// withinQuota returns how many creates of g their tenant's quota would admit. The dispatcher has not checked that for
// creates that lack capacity.
func withinQuota(ctx context.Context, tx *store.Tx, g group, counted quota.Demand) (_ int64, failure error) {
	if g.Quota == (quota.Demand{}) {
		return int64(g.Count), nil
	}
	n := sort.Search(g.Count, func(i int) bool {
		_, err := quota.Check(ctx, tx, g.Owner, counted.Add(g.Quota, int64(i)), g.Quota)
		if err != nil && !errors.Is(err, fault.QuotaExceeded) && !errors.Is(err, fault.TenantNotFound) {
			failure = err
		}
		return err != nil
	})
	return int64(n), failure
}
