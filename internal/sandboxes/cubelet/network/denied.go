package network

import (
	"context"
	"net/netip"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/dnsproxy"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

const maxDeniedLookups = 8 // concurrent lookups per sandbox

// deniedName is a denied domain, which is resolved again whenever its TTL expires.
type deniedName struct {
	name  netpolicy.Domain
	due   time.Time
	ips   []netip.Addr
	fresh bool // ips were resolved in this round
}

// refreshDenied keeps the addresses of the policy's denied names blocked until ctx ends, and calls done
// after each round. It resolves them on its own schedule, because a sandbox's queries for them never leave
// the host and the sandbox may already know the addresses. Wildcards cannot be resolved.
func (r *resolver) refreshDenied(ctx context.Context, policy Policy, done func()) {
	defer done()
	var names []*deniedName
	for _, name := range policy.DenyNames {
		if (policy.AllowsByDefault() || len(policy.Allow) > 0) && !name.Wildcard() && policy.Denies(name) {
			names = append(names, &deniedName{name: name})
		}
	}
	for len(names) > 0 {
		var lookups errgroup.Group
		lookups.SetLimit(maxDeniedLookups)
		for _, d := range names {
			if time.Now().Before(d.due) {
				continue
			}
			lookups.Go(func() error {
				a, err := dnsproxy.Lookup(ctx, r.pool.NameServers(policy), string(d.name), dns.TypeA)
				d.ips, d.due, d.fresh = a.KeepAddresses(netip.Addr.Is4), time.Now().Add(a.TTL), err == nil
				return err
			})
		}
		r.logError(ctx, lookups.Wait())
		r.logError(ctx, r.deny(names))
		done()
		if backoff.Sleep(ctx, r.pool.timing.refresh) != nil {
			return
		}
	}
}

// deny blocks the addresses resolved in a round. Only a newer response for the same name unblocks an
// address; a failed lookup never does.
func (r *resolver) deny(names []*deniedName) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	next, now, linger := r.resolved, time.Now(), r.pool.timing.linger
	for _, d := range names {
		if !d.fresh {
			continue
		}
		next.Denied = without(next.Denied, func(x record) bool { return x.Name == d.name && x.Until.Before(now) })
		if !validUntil(next.Denied, d.name, 0, d.ips, d.due.Add(linger/2)) {
			next.Denied = renew(next.Denied, d.name, 0, d.ips, d.due.Add(linger), maxDenied)
		}
	}
	if err := r.commitLocked(next); err != nil {
		return err
	}
	for _, d := range names {
		d.fresh = false
	}
	return nil
}
