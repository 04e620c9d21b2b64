package network

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/dnsproxy"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// Event is a new flow that the rules have judged, or a DNS query that was blocked or unanswered. Connections that go
// to the egress proxy cause none.
type Event struct {
	Sandbox  netip.Addr
	Protocol string           // "dns", "tcp", "udp", "icmp" or "other"
	Name     netpolicy.Domain // for a flow, the last name that the sandbox resolved to its address, if known
	To       netip.AddrPort   // zero for a query
	Blocked  bool
	// Unreachable is set if allowing the name, or for a flow the address, would not help.
	Unreachable bool
	// Unanswered is set for a query that the policy allows, while no name server responds to any query.
	Unanswered bool

	continued bool // a TCP segment without SYN, as after a resume or an update
}

// logScript logs the first packet of each flow. A sandbox's flow limits bound the rate of the allowed
// ones, and the set "logged" that of the blocked ones.
const logScript = `
add set inet %[1]s logged { type ipv4_addr; size 65536; flags dynamic, timeout; timeout 10s; }
insert rule inet %[1]s refuse ct state new update @logged { ip saddr limit rate 100/second burst 500 packets } log prefix "blocked" group %[2]d queue-threshold 1
insert rule inet %[1]s to ct status & confirmed == 0 iifname @open log prefix "allowed" group %[2]d queue-threshold 1
`

// startEvents adds the rules that log flows. Sandboxes also work on a kernel that lacks them.
func (p *Pool) startEvents(ctx context.Context) {
	if p.Observe == nil {
		return
	}
	p.packets.close()
	var err error
	if p.packets, err = openPacketLog(p.observePacket); err == nil {
		script := fmt.Sprintf(logScript, p.table(), p.packets.group)
		if err = p.nft(ctx, strings.NewReader(script), "-f", "-"); err == nil {
			p.base += script
			return
		}
	}
	p.Log.WarnContext(ctx, "egress logs will lack the connections that do not pass the egress proxy; the kernel needs nft_log and nfnetlink_log", slog.String("error", err.Error()))
}

// FlushEvents returns when Observe has seen all events so far.
func (p *Pool) FlushEvents() { p.packets.drain() }

func (p *Pool) observePacket(verdict string, packet []byte) {
	e, ok := parsePacket(packet)
	if !ok || !p.subnet.Contains(e.Sandbox) {
		return
	}
	slot := binary.BigEndian.Uint32(e.Sandbox.AsSlice()) - binary.BigEndian.Uint32(p.subnet.Addr().AsSlice())
	to, r := e.To.Addr(), p.resolverOf(Network{Slot: int(slot)})
	if to == p.Gateway() && (e.To.Port() == resolverPort || e.To.Port() == proxyPort) {
		if r == nil && e.Protocol == "udp" {
			p.observeQuery(e.Sandbox, packet)
		}
		return // the redirect has replaced the destination
	}
	if e.Blocked = verdict == "blocked"; e.Blocked {
		if e.continued {
			return
		}
		e.Unreachable = !p.eligible(Policy{Allow: []netip.Prefix{netip.PrefixFrom(to, 32)}}, "", to)
	}
	if r != nil {
		e.Name = r.answered.nameOf(to)
	}
	p.Observe(e)
}

// parsePacket reads the addresses and the port of an IPv4 packet.
func parsePacket(packet []byte) (e Event, ok bool) {
	const tcpFlags, syn = 13, 0x02
	if len(packet) < ipHeader || packet[0]>>4 != 4 {
		return e, false
	}
	payload, port := packet[min(int(packet[0]&0xf)*4, len(packet)):], uint16(0)
	switch protocol := packet[9]; {
	case protocol == unix.IPPROTO_TCP && len(payload) > tcpFlags:
		e.Protocol, port = "tcp", binary.BigEndian.Uint16(payload[2:])
		e.continued = payload[tcpFlags]&syn == 0
	case protocol == unix.IPPROTO_UDP && len(payload) >= 4:
		e.Protocol, port = "udp", binary.BigEndian.Uint16(payload[2:])
	case protocol == unix.IPPROTO_ICMP:
		e.Protocol = "icmp"
	default:
		e.Protocol = "other"
	}
	e.Sandbox, e.To = netip.AddrFrom4([4]byte(packet[12:])), netip.AddrPortFrom(netip.AddrFrom4([4]byte(packet[16:])), port)
	return e, true
}

// observeBlocked reports a query that got no address because of the policy.
func (r *resolver) observeBlocked(name netpolicy.Domain, unreachable bool) {
	if r.pool.Observe != nil {
		r.pool.Observe(Event{Sandbox: r.sets.own, Protocol: "dns", Name: name, Blocked: true, Unreachable: unreachable})
	}
}

// observeOutage reports a failed lookup, unless the name servers work and only the name's own servers do not.
func (r *resolver) observeOutage(ctx context.Context, name netpolicy.Domain, servers []netip.Addr) {
	if r.pool.Observe != nil && !dnsproxy.Responds(ctx, servers) && ctx.Err() == nil {
		r.pool.Observe(Event{Sandbox: r.sets.own, Protocol: "dns", Name: name, Unanswered: true})
	}
}

// maxAnswered bounds answeredNames, which then starts over.
const maxAnswered = 1024

// answeredNames maps addresses to the names that a sandbox last resolved to them.
type answeredNames struct {
	mu    sync.Mutex
	names map[netip.Addr]netpolicy.Domain
}

func (a *answeredNames) add(name netpolicy.Domain, ips []netip.Addr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.names == nil || len(a.names) >= maxAnswered {
		a.names = map[netip.Addr]netpolicy.Domain{}
	}
	for _, ip := range ips {
		a.names[ip] = name
	}
}

func (a *answeredNames) nameOf(ip netip.Addr) netpolicy.Domain {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.names[ip]
}
