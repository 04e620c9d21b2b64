package network

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/dnsproxy"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// ResolverIP is the address of the resolver that a host runs for a sandbox. It is the same on all hosts, so
// it stays valid in a restored memory snapshot.
const ResolverIP = "169.254.53.53"

// resolverPort is the port that the rules redirect queries to. It is not 53, which a name server on the
// host may use. Nor is it ephemeral: the rules outlive the cubelet and must not redirect to an unrelated
// process.
const resolverPort = 20053

// timing controls the expiry and refresh of resolved addresses.
type timing struct {
	grace   time.Duration // how long an address stays allowed beyond its TTL; half is guaranteed
	refresh time.Duration // minimum interval between lookups of a denied name
	linger  time.Duration // how long an address stays denied beyond its TTL, since answers rotate
	first   time.Duration // how long Permit waits for the first lookups of denied names
}

var defaultTiming = timing{grace: time.Minute, refresh: 30 * time.Second, linger: 10 * time.Minute, first: 2 * time.Second}

// forwardedTypes are the query types that are sent upstream. All others get an empty answer, including
// AAAA, since sandboxes have no IPv6.
var forwardedTypes = []uint16{dns.TypeA, dns.TypeCNAME, dns.TypeMX, dns.TypeTXT, dns.TypeSRV, dns.TypeNS, dns.TypeSOA, dns.TypeCAA}

// resolver answers one sandbox's DNS queries according to its policy, and keeps its address sets in sync
// with the answers.
type resolver struct {
	pool       *Pool
	network    Network
	sets       addressSets
	answered   answeredNames
	logLimiter rate.Sometimes // a sandbox must not fill the log

	// Each stops a goroutine and waits for it. Only the network's owner calls them.
	stopServing, stopRefreshing func()

	mu       sync.Mutex // held while the sets are written
	policy   Policy
	resolved resolved
}

// background runs do until stop is called, which waits for it.
func background(do func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() { do(ctx) })
	return func() { cancel(); done.Wait() }
}

func (p *Pool) resolverOf(n Network) *resolver {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.resolvers[n.Slot]
}

// startResolver starts a resolver for n unless it has one, and loads the addresses saved before a restart
// or a pause. Call it before installing the rules that use its sets.
func (p *Pool) startResolver(ctx context.Context, n Network, policy Policy) error {
	if p.resolverOf(n) != nil {
		return nil
	}
	r := &resolver{
		pool: p, network: n, sets: p.addressSets(n.Slot), policy: policy,
		logLimiter: rate.Sometimes{Interval: time.Minute}, stopServing: func() {}, stopRefreshing: func() {},
		resolved: readResolved(policy.DNS.StateFile).validUnder(policy, time.Now()),
	}
	if err := r.sets.create(r.resolved); err != nil {
		return err
	}
	if err := r.listen(ctx); err != nil && !errors.Is(err, unix.ENODEV) { // after a reboot the journal has sandboxes without a veth
		return errors.Join(fmt.Errorf("resolver of %s: %w", n.IP, err), r.sets.remove())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resolvers[n.Slot] = r
	return nil
}

func (r *resolver) listen(ctx context.Context) error {
	config := r.pool.listenConfig(r.network)
	address := netip.AddrPortFrom(r.pool.Gateway(), resolverPort).String()
	udp, err := config.ListenPacket(ctx, "udp4", address)
	if err != nil {
		return err
	}
	tcp, err := config.Listen(ctx, "tcp4", address)
	if err != nil {
		return errors.Join(err, udp.Close())
	}
	r.stopServing = background(func(ctx context.Context) { dnsproxy.Serve(ctx, udp, tcp, r.answer) })
	return nil
}

// dropResolver stops n's resolver, if any. No rule may still use its sets. The state file remains for the
// sandbox's next generation.
func (p *Pool) dropResolver(n Network) error {
	r := p.resolverOf(n)
	if r == nil {
		return nil
	}
	// Remove the sets first, so that a failure leaves the resolver intact.
	if err := r.sets.remove(); err != nil && !p.watch.lostAfterWait() {
		return err
	}
	r.stopServing()
	r.stopRefreshing()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.resolvers, n.Slot)
	return nil
}

// Stop stops all resolvers and leaves the rules in place. Running sandboxes keep their policies, but have
// no DNS until the next process calls Permit. Only Close may follow.
func (p *Pool) Stop() {
	p.watch.close()
	p.packets.close()
	p.mu.Lock()
	all := slices.Collect(maps.Values(p.resolvers))
	p.mu.Unlock()
	for _, r := range all {
		r.stopServing()
		r.stopRefreshing()
	}
}

// applyNames updates the resolvers once the rules of policies are installed. Each returned channel is
// closed after a resolver's first round of lookups.
func (p *Pool) applyNames(policies map[Network]Policy) (rounds []<-chan struct{}, err error) {
	for n, policy := range policies {
		r := p.resolverOf(n)
		switch {
		case r == nil || policy.DeniesAll():
		case !policy.UsesResolver():
			if err := p.dropResolver(n); err != nil {
				return nil, err
			}
		default:
			round, err := r.apply(policy)
			if err != nil {
				return nil, err
			}
			rounds = append(rounds, round)
		}
	}
	return rounds, nil
}

func (p *Pool) awaitLookups(ctx context.Context, rounds []<-chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, p.timing.first)
	defer cancel()
	for _, round := range rounds {
		select {
		case <-round:
		case <-ctx.Done(): // a slow name server must not delay a create; the lookups continue
		}
	}
}

// apply changes the policy. The channel is closed when each of its denied names
// was looked up once.
func (r *resolver) apply(policy Policy) (<-chan struct{}, error) {
	r.stopRefreshing()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.policy = policy
	round := make(chan struct{})
	r.stopRefreshing = background(func(ctx context.Context) { r.refreshDenied(ctx, policy, sync.OnceFunc(func() { close(round) })) })
	return round, r.commitLocked(r.resolved)
}

// commitLocked writes the records of next that are valid under the policy to the kernel and the state file.
func (r *resolver) commitLocked(next resolved) error {
	next = next.validUnder(r.policy, time.Now())
	if slices.Equal(next.Allowed, r.resolved.Allowed) && slices.Equal(next.blocked(), r.resolved.blocked()) && slices.Equal(next.Ports, r.resolved.Ports) {
		return nil
	}
	if err := r.sets.change(r.resolved, next); err != nil {
		return err
	}
	r.resolved = next
	if path := r.policy.DNS.StateFile; path != "" {
		r.logError(context.Background(), next.write(path)) // not fatal: the file matters only after a restart
	}
	return nil
}

func (r *resolver) logError(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		r.logLimiter.Do(func() {
			r.pool.Log.WarnContext(ctx, "the sandbox's DNS resolver reported an error", slog.String("sandbox_ip", r.network.IP), slog.String("error", err.Error()))
		})
	}
}

// answer is the dnsproxy.Handler. It allows an address before returning it to the sandbox.
func (r *resolver) answer(ctx context.Context, queryName string, qtype uint16) dnsproxy.Answer {
	// Not REFUSED, after which some clients wait for a better answer or abandon their search list.
	blocked := dnsproxy.Answer{Rcode: dns.RcodeNameError, Blocked: "the sandbox's network policy does not allow this name"}
	r.mu.Lock()
	policy := r.policy
	r.mu.Unlock()
	name, ok := netpolicy.ParseDomain(queryName) // also rejects escapes: a dot inside a label must not match a wildcard
	if !ok || name.Wildcard() {
		return blocked
	}
	if !policy.Resolves(name) {
		r.observeBlocked(name, false)
		return blocked
	}
	if !slices.Contains(forwardedTypes, qtype) {
		return dnsproxy.Answer{}
	}
	upstream := resolvedUpstream(policy, name)
	if policy.Freezes(name) || upstream && !needsAddress(policy, name) {
		return r.placeholder(name, qtype)
	}
	servers := r.pool.NameServers(policy)
	a, err := dnsproxy.Lookup(ctx, servers, string(name), qtype)
	ips := a.KeepAddresses(func(ip netip.Addr) bool { return r.pool.eligible(policy, name, ip) })
	switch {
	case upstream && len(ips) == 0:
		return r.placeholder(name, qtype)
	case err != nil:
		r.observeOutage(ctx, name, servers)
	case policy.ListsName(name) || len(policy.PortsOf(name)) > 0:
		err = r.allow(name, ips, a.TTL)
	case slices.ContainsFunc(a.Aliases(), func(alias string) bool { return policy.Denies(netpolicy.Domain(alias)) }):
		r.observeBlocked(name, false)
		return blocked
	}
	if err != nil {
		r.logError(ctx, err)
		return dnsproxy.Answer{Rcode: dns.RcodeServerFailure}
	}
	if r.answered.add(name, ips); a.Blocked != "" && len(ips) == 0 {
		r.observeBlocked(name, true)
	}
	return a
}

// allow adds ips to the sets of allowed addresses and ports, unless name was removed from the policy during the lookup.
func (r *resolver) allow(name netpolicy.Domain, ips []netip.Addr, ttl time.Duration) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, grace := time.Now(), r.pool.timing.grace
	next, renewed := r.resolved, false
	add := func(list *[]record, port uint16) {
		if !validUntil(*list, name, port, ips, now.Add(ttl+grace/2)) {
			current := without(*list, func(r record) bool { return !r.Until.After(now) })
			*list, renewed = renew(current, name, port, ips, now.Add(ttl+grace), maxAllowed), true
		}
	}
	if r.policy.ListsName(name) {
		add(&next.Allowed, 0)
	}
	for _, port := range r.policy.PortsOf(name) {
		add(&next.Ports, port)
	}
	// The other ports of a denied name stay closed. As in deny, only a newer response unblocks an address.
	if linger := r.pool.timing.linger; r.policy.Denies(name) && !validUntil(next.Restricted, name, 0, ips, now.Add(ttl+linger/2)) {
		current := without(next.Restricted, func(r record) bool { return r.Name == name && r.Until.Before(now) })
		next.Restricted, renewed = renew(current, name, 0, ips, now.Add(ttl+linger), maxAllowed), true
	}
	if !renewed {
		return nil
	}
	return r.commitLocked(next)
}

// eligible reports whether a name may resolve to ip. A domain's owner controls its addresses, so they must
// be public or explicitly allowed. The rules enforce this independently.
func (p *Pool) eligible(policy Policy, name netpolicy.Domain, ip netip.Addr) bool {
	if !policy.NameReaches(name, ip) || p.subnet.Contains(ip) {
		return false
	}
	routes, err := netlink.RouteGet(ip.AsSlice())
	if errors.Is(err, unix.ENETUNREACH) { // not the host's address, and an upstream proxy may have a route
		return true
	}
	return err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_UNICAST
}

// NameServers returns the name servers to query for a sandbox. The host's queries bypass the rules, so servers
// from the create request are validated here.
func (p *Pool) NameServers(policy Policy) []netip.Addr {
	servers := slices.Clone(policy.DNS.HostServers)
	if len(policy.DNS.Servers) > 0 {
		servers = slices.DeleteFunc(slices.Clone(policy.DNS.Servers), func(ip netip.Addr) bool { return !p.eligible(policy, "", ip) })
	}
	if !policy.AllowsByDefault() && !policy.AllowsNames() { // denying a name must not give access to another name server
		servers = slices.DeleteFunc(servers, func(ip netip.Addr) bool { return !policy.Reaches(ip) })
	}
	return servers
}
