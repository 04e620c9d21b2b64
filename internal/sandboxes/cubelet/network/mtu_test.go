package network_test

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/test/testkit"
)

// The peer of the uplink stays at 1500, so larger frames are lost without ICMP.
func TestSmallUplinkMTU(t *testing.T) {
	l := newTopology(t)
	p := pool(t, "f0e5", "10.228.31.0/24")
	check(t, p.Open(t.Context()))
	keepSpares(t, l, p, 1)
	earlier := createNetwork(t, p, "earlier", network.Policy{Internet: true})
	testkit.Eventually(t, "a spare", func() bool { return p.Spares() == 1 })
	up, err := netlink.LinkByName("up")
	check(t, err)
	check(t, netlink.LinkSetMTU(up, 1400))
	if !p.CheckMTU(t.Context()) || p.CheckMTU(t.Context()) {
		t.Error("the change must be reported once")
	}
	later := createNetwork(t, p, "later", network.Policy{Internet: true})

	var server net.Listener
	check(t, inside(l.world, func() (err error) {
		down, err := netlink.LinkByName("down")
		if err == nil {
			err = netlink.LinkSetGSOMaxSegs(down, 1) // a veth passes large segments whatever its MTU
		}
		if err == nil {
			server, err = net.Listen("tcp4", ":7003")
		}
		return err
	}))
	defer server.Close()
	for n, mtu := range map[network.Network]int{earlier: 1500, later: 1400} {
		var client net.Conn
		check(t, inside(namespaceOf(t, n), func() error {
			link, err := netlink.LinkByName("eth0")
			if err != nil || link.Attrs().MTU != mtu {
				return fmt.Errorf("eth0 of %s: %+v, %w; want MTU %d", n.IP, link, err, mtu)
			}
			client, err = net.DialTimeout("tcp4", public+":7003", time.Minute)
			return err
		}))
		peer, err := server.Accept()
		check(t, err)
		for _, c := range []net.Conn{client, peer} {
			if mss := segmentSize(t, c); mss > 1360 {
				t.Fatalf("%s sends segments of %d bytes", c.LocalAddr(), mss)
			}
		}
		go func() { _, _ = peer.Write(make([]byte, 200_000)); _ = peer.Close() }() // the reader sees a failure
		check(t, client.SetDeadline(time.Now().Add(time.Minute)))
		if got, err := io.Copy(io.Discard, client); got != 200_000 {
			t.Errorf("%s fetched %d bytes: %v", n.IP, got, err)
		}
		check(t, client.Close())
	}

	check(t, netlink.LinkSetMTU(up, 9000))
	if got := network.UplinkMTU(); got != 1500 {
		t.Errorf("with jumbo frames: %d", got)
	}
	check(t, netlink.RouteReplace(&netlink.Route{Gw: net.ParseIP(public), MTU: 1280}))
	if got := network.UplinkMTU(); got != 1280 {
		t.Errorf("with an MTU on the route: %d", got)
	}
}

func segmentSize(t *testing.T, c net.Conn) (size int) {
	t.Helper()
	raw, err := c.(*net.TCPConn).SyscallConn()
	check(t, err)
	check(t, raw.Control(func(fd uintptr) { size, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG) }))
	check(t, err)
	return size
}
