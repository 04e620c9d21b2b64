package network_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/test/machine"
	"github.com/paddock-dev/paddock/test/tier"
)

func nft(t *testing.T, script string) {
	t.Helper()
	c := exec.CommandContext(t.Context(), "nft", "-f", "-")
	c.Stdin = strings.NewReader(script)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("nft: %v: %s", err, out)
	}
}

func namespaceOf(t *testing.T, n network.Network) netns.NsHandle {
	t.Helper()
	ns, err := netns.GetFromPath(n.Path())
	check(t, err)
	t.Cleanup(func() { _ = ns.Close() })
	return ns
}

// sniffer sees the TCP, UDP and ICMP packets that are delivered in some namespaces.
type sniffer struct {
	t       *testing.T
	sockets []int
	ignored string // a label that is not reported
}

func newSniffer(t *testing.T, namespaces ...netns.NsHandle) *sniffer {
	s := &sniffer{t: t}
	for _, ns := range namespaces {
		for _, kind := range [][2]int{{unix.AF_INET, unix.IPPROTO_TCP}, {unix.AF_INET, unix.IPPROTO_UDP}, {unix.AF_INET, unix.IPPROTO_ICMP}, {unix.AF_INET6, unix.IPPROTO_UDP}} {
			check(t, inside(ns, func() error {
				fd, err := unix.Socket(kind[0], unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, kind[1])
				s.sockets = append(s.sockets, fd)
				t.Cleanup(func() { _ = unix.Close(fd) })
				return err
			}))
		}
	}
	return s
}

// await returns the labels of the probes delivered since the last call, once there
// are n. A loaded kernel may defer delivery, so forbidden probes can arrive here too.
func (s *sniffer) await(n int) (labels []string) {
	var ready []unix.PollFd
	for _, fd := range s.sockets {
		ready = append(ready, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
	}
	for len(labels) < n {
		if count, err := unix.Poll(ready, 60_000); count == 0 && err == nil {
			break
		}
		labels = slices.Compact(slices.Sorted(slices.Values(append(labels, s.probes()...))))
	}
	return labels
}

// probes returns the labels of the probes delivered since the last call.
func (s *sniffer) probes() (labels []string) {
	buffer := make([]byte, 2048)
	for _, fd := range s.sockets {
		for {
			n, err := unix.Read(fd, buffer)
			if errors.Is(err, unix.EAGAIN) {
				break
			}
			check(s.t, err)
			icmpError := n > 20 && buffer[9] == unix.IPPROTO_ICMP && buffer[20] == 3 // it quotes a probe
			if _, label, ok := bytes.Cut(buffer[:n], []byte("probe ")); ok && !icmpError && string(label) != s.ignored {
				labels = append(labels, string(label))
			}
		}
	}
	slices.Sort(labels)
	return slices.Compact(labels)
}

// sendProbe sends one packet labeled with its destination.
func sendProbe(t *testing.T, from netns.NsHandle, transport, to string) {
	t.Helper()
	check(t, inside(from, func() error {
		c, err := net.Dial(transport, to)
		if err != nil {
			return err
		}
		_, err = c.Write(append(make([]byte, 20), "probe "+transport+" "+to...))
		return errors.Join(err, c.Close())
	}))
}

// enableIPv6 does what a privileged sandbox and a sysctl reload on its host can do.
func enableIPv6(t *testing.T, ns netns.NsHandle, name, address string) {
	t.Helper()
	check(t, inside(ns, func() error {
		link, err := netlink.LinkByName(name)
		if err != nil {
			return err
		}
		return errors.Join(os.WriteFile("/proc/sys/net/ipv6/conf/"+name+"/disable_ipv6", []byte("0"), 0o644),
			netlink.AddrAdd(link, &netlink.Addr{IPNet: &net.IPNet{IP: net.ParseIP(address), Mask: net.CIDRMask(64, 128)}, Flags: unix.IFA_F_NODAD}))
	}))
}

// checkDamage damages the rules in each way, with no GuardRules to repair them,
// and checks that nothing forbidden is delivered and that a restore undoes it.
func checkDamage(r *fixture, everyPart bool) {
	t, table := r.t, "inet paddock_"+r.tag
	blocked, open := r.sandbox("shut", network.Policy{Internet: true}), r.sandbox("open", network.Policy{Internet: true})
	named := r.sandbox("named", network.Policy{AllowNames: names{"a.test"}})
	checked := r.sandbox("checked", network.Policy{AllowNames: names{"a.test"}, CheckNames: true})
	r.resolves(checked, "a.test", public)
	checkedNS := namespaceOf(t, checked)
	stale := rules(t)
	check(t, r.p.Change(t.Context(), blocked, network.Policy{}))
	check(t, r.p.Change(t.Context(), open, r.policy("open", network.Policy{Internet: true, DenyNames: names{"b.test"}, Allow: prefixes(lanToo + "/32")})))
	r.resolves(named, "a.test", public)
	blockedNS, openNS, namedNS := namespaceOf(t, blocked), namespaceOf(t, open), namespaceOf(t, named)
	check(t, inside(r.world, func() error { return netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP(uplink)}) }))
	enableIPv6(t, r.host, fmt.Sprintf("pd%s-%d", r.tag, blocked.Slot), "fe80::1")
	enableIPv6(t, blockedNS, "eth0", "fe80::2")
	s := newSniffer(t, r.host, r.world, namedNS)
	s.ignored = "udp4 " + public + ":53"

	damages := []string{"flush ruleset", "flush ruleset\n" + stale, "flush chain " + table + " shut"}
	if everyPart {
		damages = append(damages, "delete table "+table, "flush table "+table, stale, "add table "+table+" { flags dormant; }")
		for _, part := range regexp.MustCompile(`(?m)^\t(chain|set|map) (\w+)`).FindAllStringSubmatch(rules(t), -1) {
			if part[2] != "unanswered" { // It is empty, so a flush changes nothing.
				damages = append(damages, fmt.Sprintf("flush %s %s %s", part[1], table, part[2]))
			}
		}
	}
	for i, damage := range damages {
		nft(t, damage)
		for _, from := range []netns.NsHandle{blockedNS, openNS} {
			for _, ip := range []string{r.p.Gateway().String(), uplink, named.IP, metadata, lan, other} {
				sendProbe(t, from, "udp4", ip+":7001")
				sendProbe(t, from, "ip4:tcp", ip)
				sendProbe(t, from, "ip4:icmp", ip)
			}
			for _, ip := range []string{"198.51.100.255", "255.255.255.255", "224.0.0.1"} {
				sendProbe(t, from, "udp4", ip+":7001")
			}
		}
		sendProbe(t, blockedNS, "udp4", public+":7001")
		sendProbe(t, checkedNS, "udp4", public+":443")
		sendProbe(t, blockedNS, "udp6", "[ff02::1%2]:7001")
		sendProbe(t, openNS, "udp4", lanToo+":8089")
		sendProbe(t, r.world, "udp4", named.IP+":7001")
		if got := s.probes(); len(got) > 0 {
			t.Errorf("after %.40q these were delivered: %q", damage, got)
		}
		outside := newSniffer(t, r.world) // the host's resolver may get this one
		sendProbe(t, openNS, "udp4", public+":53")
		if got := outside.probes(); len(got) > 0 {
			t.Errorf("after %.40q a query bypassed the resolver", damage)
		}

		check(t, r.p.Permit(t.Context(), nil))
		if lost, restored := r.p.RuleCounts(); lost != int64(i+1) || restored != lost {
			t.Fatalf("after %.40q: %d losses and %d restores, want %d", damage, lost, restored, i+1)
		}
		sendProbe(t, namedNS, "udp4", public+":7002")
		sendProbe(t, openNS, "udp4", lanToo+":7002")
		sendProbe(t, openNS, "udp4", other+":7002")
		if got, want := s.await(2), []string{"udp4 " + lanToo + ":7002", "udp4 " + public + ":7002"}; !slices.Equal(got, want) {
			t.Errorf("restored after %.40q: delivered %q, want %q", damage, got, want)
		}
	}
	r.resolves(named, "a.test", public)
	r.reaches(named, public)
	r.reaches(blocked)
}

func TestDamagedRulesOpenNothing(t *testing.T) {
	withFixture(t, "f0e1", func(r *fixture) { checkDamage(r, true) })
}

func TestBarrierOnDebianKernel(t *testing.T) {
	tier.Slice(t)
	if machine.Emulated(t, machine.Options{Programs: []string{"nft"}}) {
		lo, err := netlink.LinkByName("lo")
		check(t, err)
		check(t, netlink.LinkSetUp(lo))
		checkDamage(newFixture(t, "f0e2"), false)
	}
}

func TestLinksOfAnEarlierReleaseGetTheBarrier(t *testing.T) {
	l := newTopology(t)
	first := pool(t, "f0e3", "10.228.30.0/24")
	n := createNetwork(t, first, "it", network.Policy{})
	link, err := netlink.LinkByName(fmt.Sprint("pdf0e3-", n.Slot))
	check(t, err)
	check(t, netlink.QdiscDel(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: link.Attrs().Index, Parent: netlink.HANDLE_CLSACT}}))
	check(t, os.WriteFile("/proc/sys/net/ipv4/conf/"+link.Attrs().Name+"/drop_unicast_in_l2_multicast", []byte("0"), 0o644))
	s := newSniffer(t, l.host)
	delivered := func() bool { sendProbe(t, namespaceOf(t, n), "udp4", uplink+":7001"); return len(s.probes()) > 0 }
	if !delivered() && len(s.await(1)) == 0 {
		t.Fatal("the link without a barrier delivers nothing")
	}
	for range 2 { // the second process finds a barrier
		next := network.New("f0e3", netip.MustParsePrefix("10.228.30.0/24"))
		check(t, next.Open(t.Context()))
		next.Stop()
		nft(t, "flush ruleset")
		if delivered() {
			t.Error("the host is reached")
		}
	}
}

func TestCanceledChangeDoesNotCountAsLoss(t *testing.T) {
	withFixture(t, "f0e9", func(r *fixture) {
		n := r.sandbox("it", network.Policy{Internet: true})
		for i := range 40 { // the deadlines fall before, in and after the run of nft
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i)*750*time.Microsecond)
			err := r.p.Permit(ctx, map[network.Network]network.Policy{n: {Internet: true, Deny: prefixes(fmt.Sprintf("192.0.2.%d/32", i))}})
			if cancel(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
				t.Error(err)
			}
		}
		check(t, r.p.Permit(t.Context(), nil))
		if lost, _ := r.p.RuleCounts(); lost != 0 {
			t.Errorf("%d losses with no other writer", lost)
		}
	})
}
