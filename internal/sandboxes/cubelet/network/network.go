// Package network gives each sandbox its own network namespace, connected to the host by a veth pair.
//
// A sandbox can reply to its host and reach what its policy permits, which by default is nothing. It can
// never connect to another sandbox, the control plane or, except for DNS and the egress proxy, the host. This
// holds even without the nftables rules; see barrier.go.
//
// The package modifies only interfaces, namespaces and tables that carry this cubelet's tag. It enables IP
// forwarding when a policy first needs it.
package network

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
)

const (
	netnsDir         = "/run/netns"
	sandboxInterface = "eth0" // the sandbox's end of its veth pair
	firstSlot        = 2      // after the network address and the gateway
)

// ErrTaken is returned by Create if another program claimed the address after Reserve chose it.
var ErrTaken = errors.New("another program has taken the address")

var errExhausted = errors.New("no address is free")

// Pool allocates the IP addresses (IPAM) and networks of one cubelet. It is safe
// for concurrent use, but calls about the same network must not overlap.
type Pool struct {
	// Log receives background errors. Set it before the first call.
	Log *slog.Logger
	// MaxSandboxes is the number of sandboxes that share the conntrack table. Set it before the first call.
	MaxSandboxes int
	// Observe, if not nil, receives the sandboxes' events. Set it before Open.
	Observe func(Event)

	timing  timing
	flows   flowLimits
	budget  flowBudget
	tag     string
	subnet  netip.Prefix
	control []uint16

	changing  sync.Mutex // held while rules are changed
	batch     batcher
	conntrack *conntrackFlusher
	direct    *conntrackFlusher // spares the connections to the egress proxy
	refill    wake.Signal       // wakes KeepSpares
	mtu       atomic.Int32      // for new networks

	base     string      // the script of the table without policies; set by Open
	watch    *tableWatch // set by Open
	packets  *packetLog  // set by Open
	recovery recovery

	unansweredBefore []int // the set "unanswered" that Open has replaced

	mu       sync.Mutex
	used     map[int]bool
	hasRules map[int]bool // slots that may have their own chain
	next     int          // next slot to try, so that addresses are not reused immediately
	spares   []*spare     // oldest first

	resolvers map[int]*resolver   // by slot; guarded by mu
	grants    map[int]chainParams // the policies in force, by slot; guarded by mu
}

// Network identifies a sandbox's network.
type Network struct {
	Slot int    `json:"slot"`
	Name string `json:"name"` // namespace name
	IP   string `json:"ip"`   // sandbox address
}

// Path returns the path of the namespace's bind mount.
func (n Network) Path() string { return filepath.Join(netnsDir, n.Name) }

// New returns the pool of the cubelet with the given tag of four hex digits. Each sandbox gets one address
// of subnet, whose first host address is the shared gateway. control lists the control plane's ports, which
// no policy can allow in a private network.
func New(tag string, subnet netip.Prefix, control ...uint16) *Pool {
	p := &Pool{
		tag: tag, subnet: subnet.Masked(), control: control, conntrack: newConntrackFlusher(deleteConnections), refill: wake.New(),
		used: map[int]bool{}, hasRules: map[int]bool{}, next: firstSlot,
		Log: slog.New(slog.DiscardHandler), timing: defaultTiming, flows: defaultFlows, resolvers: map[int]*resolver{},
		budget: flowBudget{usage: conntrackUsage}, grants: map[int]chainParams{},
	}
	p.direct = newConntrackFlusher(p.deleteDirectConnections)
	p.mtu.Store(maxMTU)
	return p
}

func (p *Pool) slots() int           { return 1<<(32-p.subnet.Bits()) - 1 } // the last is the broadcast address
func (p *Pool) link(slot int) string { return fmt.Sprintf("%s%d", p.prefix(), slot) }
func (p *Pool) prefix() string       { return "pd" + p.tag + "-" }
func (p *Pool) table() string        { return "paddock_" + p.tag }
func (p *Pool) name(id string) string {
	return "paddock-" + p.tag + "-" + id
}

func (p *Pool) address(slot int) netip.Addr {
	b := p.subnet.Addr().As4()
	n := uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3])
	n += uint32(slot)
	return netip.AddrFrom4([4]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)})
}

// Gateway returns the host's address as seen from sandboxes.
func (p *Pool) Gateway() netip.Addr { return p.address(1) }

// Reserve allocates a network for sandbox id, preferring a spare. It creates nothing; Create, Release or
// Destroy must follow. It skips addresses that this machine already has a route to, since they belong to
// its network or to another cubelet.
func (p *Pool) Reserve(id string) (Network, error) {
	p.mu.Lock()
	n, ok := p.reserveSpareLocked(id)
	p.mu.Unlock()
	if ok {
		return n, nil
	}
	taken, err := p.taken()
	if err != nil {
		return Network{}, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if n, ok := p.reserveSpareLocked(id); ok { // a new spare may have taken the last address
		return n, nil
	}
	if n, err = p.chooseLocked(taken); err != nil {
		return Network{}, err
	}
	n.Name = p.name(id)
	return n, nil
}

// chooseLocked marks the next free address as used. The network has no name yet.
func (p *Pool) chooseLocked(taken []netip.Prefix) (Network, error) {
	if covers(taken, p.Gateway()) {
		// The host would take that address for itself, and it is often the router's.
		return Network{}, fmt.Errorf("%w in %s: an existing route on this machine covers its gateway %s; choose another cubelet.subnet",
			errExhausted, p.subnet, p.Gateway())
	}
	last := p.slots()
	for range last - firstSlot {
		slot := p.next
		if p.next++; p.next >= last {
			p.next = firstSlot
		}
		ip := p.address(slot)
		if p.used[slot] || covers(taken, ip) {
			continue
		}
		p.used[slot] = true
		return Network{Slot: slot, IP: ip.String()}, nil
	}
	return Network{}, fmt.Errorf("%w in %s: all are used by sandboxes or covered by other routes on this machine", errExhausted, p.subnet)
}

// Adopt marks a network created by an earlier process as used.
func (p *Pool) Adopt(n Network) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used[n.Slot] = true
}

// Release frees a reserved network for which Create was not called.
func (p *Pool) Release(n Network) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.spares {
		if s.Network == n {
			s.owner = ""
			return
		}
	}
	delete(p.used, n.Slot)
}

// dump reads a kernel table, retrying if the table changes during the read.
func dump[T any](read func() ([]T, error)) (list []T, err error) {
	for range 10 {
		if list, err = read(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return list, err
}

func covers(list []netip.Prefix, ip netip.Addr) bool {
	return slices.ContainsFunc(list, func(d netip.Prefix) bool { return d.Contains(ip) })
}

// Create sets up a reserved network. It returns ErrTaken if the address is no longer free.
func (p *Pool) Create(n Network) error {
	if s := p.takeSpare(n); s != nil {
		if s.err == nil && s.mtu == p.mtu.Load() && p.label(s) == nil {
			return nil
		}
		if err := p.remove(n.Name, p.link(n.Slot)); err != nil {
			return err
		}
		if err := p.build(n); err != nil {
			return err
		}
		return p.label(s)
	}
	return p.build(n)
}

func (p *Pool) build(n Network) error {
	if err := createNamespace(n.Name); err != nil {
		return fmt.Errorf("network namespace %s: %w", n.Name, err)
	}
	handle, err := netns.GetFromName(n.Name)
	if err != nil {
		return err
	}
	defer handle.Close()
	ip, gateway := p.address(n.Slot), p.Gateway()
	hostMAC, mac := macAddress(0x02, ip), macAddress(0x06, ip)
	veth := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: p.link(n.Slot), HardwareAddr: hostMAC, MTU: int(p.mtu.Load())},
		PeerName:  sandboxInterface, PeerHardwareAddr: mac, PeerNamespace: netlink.NsFd(handle),
	}
	if err := netlink.LinkAdd(veth); err != nil {
		return fmt.Errorf("veth %s: %w", veth.Name, err)
	}
	if err := p.setUpHostEnd(veth.Name, ip, mac); err != nil {
		return fmt.Errorf("veth %s: %w", veth.Name, err)
	}
	h, err := netlink.NewHandleAt(handle, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer h.Close()
	if err := setUpSandboxEnd(h, ip, gateway, hostMAC); err != nil {
		return fmt.Errorf("sandbox's end of veth %s: %w", veth.Name, err)
	}
	return nil
}

// setUpHostEnd configures the host's end of the veth. The route claims the address: the kernel allows one
// route per destination and removes it with the link.
func (p *Pool) setUpHostEnd(name string, ip netip.Addr, mac net.HardwareAddr) error {
	// The link carries IPv4 only.
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/"+name+"/disable_ipv6", []byte("1"), 0o644); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	link, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	if err := InstallBarrier(link); err != nil {
		return err
	}
	if err := netlink.AddrAdd(link, &netlink.Addr{IPNet: hostPrefix(p.Gateway())}); err != nil {
		return fmt.Errorf("address %s: %w", p.Gateway(), err)
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return err
	}
	err = netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: hostPrefix(ip), Scope: netlink.SCOPE_LINK, Src: p.Gateway().AsSlice()})
	if errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("%s: %w", ip, ErrTaken)
	}
	if err != nil {
		return fmt.Errorf("route to %s: %w", ip, err)
	}
	return addPermanentNeighbor(nil, link, ip, mac)
}

// setUpSandboxEnd configures the sandbox's end of the veth. The runtime copies this configuration at
// startup, including the neighbor entry, so the first reply does not wait for ARP.
func setUpSandboxEnd(h *netlink.Handle, ip, gateway netip.Addr, hostMAC net.HardwareAddr) error {
	lo, err := h.LinkByName("lo")
	if err == nil {
		err = h.LinkSetUp(lo)
	}
	if err != nil {
		return fmt.Errorf("lo: %w", err)
	}
	link, err := h.LinkByName(sandboxInterface)
	if err != nil {
		return err
	}
	if err := h.AddrAdd(link, &netlink.Addr{IPNet: hostPrefix(ip)}); err != nil {
		return fmt.Errorf("address %s: %w", ip, err)
	}
	if err := h.LinkSetUp(link); err != nil {
		return err
	}
	if err := h.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: hostPrefix(gateway), Scope: netlink.SCOPE_LINK}); err != nil {
		return fmt.Errorf("route to the gateway: %w", err)
	}
	if err := h.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: gateway.AsSlice()}); err != nil {
		return fmt.Errorf("default route: %w", err)
	}
	return addPermanentNeighbor(h, link, gateway, hostMAC)
}

func addPermanentNeighbor(h *netlink.Handle, link netlink.Link, ip netip.Addr, mac net.HardwareAddr) error {
	if h == nil {
		h = &netlink.Handle{}
	}
	n := &netlink.Neigh{LinkIndex: link.Attrs().Index, Family: netlink.FAMILY_V4, State: netlink.NUD_PERMANENT, IP: ip.AsSlice(), HardwareAddr: mac}
	if err := h.NeighSet(n); err != nil {
		return fmt.Errorf("neighbor %s: %w", ip, err)
	}
	return nil
}

// macAddress derives a MAC address for one end of the veth of ip. kind is the first octet, with the locally
// administered bit set.
func macAddress(kind byte, ip netip.Addr) net.HardwareAddr {
	b := ip.As4()
	return net.HardwareAddr{kind, 0x70, b[0], b[1], b[2], b[3]}
}

func hostPrefix(ip netip.Addr) *net.IPNet {
	return &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(32, 32)}
}

// createNamespace creates a named namespace without leaving a thread in it.
func createNamespace(name string) error {
	if err := shareDir(netnsDir); err != nil {
		return err
	}
	path := filepath.Join(netnsDir, name)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDONLY, 0o444)
	if err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	if err := mountNewNamespace(path); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// mountNewNamespace creates a namespace and mounts it at path.
func mountNewNamespace(path string) error {
	return child.OnDisposableThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		// This applies to the new namespace, and must precede the creation of its links.
		if err := os.WriteFile("/proc/sys/net/ipv6/conf/default/disable_ipv6", []byte("1"), 0o644); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return unix.Mount(fmt.Sprintf("/proc/self/task/%d/ns/net", unix.Gettid()), path, "none", unix.MS_BIND, "")
	})
}

// ruleUpdateTimeout bounds an update or removal of one sandbox's rules.
const ruleUpdateTimeout = 15 * time.Second

// Destroy removes a network and its rules, even if partly created, and frees its address.
func (p *Pool) Destroy(n Network) error {
	p.takeSpare(n)
	if err := p.remove(n.Name, p.link(n.Slot)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), ruleUpdateTimeout)
	defer cancel()
	if err := p.denyAll(ctx, n); err != nil {
		return err
	}
	p.Release(n)
	return nil
}

func (p *Pool) remove(name, link string) error {
	if l, err := netlink.LinkByName(link); err == nil {
		if err := netlink.LinkDel(l); err != nil && !errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("veth %s: %w", link, err)
		}
	} else if gone := (netlink.LinkNotFoundError{}); !errors.As(err, &gone) {
		return fmt.Errorf("veth %s: %w", link, err)
	}
	return removeNamespace(name)
}

func removeNamespace(name string) error {
	path := filepath.Join(netnsDir, name)
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("network namespace %s: %w", name, err)
	}
	return ignore.NotExist(os.Remove(path))
}

// Sweep removes all namespaces and links with this cubelet's tag, except those in keep.
func (p *Pool) Sweep(keep []Network) error {
	names, links := map[string]bool{}, map[string]bool{}
	for _, n := range keep {
		names[n.Name], links[p.link(n.Slot)] = true, true
	}
	var errs []error
	list, err := dump(netlink.LinkList)
	if err != nil {
		return err
	}
	for _, l := range list {
		if name := l.Attrs().Name; strings.HasPrefix(name, p.prefix()) && !links[name] {
			if err := netlink.LinkDel(l); err != nil && !errors.Is(err, unix.ENODEV) {
				errs = append(errs, fmt.Errorf("veth %s: %w", name, err))
			}
		}
	}
	entries, err := os.ReadDir(netnsDir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), p.name("")) && !names[e.Name()] {
			errs = append(errs, removeNamespace(e.Name()))
		}
	}
	return errors.Join(errs...)
}
