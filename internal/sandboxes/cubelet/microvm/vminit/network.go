package vminit

import (
	"cmp"
	"errors"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
)

// The interfaces. prepareNetwork completes ethernet.
var loopback, ethernet = &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}, &netlink.Device{}

// prepareNetwork does what needs no address. Hosts route no IPv6, so copies would only share a link-local address.
func prepareNetwork() error {
	link, err := netlink.LinkByName("eth0")
	if err != nil {
		return fmt.Errorf("eth0: %w", err)
	}
	ethernet.Index = link.Attrs().Index
	return errors.Join(ignore.NotExist(set("/proc/sys/net/ipv6/conf/eth0/disable_ipv6", 1)), netlink.LinkSetUp(loopback), netlink.LinkSetUp(ethernet))
}

// setNetwork replaces the addresses and the default route.
func (m *machine) setNetwork(n Network) error {
	if m.address != nil {
		err := netlink.AddrDel(ethernet, &netlink.Addr{IPNet: netlink.NewIPNet(m.address)})
		if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
			return err
		}
		closeConnections(m.address, n.IP)
	}
	m.address = n.IP
	return errors.Join(
		netlink.LinkSetMTU(ethernet, cmp.Or(n.MTU, 1500)),
		netlink.LinkSetHardwareAddr(ethernet, n.MAC),
		netlink.LinkSetUp(ethernet),
		netlink.AddrReplace(ethernet, &netlink.Addr{IPNet: netlink.NewIPNet(n.IP)}),
		netlink.RouteReplace(&netlink.Route{LinkIndex: ethernet.Index, Gw: n.Gateway, Flags: int(netlink.FLAG_ONLINK)}),
		netlink.NeighSet(&netlink.Neigh{LinkIndex: ethernet.Index, State: netlink.NUD_PERMANENT, IP: n.Gateway, HardwareAddr: n.GatewayMAC}),
	)
}

// closeConnections aborts the TCP connections that cannot continue after a restore. With a kernel that
// cannot list or abort them, they time out instead.
func closeConnections(old, current net.IP) {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		sockets, _ := netlink.SocketDiagTCP(family)
		for _, s := range sockets {
			internal := old.Equal(current) && s.ID.Destination.Equal(old)
			if s.ID.Source.Equal(old) && s.ID.DestinationPort != 0 && !internal {
				_ = netlink.SocketDestroy(&net.TCPAddr{IP: old, Port: int(s.ID.SourcePort)}, &net.TCPAddr{IP: s.ID.Destination, Port: int(s.ID.DestinationPort)})
			}
		}
	}
}
