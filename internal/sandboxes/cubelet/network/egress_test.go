package network_test

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	public   = "198.51.100.2" // in the world namespace, whose addresses all reach the same servers
	other    = "203.0.113.9"
	lan      = "10.77.0.2"
	lanToo   = "10.77.0.3"
	metadata = "169.254.169.254"
	uplink   = "198.51.100.1" // the host's address
	control  = 8089
)

// topology is a host namespace connected to a namespace that simulates the outside world. The test's
// goroutine is locked to a thread in the host namespace.
type topology struct{ host, world netns.NsHandle }

func newTopology(t *testing.T) topology {
	t.Helper()
	return newTopologyOn(t, netns.New)
}

// newTopologyOn is like newTopology, but enterHost selects the host namespace.
func newTopologyOn(t *testing.T, enterHost func() (netns.NsHandle, error)) topology {
	t.Helper()
	tier.Integration(t)
	runtime.LockOSThread()
	before, err := netns.Get()
	check(t, err)
	t.Cleanup(func() { check(t, netns.Set(before)); check(t, before.Close()); runtime.UnlockOSThread() })
	var l topology
	l.world, err = netns.New()
	check(t, err)
	l.host, err = enterHost()
	check(t, err)
	t.Cleanup(func() { check(t, l.world.Close()); check(t, l.host.Close()) })
	check(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "up"}, PeerName: "down", PeerNamespace: netlink.NsFd(l.world)}))
	here, err := netlink.NewHandleAt(l.host, unix.NETLINK_ROUTE)
	check(t, err)
	defer here.Close()
	there, err := netlink.NewHandleAt(l.world, unix.NETLINK_ROUTE)
	check(t, err)
	defer there.Close()
	configureLink(t, here, "up", uplink+"/24")
	configureLink(t, there, "down", public+"/24", other+"/32", lan+"/32", lanToo+"/32", metadata+"/32")
	check(t, netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP(public)}))
	for _, port := range []string{"7000", "8089"} {
		serve(t, l.world, port)
		serve(t, l.host, port)
	}
	return l
}

func configureLink(t *testing.T, h *netlink.Handle, link string, addresses ...string) {
	t.Helper()
	for _, name := range []string{"lo", link} {
		l, err := h.LinkByName(name)
		check(t, err)
		check(t, h.LinkSetUp(l))
	}
	l, err := h.LinkByName(link)
	check(t, err)
	for _, a := range addresses {
		addr, err := netlink.ParseAddr(a)
		check(t, err)
		check(t, h.AddrAdd(l, addr))
	}
}

// inside runs do on a thread of the namespace.
func inside(ns netns.NsHandle, do func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before, err := netns.Get()
	if err != nil {
		return err
	}
	if err := netns.Set(ns); err != nil {
		return err
	}
	return errors.Join(do(), netns.Set(before), before.Close())
}

// serve starts a TCP server that replies with the client's address.
func serve(t *testing.T, ns netns.NsHandle, port string) {
	t.Helper()
	var l net.Listener
	check(t, inside(ns, func() (err error) { l, err = net.Listen("tcp4", ":"+port); return err }))
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, c.RemoteAddr().(*net.TCPAddr).IP.String())
			_ = c.Close()
		}
	}()
	t.Cleanup(func() { _ = l.Close(); <-ended })
}

// sourceSeenBy connects from n to addr and returns the source address that the server saw, or "" if the
// connection fails.
func sourceSeenBy(t *testing.T, n network.Network, addr string) (seen string) {
	t.Helper()
	ns, err := netns.GetFromPath(n.Path())
	check(t, err)
	defer ns.Close()
	err = inside(ns, func() error {
		c, err := net.DialTimeout("tcp4", addr, 10*time.Second)
		if err != nil {
			return err
		}
		defer c.Close()
		b, err := io.ReadAll(c)
		seen = string(b)
		return err
	})
	if err == nil && seen == "" {
		t.Errorf("%s sent no data", addr)
	}
	return seen
}

func rules(t *testing.T) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "nft", "list", "ruleset").CombinedOutput()
	check(t, err)
	return string(out)
}

func createNetwork(t *testing.T, p *network.Pool, id string, policy network.Policy) network.Network {
	t.Helper()
	n, err := p.Reserve(id)
	check(t, err)
	check(t, p.Create(n))
	check(t, p.Permit(t.Context(), map[network.Network]network.Policy{n: policy}))
	return n
}

func prefixes(s ...string) (all []netip.Prefix) {
	for _, p := range s {
		all = append(all, netip.MustParsePrefix(p))
	}
	return all
}

func TestEgressPolicies(t *testing.T) {
	newTopology(t)
	p := network.New("f0b1", netip.MustParsePrefix("10.228.3.0/24"), control)
	t.Cleanup(func() { check(t, p.Sweep(nil)) })
	check(t, p.Open(t.Context()))
	check(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("0"), 0o644))
	neighbor := createNetwork(t, p, "neighbour", network.Policy{Internet: true})
	ns, err := netns.GetFromPath(neighbor.Path())
	check(t, err)
	defer ns.Close()
	serve(t, ns, "7000")
	all := []string{public, other, lan, lanToo, metadata, uplink, p.Gateway().String(), neighbor.IP}
	for name, c := range map[string]struct {
		policy network.Policy
		open   []string // the addresses reachable on port 7000
	}{
		"nothing":           {network.Policy{}, nil},
		"deny alone":        {network.Policy{Deny: prefixes("203.0.113.0/24")}, nil},
		"internet":          {network.Policy{Internet: true}, []string{public, other}},
		"internet but one":  {network.Policy{Internet: true, Deny: prefixes("203.0.113.0/24")}, []string{public}},
		"allow wins":        {network.Policy{Internet: true, Deny: prefixes("0.0.0.0/0"), Allow: prefixes("203.0.113.9/32")}, []string{other}},
		"allow all":         {network.Policy{Allow: prefixes("0.0.0.0/0"), Deny: prefixes("203.0.113.0/24")}, []string{public}},
		"a tie":             {network.Policy{Allow: prefixes("203.0.113.0/24"), Deny: prefixes("203.0.113.0/24")}, nil},
		"a part of the LAN": {network.Policy{Allow: prefixes("10.0.0.0/8"), Deny: prefixes("10.77.0.2/32")}, []string{lanToo}},
		"one address":       {network.Policy{Allow: prefixes("203.0.113.9/32")}, []string{other}},
		"overlap":           {network.Policy{Allow: prefixes("203.0.113.9/32", "203.0.113.0/24", "203.0.113.0/24", "203.0.112.0/24")}, []string{other}},
		"one of the LAN":    {network.Policy{Allow: prefixes("10.77.0.2/32")}, []string{lan}},
		"all of the LAN":    {network.Policy{Allow: prefixes("10.0.0.0/8")}, []string{lan, lanToo}},
		"wider than a LAN":  {network.Policy{Allow: prefixes("0.0.0.0/1", "128.0.0.0/1")}, []string{public, other}},
		"always denied":     {network.Policy{Internet: true, Allow: prefixes("169.254.0.0/16", "198.51.100.1/32", "10.228.3.0/24", "127.0.0.0/8", "0.0.0.0/0")}, []string{public, other}},
	} {
		n := createNetwork(t, p, "it", c.policy) // no subtests: they would run on other threads
		for _, to := range all {
			want := ""
			if slices.Contains(c.open, to) {
				want = uplink // after masquerading
			}
			if got := sourceSeenBy(t, n, to+":7000"); got != want {
				t.Errorf("%s: %s: seen as %q, want %q", name, to, got, want)
			}
		}
		check(t, p.Destroy(n))
	}
}

// The control plane's ports are blocked only in private networks.
func TestNoPolicyOpensTheControlPlane(t *testing.T) {
	newTopology(t)
	p := network.New("f0b2", netip.MustParsePrefix("10.228.4.0/24"), control)
	t.Cleanup(func() { check(t, p.Sweep(nil)) })
	check(t, p.Open(t.Context()))
	n := createNetwork(t, p, "it", network.Policy{Internet: true, Allow: prefixes(lan + "/32")})
	for addr, open := range map[string]bool{lan + ":7000": true, lan + ":8089": false, public + ":8089": true, uplink + ":8089": false} {
		if got := sourceSeenBy(t, n, addr); (got != "") != open {
			t.Errorf("%s: seen as %q", addr, got)
		}
	}
	// The host can still connect to the sandbox.
	ns, err := netns.GetFromPath(n.Path())
	check(t, err)
	defer ns.Close()
	serve(t, ns, "7000")
	c, err := net.DialTimeout("tcp4", n.IP+":7000", 10*time.Second)
	check(t, err)
	check(t, c.Close())
}

// The addresses passed to Open are blocked even if they are public.
func TestNoPolicyOpensAPublicControlPlane(t *testing.T) {
	newTopology(t)
	p := network.New("f0b6", netip.MustParsePrefix("10.228.8.0/24"), control)
	t.Cleanup(func() { check(t, p.Sweep(nil)) })
	there := netip.AddrPortFrom(netip.MustParseAddr(public), control)
	check(t, p.Open(t.Context(), there, there, netip.MustParseAddrPort("[2001:db8::1]:443")))
	n := createNetwork(t, p, "it", network.Policy{Internet: true, Allow: prefixes(public + "/32")})
	for addr, open := range map[string]bool{public + ":8089": false, public + ":7000": true, other + ":8089": true} {
		if got := sourceSeenBy(t, n, addr); (got != "") != open {
			t.Errorf("%s: seen as %q", addr, got)
		}
	}
}

// A restarted cubelet reinstalls its rules, which deny all egress until Permit is called again. Destroy and
// Close leave no rules behind.
func TestRulesAfterRestart(t *testing.T) {
	newTopology(t)
	subnet := netip.MustParsePrefix("10.228.5.0/24")
	first := network.New("f0b3", subnet)
	t.Cleanup(func() { check(t, first.Sweep(nil)) })
	check(t, first.Open(t.Context()))
	empty := rules(t)
	open := network.Policy{Internet: true, Allow: prefixes(lan + "/32"), Deny: prefixes("192.0.2.0/24")}
	n, blocked := createNetwork(t, first, "it", open), createNetwork(t, first, "shut", network.Policy{})

	second := network.New("f0b3", subnet)
	second.Adopt(n)
	second.Adopt(blocked)
	check(t, second.Open(t.Context()))
	if got := sourceSeenBy(t, n, public+":7000"); got != "" {
		t.Errorf("before it is permitted: seen as %q", got)
	}
	policies := map[network.Network]network.Policy{n: open, blocked: {}}
	check(t, second.Permit(t.Context(), policies))
	check(t, second.Permit(t.Context(), policies)) // idempotent
	if got := sourceSeenBy(t, n, public+":7000"); got != uplink {
		t.Errorf("after it is permitted: seen as %q", got)
	}
	check(t, second.Destroy(n))
	check(t, second.Destroy(n)) // idempotent
	check(t, second.Destroy(blocked))
	if left := rules(t); left != empty {
		t.Errorf("rules after Destroy:\n%s\nwant:\n%s", left, empty)
	}
	check(t, second.Close(t.Context()))
	if left := rules(t); strings.Contains(left, "f0b3") {
		t.Errorf("left:\n%s", left)
	}
}

// A sandbox that reuses an address cannot use the previous owner's connections.
func TestConnectionsAreNotInherited(t *testing.T) {
	l := newTopology(t)
	p := network.New("f0b4", netip.MustParsePrefix("10.228.6.0/29"))
	t.Cleanup(func() { check(t, p.Sweep(nil)) })
	check(t, p.Open(t.Context()))
	var world *net.UDPConn
	check(t, inside(l.world, func() (err error) {
		world, err = net.ListenUDP("udp4", &net.UDPAddr{Port: 7001})
		return err
	}))
	defer world.Close()
	received := make(chan string, 16)
	go func() {
		defer close(received)
		buffer := make([]byte, 64)
		for {
			n, from, err := world.ReadFromUDP(buffer)
			if err != nil {
				return
			}
			received <- string(buffer[:n])
			_, _ = world.WriteToUDP([]byte("back"), from) // so that the connection counts as established
		}
	}()
	send := func(n network.Network, payload string) (reply string) {
		ns, err := netns.GetFromPath(n.Path())
		check(t, err)
		defer ns.Close()
		check(t, inside(ns, func() error {
			c, err := net.DialUDP("udp4", &net.UDPAddr{Port: 5555}, &net.UDPAddr{IP: net.ParseIP(public), Port: 7001})
			if err != nil {
				return err
			}
			defer c.Close()
			if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
				return err
			}
			buffer := make([]byte, 64)
			if _, err := io.WriteString(c, payload); err == nil {
				k, _ := c.Read(buffer) // fails if the packet was rejected
				reply = string(buffer[:k])
			}
			return nil
		}))
		return reply
	}
	before := createNetwork(t, p, "before", network.Policy{Internet: true})
	if got := send(before, "first"); got != "back" {
		t.Fatalf("the first sandbox received %q", got)
	}
	check(t, p.Destroy(before))
	var after network.Network
	for after.IP != before.IP {
		if after.IP != "" {
			check(t, p.Destroy(after))
		}
		after = createNetwork(t, p, "after", network.Policy{Allow: prefixes(other + "/32")})
	}
	if got := send(after, "second"); got != "" {
		t.Errorf("the second sandbox received %q", got)
	}
	check(t, world.Close())
	for payload := range received {
		if payload != "first" {
			t.Errorf("the server received %q", payload)
		}
	}
}

func TestSpoofedSourceIsDropped(t *testing.T) {
	l := newTopology(t)
	p := network.New("f0b5", netip.MustParsePrefix("10.228.7.0/24"))
	t.Cleanup(func() { check(t, p.Sweep(nil)) })
	check(t, p.Open(t.Context()))
	n := createNetwork(t, p, "it", network.Policy{Internet: true})
	ns, err := netns.GetFromPath(n.Path())
	check(t, err)
	defer ns.Close()
	h, err := netlink.NewHandleAt(ns)
	check(t, err)
	defer h.Close()
	eth, err := h.LinkByName("eth0")
	check(t, err)
	fake, err := netlink.ParseAddr("10.228.7.99/32")
	check(t, err)
	check(t, h.AddrAdd(eth, fake))
	var world *net.UDPConn
	check(t, inside(l.world, func() (err error) {
		world, err = net.ListenUDP("udp4", &net.UDPAddr{Port: 7001})
		return err
	}))
	defer world.Close()
	check(t, world.SetDeadline(time.Now().Add(20*time.Second)))
	send := func(from net.IP, payload string) error {
		return inside(ns, func() error {
			c, err := net.DialUDP("udp4", &net.UDPAddr{IP: from}, &net.UDPAddr{IP: net.ParseIP(public), Port: 7001})
			if err != nil {
				return err
			}
			defer c.Close()
			_, err = io.WriteString(c, payload)
			return err
		})
	}
	check(t, send(fake.IP, "foreign"))
	check(t, send(net.ParseIP(n.IP), "own"))
	buffer := make([]byte, 64)
	k, _, err := world.ReadFromUDP(buffer)
	check(t, err)
	if got := string(buffer[:k]); got != "own" {
		t.Errorf("the server received %q", got)
	}
}

// Allowing the whole internet does not allow cloud metadata services or private networks.
func TestInternetExcludesSpecialAddresses(t *testing.T) {
	all := network.Policy{Internet: true, Allow: prefixes("0.0.0.0/0")}
	for addr, c := range map[string]struct{ internet, named bool }{
		"168.63.129.16":   {false, false}, // Azure
		"192.0.0.192":     {false, false}, // Oracle Cloud
		"100.100.100.200": {false, false}, // Alibaba Cloud
		"169.254.169.254": {false, false},
		"127.0.0.1":       {false, false},
		"255.255.255.255": {false, false},
		"240.0.0.1":       {false, false},
		"192.88.99.1":     {false, false},
		"198.18.0.1":      {false, true},
		"198.19.255.1":    {false, true},
		"100.64.0.1":      {false, true},
		"10.0.0.1":        {false, true},
		"168.63.129.17":   {true, true},
		"192.0.1.1":       {true, true},
		"198.20.0.1":      {true, true},
		"192.31.196.1":    {true, true}, // special-purpose, but globally reachable
	} {
		ip := netip.MustParseAddr(addr)
		named := network.Policy{Allow: prefixes(addr + "/32")}
		if all.Reaches(ip) != c.internet || (network.Policy{Internet: true}).Reaches(ip) != c.internet || named.Reaches(ip) != c.named {
			t.Errorf("%s: allowed by Internet: %t, by an explicit entry: %t; want %t, %t", addr, all.Reaches(ip), named.Reaches(ip), c.internet, c.named)
		}
	}
}

// Spoofed packets are dropped even if they match another sandbox's established connection.
func TestSpoofingEstablishedConnectionFails(t *testing.T) {
	l := newTopology(t)
	p := network.New("f0b7", netip.MustParsePrefix("10.228.10.0/24"))
	t.Cleanup(func() { check(t, p.Sweep(nil)) })
	check(t, p.Open(t.Context()))
	victim := createNetwork(t, p, "talks", network.Policy{Internet: true})
	spoofers := map[string]network.Network{
		"open": createNetwork(t, p, "open", network.Policy{Allow: prefixes(other + "/32")}),
		"shut": createNetwork(t, p, "shut", network.Policy{}),
	}
	listen := func(ns netns.NsHandle) *net.UDPConn {
		var c *net.UDPConn
		check(t, inside(ns, func() (err error) {
			c, err = net.ListenUDP("udp4", &net.UDPAddr{Port: 7001})
			return err
		}))
		t.Cleanup(func() { _ = c.Close() })
		check(t, c.SetDeadline(time.Now().Add(20*time.Second)))
		return c
	}
	home, err := netns.GetFromPath(victim.Path())
	check(t, err)
	defer home.Close()
	world, host, sandboxConn := listen(l.world), listen(l.host), listen(home)
	sandboxAddr := &net.UDPAddr{IP: net.ParseIP(victim.IP), Port: 7001}
	buffer := make([]byte, 64)
	expect := func(c *net.UDPConn, want string) *net.UDPAddr {
		t.Helper()
		k, from, err := c.ReadFromUDP(buffer)
		if err != nil || string(buffer[:k]) != want {
			t.Errorf("received %q, %v, want %q", buffer[:k], err, want)
		}
		return from
	}
	send := func(c *net.UDPConn, to *net.UDPAddr, payload string) {
		t.Helper()
		_, err := c.WriteToUDP([]byte(payload), to)
		check(t, err)
	}
	toWorld, toHost := &net.UDPAddr{IP: net.ParseIP(public), Port: 7001}, &net.UDPAddr{IP: net.ParseIP(p.Gateway().String()), Port: 7001}
	send(sandboxConn, toWorld, "hello")
	send(world, expect(world, "hello"), "yes")
	expect(sandboxConn, "yes")
	send(host, sandboxAddr, "hello")
	expect(sandboxConn, "hello")
	send(sandboxConn, toHost, "yes")
	expect(host, "yes")
	for name, n := range spoofers {
		ns, err := netns.GetFromPath(n.Path())
		check(t, err)
		h, err := netlink.NewHandleAt(ns)
		check(t, err)
		eth, err := h.LinkByName("eth0")
		check(t, err)
		fake, err := netlink.ParseAddr(victim.IP + "/32")
		check(t, err)
		check(t, h.AddrAdd(eth, fake))
		h.Close()
		check(t, inside(ns, func() error {
			for _, to := range []*net.UDPAddr{toWorld, toHost} {
				c, err := net.DialUDP("udp4", sandboxAddr, to)
				if err != nil {
					return err
				}
				if _, err := io.WriteString(c, "forged by "+name); err != nil {
					return err
				}
				if err := c.Close(); err != nil {
					return err
				}
			}
			return nil
		}))
		check(t, ns.Close())
	}
	send(sandboxConn, toWorld, "own")
	send(sandboxConn, toHost, "own")
	expect(world, "own")
	expect(host, "own")
}

// Another machine cannot reach a sandbox by routing the subnet through the host.
func TestOnlyTheHostReachesASandbox(t *testing.T) {
	l := newTopology(t)
	p := pool(t, "f0b8", "10.228.15.0/24")
	check(t, p.Open(t.Context()))
	n := createNetwork(t, p, "it", network.Policy{Internet: true})
	ns, err := netns.GetFromPath(n.Path())
	check(t, err)
	defer ns.Close()
	var sandboxConn net.PacketConn
	check(t, inside(ns, func() (err error) { sandboxConn, err = net.ListenPacket("udp4", ":7001"); return err }))
	defer sandboxConn.Close()
	send := func(payload string) error {
		c, err := net.Dial("udp4", n.IP+":7001")
		if err != nil {
			return err
		}
		_, err = io.WriteString(c, payload)
		return errors.Join(err, c.Close())
	}
	check(t, inside(l.world, func() error {
		return errors.Join(netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP(uplink)}), send("world"))
	}))
	check(t, send("host"))
	check(t, sandboxConn.SetDeadline(time.Now().Add(time.Minute)))
	buffer := make([]byte, 64)
	if k, _, err := sandboxConn.ReadFrom(buffer); err != nil || string(buffer[:k]) != "host" {
		t.Errorf("the sandbox received %q, %v", buffer[:k], err)
	}
}
