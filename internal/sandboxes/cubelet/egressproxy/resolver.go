package egressproxy

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/dnsproxy"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

const (
	lookupsPerSecond, lookupBurst = 100, 300
	lookupAttempts                = 3 // a lost datagram must not fail a connection
	maxCachedNames                = 512
	maxDeniedLookups              = 8 // concurrent, per connection
)

// resolver looks up names for one sandbox, and caches the answers for their TTL.
type resolver struct {
	ctx     context.Context
	servers []netip.Addr
	limiter *rate.Limiter
	pending singleflight.Group

	mu    sync.Mutex
	cache map[netpolicy.Domain]answer
}

type answer struct {
	ips     []netip.Addr
	aliases []netpolicy.Domain
	expires time.Time
}

func newResolver(ctx context.Context, servers []netip.Addr) *resolver {
	return &resolver{ctx: ctx, servers: servers, limiter: rate.NewLimiter(lookupsPerSecond, lookupBurst), cache: map[netpolicy.Domain]answer{}}
}

func (r *resolver) lookup(name netpolicy.Domain) (answer, error) {
	r.mu.Lock()
	cached := r.cache[name]
	r.mu.Unlock()
	if time.Now().Before(cached.expires) {
		return cached, nil
	}
	a, err, _ := r.pending.Do(string(name), func() (any, error) { return r.query(name) })
	if errors.Is(err, errNoNameServer) {
		return answer{}, errNoNameServer
	} else if err != nil {
		return answer{}, errLookup
	}
	return a.(answer), nil
}

func (r *resolver) query(name netpolicy.Domain) (answer, error) {
	if err := r.limiter.Wait(r.ctx); err != nil {
		return answer{}, err
	}
	reply, err := dnsproxy.Lookup(r.ctx, r.servers, string(name), dns.TypeA)
	for attempt := 1; attempt < lookupAttempts && err != nil && r.limiter.Allow(); attempt++ {
		reply, err = dnsproxy.Lookup(r.ctx, r.servers, string(name), dns.TypeA)
	}
	if err != nil && !dnsproxy.Responds(r.ctx, r.servers) && r.ctx.Err() == nil {
		return answer{}, errNoNameServer
	} else if err != nil {
		return answer{}, err
	}
	a := answer{ips: reply.KeepAddresses(netip.Addr.Is4), expires: time.Now().Add(reply.TTL)}
	for _, alias := range reply.Aliases() {
		a.aliases = append(a.aliases, netpolicy.Domain(alias))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.cache) >= maxCachedNames {
		clear(r.cache)
	}
	r.cache[name] = a
	return a, nil
}

// checkDenied refuses ip if a denied domain resolves to it, or if that cannot be ruled out.
func (c *config) checkDenied(ctx context.Context, ip netip.Addr) error {
	if len(c.resolver.servers) == 0 { // No name resolves, so none has this address.
		return nil
	}
	lookups, ctx := errgroup.WithContext(ctx)
	lookups.SetLimit(maxDeniedLookups)
	names := slices.Clone(c.Policy.DenyNames)
	for _, e := range c.Policy.AllowPorts { // the sandbox can resolve these even below a denied wildcard
		names = append(names, e.Name)
	}
	for _, name := range names {
		if name.Wildcard() || !c.Policy.Denies(name) {
			continue
		}
		lookups.Go(func() error {
			if ctx.Err() != nil {
				return errLookup
			}
			a, err := c.resolver.lookup(name)
			if slices.Contains(a.ips, ip) {
				return errPolicy
			}
			return err
		})
	}
	return lookups.Wait()
}
