package egressproxy

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// control calls do with the descriptor of c.
func control(c syscall.Conn, do func(fd int) error) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var result error
	err = raw.Control(func(fd uintptr) { result = do(int(fd)) })
	return errors.Join(err, result)
}

// originalDestination returns where c was headed before the firewall redirected it.
func originalDestination(c *net.TCPConn) (to netip.AddrPort, _ error) {
	err := control(c, func(fd int) error {
		// There is no wrapper for a sockaddr_in; this one's buffer is large enough.
		m, err := unix.GetsockoptIPv6Mreq(fd, unix.SOL_IP, unix.SO_ORIGINAL_DST)
		if err == nil {
			to = netip.AddrPortFrom(netip.AddrFrom4([4]byte(m.Multiaddr[4:8])), binary.BigEndian.Uint16(m.Multiaddr[2:4]))
		}
		return err
	})
	return to, err
}

// reset aborts c and discards unsent data, so that its peer cannot mistake the end for a complete message.
func reset(c *net.TCPConn) {
	_ = errors.Join(c.SetLinger(0), c.Close()) // it may be closed already
}
