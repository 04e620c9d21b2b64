package network_test

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
)

func TestProxiedTrafficFailsClosed(t *testing.T) {
	withFixture(t, "f0f1", func(r *fixture) {
		serve(t, r.world, "443")
		policy := network.Policy{Internet: true, DenyNames: names{"b.test"}, CheckNames: true}
		n, second := r.sandbox("it", policy), r.sandbox("second", policy)
		refused := func(n network.Network, to, when string) {
			t.Helper()
			err := inside(namespaceOf(t, n), func() error { _, err := net.Dial("tcp4", to); return err })
			if !errors.Is(err, syscall.ECONNREFUSED) {
				t.Fatalf("%s: %v", when, err)
			}
		}
		refused(n, public+":443", "without a listener")
		l, err := r.p.ListenForProxy(t.Context(), n)
		check(t, err)
		defer l.Close()
		r.dial(n, "tcp4", public+":443")
		accepted, err := l.Accept()
		check(t, err)
		check(t, accepted.Close())
		refused(second, public+":443", "another sandbox's listener")
		refused(n, l.Addr().String(), "the listener's own address")
		refused(n, uplink+":443", "the host")

		nft(t, "flush set inet paddock_f0f1 proxied")
		refused(n, public+":443", "without the redirect")
		check(t, r.p.Permit(t.Context(), nil))

		check(t, r.p.Destroy(n))
		r.p.Adopt(n)
		check(t, r.p.Create(n))
		check(t, r.p.Permit(t.Context(), map[network.Network]network.Policy{n: {Internet: true}}))
		if sourceSeenBy(t, n, public+":443") == "" {
			t.Error("the next sandbox with the address is still redirected")
		}
		check(t, r.p.Change(t.Context(), n, r.policy("next", policy)))
		refused(n, public+":443", "the listener of the address's previous sandbox")
	})
}

func TestEvents(t *testing.T) {
	withFixture(t, "f0f2", func(r *fixture) {
		var mu sync.Mutex
		var events []string
		r.p.Observe = func(e network.Event) {
			mu.Lock()
			defer mu.Unlock()
			events = append(events, fmt.Sprintf("%s %s %s %d %t %t", e.Sandbox, e.Protocol, e.Name, e.To.Port(), e.Blocked, e.Unreachable))
		}
		check(t, r.p.Open(t.Context()))
		nft(t, "flush ruleset") // the restore must bring back the logging too
		named, shut := r.sandbox("named", network.Policy{AllowNames: names{"a.test"}}), r.sandbox("shut", network.Policy{})
		r.resolves(named, "a.test", public)
		r.resolves(named, "b.test", "NXDOMAIN")
		for _, ip := range []string{public, other, uplink} {
			sourceSeenBy(t, named, ip+":7000")
		}
		for range 20 { // more than the kernel would reject with ICMP
			c := &dns.Conn{Conn: r.dial(shut, "udp4", network.ResolverIP+":53")}
			check(t, c.WriteMsg(question("A.test")))
			if _, err := c.ReadMsg(); !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.EHOSTUNREACH) {
				t.Fatalf("a query without a resolver: %v", err)
			}
		}
		r.p.FlushEvents()
		mu.Lock()
		defer mu.Unlock()
		if got, want := slices.Compact(events), []string{
			named.IP + " dns b.test 0 true false",
			named.IP + " tcp a.test 7000 false false",
			named.IP + " tcp  7000 true false",
			named.IP + " tcp  7000 true true",
			shut.IP + " dns a.test 0 true false",
		}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// The proxy judges an address before the host translates it, as kube-proxy does for a Service.
func TestProxyCannotFollowDNATToForbiddenAddresses(t *testing.T) {
	withFixture(t, "f0f3", func(*fixture) {
		for _, c := range []struct {
			dialed, translated string
			gid                uint32
			connects           bool
		}{
			{other, public + ":7000", network.ProxyGID, true},
			{other, lan + ":7000", network.ProxyGID, false},
			{other, uplink + ":7000", network.ProxyGID, false},
			{lanToo, lan + ":7000", network.ProxyGID, true},
			{lanToo, lan + ":8089", network.ProxyGID, false},
			{other, lan + ":7000", network.ProxyUID, true}, // another program of the same user
		} {
			nft(t, fmt.Sprintf("table ip services\nflush table ip services\ntable ip services { chain out { type nat hook output priority -100; tcp dport 443 dnat to %s; }; }", c.translated))
			cmd := exec.CommandContext(t.Context(), "bash", "-c", "cat </dev/tcp/"+c.dialed+"/443")
			cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: network.ProxyUID, Gid: c.gid}}
			if out, err := cmd.CombinedOutput(); (err == nil) != c.connects {
				t.Errorf("%+v: %v: %s", c, err, out)
			}
		}
	})
}
