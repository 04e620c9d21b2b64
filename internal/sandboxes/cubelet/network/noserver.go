package network

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// observeQuery handles a query that a sandbox without a resolver sent to ResolverIP. The rules have
// rejected it, so the name gets on record without a socket or a conntrack entry for that sandbox.
func (p *Pool) observeQuery(sandbox netip.Addr, packet []byte) {
	name, ok := queriedName(packet)
	if ok {
		p.Observe(Event{Sandbox: sandbox, Protocol: "dns", Name: name, Blocked: true})
	}
	// The kernel sends an address only one ICMP error a second. Without one, the client waits for its timeout.
	if reply := portUnreachable(packet); reply != nil {
		if fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW); err == nil {
			_ = unix.Sendto(fd, reply, 0, &unix.SockaddrInet4{Addr: sandbox.As4()})
			_ = unix.Close(fd)
		}
	}
}

const (
	plainIPv4                      = 0x45 // the first byte of a header without options
	ipHeader, udpHeader, dnsHeader = 20, 8, 12
)

// queriedName returns the name in a packet with a DNS query.
func queriedName(packet []byte) (netpolicy.Domain, bool) {
	if len(packet) < ipHeader+udpHeader || packet[0] != plainIPv4 {
		return "", false
	}
	text, _, err := dns.UnpackDomainName(packet[ipHeader+udpHeader:], dnsHeader)
	name, ok := netpolicy.ParseDomain(text)
	return name, err == nil && ok && !name.Wildcard()
}

// portUnreachable returns the ICMP error for a redirected query, as an IPv4 packet, or nil.
func portUnreachable(query []byte) []byte {
	if len(query) < ipHeader+udpHeader || query[0] != plainIPv4 {
		return nil
	}
	server, quoted := netip.MustParseAddr(ResolverIP).AsSlice(), slices.Clone(query[:ipHeader+udpHeader])
	copy(quoted[16:], server)
	binary.BigEndian.PutUint16(quoted[ipHeader+2:], 53)
	setChecksum(quoted[:ipHeader], 10)
	message := append([]byte{3, 3, 0, 0, 0, 0, 0, 0}, quoted...)
	setChecksum(message, 2)
	// The kernel fills in the length, ID and checksum.
	return slices.Concat([]byte{plainIPv4, 0, 0, 0, 0, 0, 0, 0, 64, unix.IPPROTO_ICMP, 0, 0}, server, query[12:16], message)
}

// setChecksum stores the checksum of RFC 1071 at an offset of b, whose length is even.
func setChecksum(b []byte, offset int) {
	clear(b[offset : offset+2])
	var sum uint32
	for word := range slices.Chunk(b, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
		sum = sum&0xffff + sum>>16
	}
	binary.BigEndian.PutUint16(b[offset:], ^uint16(sum))
}
