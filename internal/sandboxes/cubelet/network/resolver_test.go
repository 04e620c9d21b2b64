package network_test

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netns"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/test/testkit"
)

const stub = "127.0.0.53" // the host's name server

// fixture is a topology whose host namespace is that of the whole process, with a name server on loopback.
type fixture struct {
	topology
	*networktest.NameServer
	t   *testing.T
	tag string
	dir string
	p   *network.Pool
}

type names = []netpolicy.Domain

func withFixture(t *testing.T, tag string, test func(*fixture)) {
	if networktest.Isolated(t) {
		test(newFixture(t, tag))
	}
}

func newFixture(t *testing.T, tag string) *fixture {
	host, err := netns.Get()
	check(t, err)
	r := &fixture{t: t, tag: tag, dir: t.TempDir(), NameServer: networktest.NewNameServer(t, stub)}
	r.topology = newTopologyOn(t, func() (netns.NsHandle, error) { return host, netns.Set(host) })
	r.Set("a.test", "@ 600 A "+public)
	r.Set("b.test", "@ 600 A "+other)
	r.start()
	t.Cleanup(func() { r.p.Stop(); check(t, r.p.Sweep(nil)) })
	return r
}

func (r *fixture) start() {
	r.p = network.New(r.tag, netip.MustParsePrefix("10.228.20.0/24"), control)
	r.p.Log = slog.Default()
	r.p.SetTiming(time.Minute)
	check(r.t, r.p.Open(r.t.Context()))
}

func (r *fixture) policy(id string, policy network.Policy) network.Policy {
	policy.DNS.HostServers = []netip.Addr{netip.MustParseAddr("127.0.0.54"), netip.MustParseAddr(stub)} // the first is down
	policy.DNS.StateFile = filepath.Join(r.dir, id)
	return policy
}

func (r *fixture) sandbox(id string, policy network.Policy) network.Network {
	r.t.Helper()
	return createNetwork(r.t, r.p, id, r.policy(id, policy))
}

func (r *fixture) dial(n network.Network, transport, addr string) (c net.Conn) {
	r.t.Helper()
	ns, err := netns.GetFromPath(n.Path())
	check(r.t, err)
	defer ns.Close()
	check(r.t, inside(ns, func() (err error) { c, err = net.DialTimeout(transport, addr, time.Minute); return err }))
	check(r.t, c.SetDeadline(time.Now().Add(time.Minute)))
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

func question(name string) *dns.Msg { return new(dns.Msg).SetQuestion(name+".", dns.TypeA) }

func (r *fixture) exchange(n network.Network, transport, server string, query *dns.Msg) *dns.Msg {
	r.t.Helper()
	c := &dns.Conn{Conn: r.dial(n, transport, server+":53")}
	defer c.Close()
	check(r.t, c.WriteMsg(query))
	reply, err := c.ReadMsg()
	check(r.t, err)
	return reply
}

// summary is the data of a reply's records, or its rcode when it has none.
func summary(reply *dns.Msg) string {
	if len(reply.Answer) == 0 {
		return dns.RcodeToString[reply.Rcode]
	}
	var fields []string
	for _, record := range reply.Answer {
		fields = append(fields, dns.Field(record, 1))
	}
	return strings.Join(fields, " ")
}

func (r *fixture) resolves(n network.Network, name, want string) {
	r.t.Helper()
	for _, transport := range []string{"udp", "tcp"} {
		if got := summary(r.exchange(n, transport, network.ResolverIP, question(name))); got != want {
			r.t.Errorf("%s over %s: %s, want %s", name, transport, got, want)
		}
	}
}

// reaches checks that n can reach exactly the given addresses of the topology.
func (r *fixture) reaches(n network.Network, open ...string) {
	r.t.Helper()
	for _, ip := range []string{public, other, lan, lanToo, metadata, uplink, r.p.Gateway().String()} {
		if got := sourceSeenBy(r.t, n, ip+":7000") != ""; got != slices.Contains(open, ip) {
			r.t.Errorf("%s is reached: %t", ip, got)
		}
	}
}

func (r *fixture) worldServer(ip string) (s *networktest.NameServer) {
	check(r.t, inside(r.world, func() error { s = networktest.NewNameServer(r.t, ip); return nil }))
	return s
}

func TestAllowedNamesOpenTheirAddresses(t *testing.T) {
	withFixture(t, "f0d1", func(r *fixture) {
		empty := rules(t)
		policy := network.Policy{AllowNames: names{"a.test", "*.wild.test"}}
		n, neighbor := r.sandbox("it", policy), r.sandbox("neighbour", policy)
		r.reaches(n)
		r.Set("a.test", "@ 999999 A "+public, "unrelated.test. 600 A "+other)
		r.resolves(n, "A.Test", public)
		r.reaches(n, public)
		r.reaches(neighbor)

		r.Set("x.y.wild.test", "edge.cdn. 900 A "+other, "@ 900 CNAME Mid.cdn.", "mid.cdn. 300 CNAME edge.cdn.")
		r.resolves(n, "x.y.wild.test", "Mid.cdn. edge.cdn. "+other)
		r.reaches(n, public, other)
		for name, want := range map[string]uint32{"a.test": 3600, "x.y.wild.test": 300} {
			if got := r.exchange(n, "udp", network.ResolverIP, question(name)).Answer[0].Header().Ttl; got != want {
				t.Errorf("TTL of %s: %d, want %d", name, got, want)
			}
		}
		r.Set("loop.wild.test", "@ 60 CNAME @")
		r.resolves(n, "loop.wild.test", "SERVFAIL")
		r.resolves(n, "missing.wild.test", "NXDOMAIN")
		r.Set("a.test", "@ 60 TXT hello", "@ 60 AAAA 2001:db8::1")
		for qtype, want := range map[uint16]string{dns.TypeTXT: "hello", dns.TypeAAAA: "NOERROR"} {
			if got := summary(r.exchange(n, "udp", network.ResolverIP, new(dns.Msg).SetQuestion("a.test.", qtype))); got != want {
				t.Errorf("type %d: %s, want %s", qtype, got, want)
			}
		}
		check(t, r.p.Destroy(n))
		check(t, r.p.Destroy(neighbor))
		if left := rules(t); left != empty {
			t.Errorf("left:\n%s", left)
		}
		l, err := net.ListenPacket("udp4", ":20053") // fails while a resolver has its socket
		check(t, err)
		check(t, l.Close())
	})
}

func TestDNSExfiltrationIsBlocked(t *testing.T) {
	withFixture(t, "f0d2", func(r *fixture) {
		external := r.worldServer(public)
		n := r.sandbox("it", network.Policy{Internet: true, Deny: prefixes("0.0.0.0/0"), Allow: prefixes(public + "/32"), AllowNames: names{"a.test", "*.wild.test"}})
		for _, name := range []string{"b.test", "secret.a.test", "wild.test", "secretwild.test", `secret\.wild.test`, "a.test.evil"} {
			r.resolves(n, name, "NXDOMAIN")
			r.exchange(n, "udp", public, question(name))
			r.exchange(n, "tcp", public, question(name))
		}
		two := question("a.test")
		two.Question = append(two.Question, question("secret.evil").Question...)
		r.exchange(n, "udp", public, two)
		// Adding a denied name to an address-only policy must not allow queries for other names.
		r.resolves(r.sandbox("addresses", network.Policy{Allow: prefixes(other + "/32"), DenyNames: names{"b.test"}}), "a.test", "SERVFAIL")
		if received := append(r.Queries(), external.Queries()...); len(received) > 0 {
			t.Fatalf("name servers received %v", received)
		}
		stuffed := question("A.tEsT").SetEdns0(1232, true)
		stuffed.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_LOCAL{Code: dns.EDNS0LOCALSTART, Data: []byte("secret")}}
		if got := summary(r.exchange(n, "udp", public, stuffed)); got != public {
			t.Errorf("query for an allowed name to another server: %s", got)
		}
		if q := r.Queries()[0]; q.Question[0].Name != "a.test." || len(q.IsEdns0().Option) > 0 {
			t.Errorf("the name server received %v", q)
		}
		blocked := r.sandbox("shut", network.Policy{})
		for _, addr := range []string{network.ResolverIP + ":53", r.p.Gateway().String() + ":20053"} {
			if sourceSeenBy(t, blocked, addr) != "" {
				t.Errorf("a sandbox without a policy reaches %s", addr)
			}
		}
	})
}

func TestNamesCannotAllowInternalAddresses(t *testing.T) {
	withFixture(t, "f0d3", func(r *fixture) {
		neighbor := r.sandbox("neighbour", network.Policy{})
		ns, err := netns.GetFromPath(neighbor.Path())
		check(t, err)
		defer ns.Close()
		serve(t, ns, "7000")
		n := r.sandbox("it", network.Policy{AllowNames: names{"a.test"}, Allow: prefixes(lanToo+"/32", "10.228.0.0/16")})
		for _, ip := range []string{metadata, uplink, r.p.Gateway().String(), neighbor.IP, lan, "127.0.0.1", "168.63.129.16"} {
			r.Set("a.test", "@ 600 A "+ip, "@ 600 A "+lanToo)
			r.resolves(n, "a.test", lanToo)
			// The rules hold even if the resolver should let one through.
			check(t, exec.CommandContext(t.Context(), "nft", fmt.Sprintf("add element inet paddock_f0d3 s%d_allowed { %s }", n.Slot, ip)).Run())
		}
		r.reaches(n, lanToo)
		if sourceSeenBy(t, n, neighbor.IP+":7000") != "" {
			t.Error("the neighbour is reached")
		}
	})
}

func TestChosenNameServersAreChecked(t *testing.T) {
	withFixture(t, "f0d4", func(r *fixture) {
		networktest.NewNameServer(t, uplink).Set("a.test", "@ 60 A "+other)
		for _, ip := range []string{public, lan, lanToo, metadata} {
			r.worldServer(ip).Set("a.test", "@ 60 A "+other)
		}
		for ip, want := range map[string]string{public: other, lanToo: other, lan: "SERVFAIL", metadata: "SERVFAIL", uplink: "SERVFAIL", stub: "SERVFAIL"} {
			policy := network.Policy{AllowNames: names{"a.test"}, Allow: prefixes(lanToo + "/32")}
			policy.DNS.Servers = []netip.Addr{netip.MustParseAddr(ip)}
			r.resolves(r.sandbox(ip, policy), "a.test", want)
		}
	})
}

func TestAddressesExpireAndConnectionsStay(t *testing.T) {
	withFixture(t, "f0d5", func(r *fixture) {
		r.p.SetTiming(0)
		var l net.Listener
		check(t, inside(r.world, func() (err error) { l, err = net.Listen("tcp4", ":7002"); return err }))
		defer l.Close()
		n := r.sandbox("it", network.Policy{AllowNames: names{"a.test", "b.test"}})
		for _, ttl := range []string{"1", "600", "1"} { // the longest TTL wins
			r.Set("b.test", "@ "+ttl+" A "+other)
			r.resolves(n, "b.test", other)
		}
		ns, err := netns.GetFromPath(n.Path())
		check(t, err)
		defer ns.Close()
		r.Set("a.test", "@ 1 A "+public)
		var near net.Conn
		testkit.Eventually(t, "a connection within the TTL", func() bool {
			r.resolves(n, "a.test", public)
			return inside(ns, func() (err error) { near, err = net.Dial("tcp4", public+":7002"); return err }) == nil
		})
		defer near.Close()
		far, err := l.Accept()
		check(t, err)
		defer far.Close()
		r.p.Stop() // the kernel expires addresses without a cubelet
		testkit.Eventually(t, "the expiry", func() bool { return sourceSeenBy(t, n, public+":7000") == "" })
		r.reaches(n, other)
		_, err = io.WriteString(near, "x")
		check(t, err)
		check(t, far.SetDeadline(time.Now().Add(time.Minute)))
		_, err = far.Read(make([]byte, 1))
		check(t, err)
	})
}

func TestDeniedNamesAreRefreshed(t *testing.T) {
	withFixture(t, "f0d6", func(r *fixture) {
		r.Set("b.test", "@ 0 A "+other)
		r.Set("cloak.test", "@ 60 CNAME X.ads.test.", "x.ads.test. 60 A "+public)
		r.Set("ok.ads.test", "@ 60 A 203.0.113.77")
		policy := network.Policy{Internet: true, DenyNames: names{"b.test", "*.ads.test"}, AllowNames: names{"ok.ads.test"}}
		n := r.sandbox("it", policy)
		r.reaches(n, public) // before any query of its own
		r.resolves(n, "a.test", public)
		r.resolves(n, "ok.ads.test", "203.0.113.77")
		for _, name := range []string{"b.test", "secret.ads.test", "cloak.test"} {
			r.resolves(n, name, "NXDOMAIN")
		}
		if strings.Contains(fmt.Sprint(r.Queries()), "secret") {
			t.Error("a query for a denied name left the host")
		}
		r.Set("b.test", "@ 0 A "+public)
		testkit.Eventually(t, "the address change", func() bool { return sourceSeenBy(t, n, other+":7000") != "" })
		r.reaches(n, other)

		// Neither a restart nor a failing name server unblocks it.
		r.Before(func() int { return dns.RcodeServerFailure })
		r.p.Stop()
		r.start()
		check(t, r.p.Permit(t.Context(), map[network.Network]network.Policy{n: r.policy("it", policy)}))
		r.reaches(n, other)
		check(t, r.p.Change(t.Context(), n, r.policy("it", network.Policy{Internet: true})))
		r.reaches(n, public, other)
	})
}

func TestNamesChangeWhileRunning(t *testing.T) {
	withFixture(t, "f0d7", func(r *fixture) {
		r.worldServer(public).Set("a.test", "@ 60 A "+lan)
		n := r.sandbox("it", network.Policy{})
		change := func(policy network.Policy) { check(t, r.p.Change(t.Context(), n, r.policy("it", policy))) }
		both := network.Policy{AllowNames: names{"a.test", "b.test"}}
		change(both)
		r.resolves(n, "a.test", public)
		r.resolves(n, "b.test", other)
		change(network.Policy{AllowNames: names{"b.test"}})
		r.reaches(n, other)
		r.resolves(n, "a.test", "NXDOMAIN")

		// A lookup that is in flight during the change allows nothing.
		change(both)
		queried, release := make(chan struct{}), make(chan struct{})
		r.Before(func() int { close(queried); <-release; return dns.RcodeSuccess })
		c := &dns.Conn{Conn: r.dial(n, "udp", network.ResolverIP+":53")}
		check(t, c.WriteMsg(question("a.test")))
		<-queried
		r.Before(nil)
		// Not Change, which would also cut off the reply that the test waits for.
		check(t, r.p.Permit(t.Context(), map[network.Network]network.Policy{n: r.policy("it", network.Policy{AllowNames: names{"b.test"}})}))
		close(release)
		_, err := c.ReadMsg()
		check(t, err)
		r.reaches(n, other)

		// Without names nothing is intercepted; the internet still needs the host's name server.
		change(network.Policy{Internet: true})
		r.resolves(n, "a.test", public)
		change(network.Policy{Allow: prefixes(public + "/32")})
		if got := summary(r.exchange(n, "udp", public, question("a.test"))); got != lan {
			t.Errorf("a name server that it may reach: %s", got)
		}
		r.reaches(n, public)
		change(both)
		r.resolves(n, "b.test", other)
		change(network.Policy{})
		r.reaches(n)
	})
}

func TestResolvedAddressesOutliveRestartAndNetwork(t *testing.T) {
	withFixture(t, "f0d8", func(r *fixture) {
		policy := network.Policy{AllowNames: names{"a.test", "b.test"}}
		n := r.sandbox("it", policy)
		r.resolves(n, "a.test", public)
		r.p.Stop()
		r.start()
		r.p.Adopt(n)
		lost := network.Network{Slot: 99, Name: "paddock-f0d8-lost", IP: "10.228.20.99"} // as after a reboot
		check(t, r.p.Permit(t.Context(), map[network.Network]network.Policy{n: r.policy("it", policy), lost: policy}))
		check(t, r.p.Destroy(lost))
		r.reaches(n, public)
		r.resolves(n, "b.test", other)
		check(t, r.p.Destroy(n))
		successor := r.sandbox("stranger", policy)
		if successor.Slot != n.Slot {
			t.Fatal("the test needs the slot to be used again")
		}
		r.reaches(successor)
		r.reaches(r.sandbox("it", network.Policy{AllowNames: names{"b.test"}}), other)
	})
}

func TestAddressesOfASandboxAreBounded(t *testing.T) {
	withFixture(t, "f0d9", func(r *fixture) {
		n := r.sandbox("it", network.Policy{AllowNames: names{"*.test"}})
		r.resolves(n, "a.test", public)
		for i := range 10 {
			var records []string
			for j := range 100 {
				records = append(records, fmt.Sprintf("@ 3600 A 203.1.%d.%d", i, j))
			}
			r.Set("many.test", records...)
			short, whole := r.exchange(n, "udp", public, question("many.test")), r.exchange(n, "tcp", public, question("many.test"))
			if !short.Truncated || len(whole.Answer) != 64 {
				t.Fatalf("truncated over UDP: %t; %d records over TCP", short.Truncated, len(whole.Answer))
			}
		}
		r.resolves(n, "b.test", other)
		r.reaches(n, other)
		if got := strings.Count(rules(t), " expires "); got != 512 {
			t.Errorf("%d addresses are open, want 512", got)
		}
	})
}

func TestQueryFloodDoesNotAffectOtherSandboxes(t *testing.T) {
	withFixture(t, "f0da", func(r *fixture) {
		policy := network.Policy{AllowNames: names{"a.test"}}
		neighbor := r.sandbox("neighbour", policy)
		slow := r.worldServer(public)
		gate := make(chan struct{})
		release := sync.OnceFunc(func() { close(gate) })
		defer release()
		slow.Before(func() int { <-gate; return dns.RcodeNameError })
		policy.DNS.Servers = []netip.Addr{netip.MustParseAddr(public)}
		n := r.sandbox("it", policy)
		start := time.Now()
		c := &dns.Conn{Conn: r.dial(n, "udp", network.ResolverIP+":53")}
		_, err := c.Write([]byte("no DNS at all"))
		check(t, err)
		for range 2000 {
			check(t, c.WriteMsg(question("a.test")))
		}
		for range 20 {
			r.dial(n, "tcp", network.ResolverIP+":53")
		}
		testkit.Eventually(t, "pending queries", func() bool { return len(slow.Queries()) >= 32 })
		r.resolves(neighbor, "a.test", public)
		// Both bounds grow with the time taken, so a slow machine cannot break them.
		if received := len(slow.Queries()); received > 32*(1+int(time.Since(start)/(3*time.Second))) {
			t.Errorf("%d queries are pending", received)
		}
		release()
		testkit.Eventually(t, "more than a burst", func() bool {
			for range 50 {
				check(t, c.WriteMsg(question("a.test")))
			}
			return len(slow.Queries()) > 300
		})
		if received := len(slow.Queries()); float64(received) > 201+100*time.Since(start).Seconds() {
			t.Errorf("%d queries were forwarded in %s", received, time.Since(start))
		}
		check(t, r.p.Destroy(n))
	})
}

func TestTheLongestDenyListFitsTheKernel(t *testing.T) {
	withFixture(t, "f0db", func(r *fixture) {
		policy := network.Policy{Internet: true}
		for i := range 256 {
			var records []string
			for j := range 17 {
				records = append(records, fmt.Sprintf("@ 3600 A 203.1.%d.%d", i, j))
			}
			name := fmt.Sprintf("n%d.test", i)
			r.Set(name, records...)
			policy.DenyNames = append(policy.DenyNames, netpolicy.Domain(name))
		}
		r.sandbox("it", policy)
		testkit.Eventually(t, "4096 blocked addresses", func() bool { return strings.Count(rules(t), "203.1.") == 4096 })
	})
}
