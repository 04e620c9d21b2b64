package network_test

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/paddock-dev/paddock/internal/cubelet/network"
)

// flood has n begin 500 flows, and returns how many of them its host tracks.
func flood(t *testing.T, n network.Network) (tracked int) {
	t.Helper()
	ns, err := netns.GetFromPath(n.Path())
	check(t, err)
	defer ns.Close()
	var c *net.UDPConn
	check(t, inside(ns, func() (err error) { c, err = net.ListenUDP("udp4", nil); return err }))
	defer c.Close()
	for port := range 500 {
		_, err := c.WriteToUDP([]byte{0}, &net.UDPAddr{IP: net.ParseIP(public), Port: 10000 + port})
		check(t, err)
	}
	flows, err := netlink.ConntrackTableList(netlink.ConntrackTable, netlink.FAMILY_V4)
	check(t, err)
	for _, f := range flows {
		if f.Forward.SrcIP.String() == n.IP {
			tracked++
		}
	}
	return tracked
}

func TestAFloodDoesNotFillTheConntrackTable(t *testing.T) {
	newLand(t)
	p := network.New("f0e7", netip.MustParsePrefix("10.228.27.0/24"))
	t.Cleanup(func() { check(t, p.Sweep(nil)) })
	check(t, p.Open(t.Context()))
	y := network.Policy{Internet: true}
	if got := flood(t, made(t, p, "shut", network.Policy{})); got != 0 {
		t.Errorf("%d refused flows are tracked", got)
	}
	if got := flood(t, made(t, p, "usual", y)); got != 500 {
		t.Errorf("%d of 500 flows pass the default limits", got)
	}

	p.SetFlowLimits(20, 1000, 1000)
	n, neighbour := made(t, p, "many", y), made(t, p, "neighbour", y)
	if got := flood(t, n); got != 20 {
		t.Errorf("%d flows are tracked, want 20", got)
	}
	if ask(t, neighbour, public+":7000") == "" {
		t.Error("the neighbour is cut off")
	}

	p.SetFlowLimits(1000, 1, 20)
	began := time.Now()
	if got := flood(t, made(t, p, "fast", y)); got < 20 || got > 22+int(time.Since(began).Seconds()) {
		t.Errorf("%d flows began, at 1 per second after a burst of 20", got)
	}
}
