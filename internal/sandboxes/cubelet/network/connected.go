package network

import (
	"errors"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Connected reports whether the sandbox of n has opened a TCP connection that is still established. That includes those
// through the egress proxy, but none that the host has opened to the sandbox.
func (n Network) Connected() (bool, error) {
	h, err := netlink.NewHandle(unix.NETLINK_NETFILTER)
	if err != nil {
		return false, err
	}
	defer h.Close()
	if err := h.SetSocketTimeout(conntrackTimeout); err != nil {
		return false, err
	}
	flows, err := dump(func() ([]*netlink.ConntrackFlow, error) {
		return h.ConntrackTableList(netlink.ConntrackTable, unix.AF_INET)
	})
	if errors.Is(err, netlink.ErrDumpInterrupted) {
		err = nil // A busy host's table changes during every scan.
	}
	return slices.ContainsFunc(flows, func(f *netlink.ConntrackFlow) bool {
		tcp, ok := f.ProtoInfo.(*netlink.ProtoInfoTCP)
		return ok && tcp.State == nl.TCP_CONNTRACK_ESTABLISHED && f.Forward.SrcIP.String() == n.IP
	}), err
}
