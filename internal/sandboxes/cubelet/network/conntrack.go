package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// conntrackFlusher deletes conntrack entries. Each deletion scans the machine's whole table, so it runs one
// scan at a time and batches the waiting requests.
type conntrackFlusher struct {
	token         chan struct{} // held during a scan
	deleteEntries func([]netip.Addr) error

	mu      sync.Mutex
	waiting []*flushRequest
}

// flushRequest is a request to delete the entries of one address.
type flushRequest struct {
	ip   netip.Addr
	done bool // guarded by conntrackFlusher.token
	err  error
}

func newConntrackFlusher(deleteEntries func([]netip.Addr) error) *conntrackFlusher {
	f := &conntrackFlusher{token: make(chan struct{}, 1), deleteEntries: deleteEntries}
	f.token <- struct{}{}
	return f
}

// flush deletes the conntrack entries of the connections that originate at ip.
func (f *conntrackFlusher) flush(ctx context.Context, ip netip.Addr) error {
	req := &flushRequest{ip: ip}
	f.mu.Lock()
	f.waiting = append(f.waiting, req)
	f.mu.Unlock()
	select {
	case <-f.token:
	case <-ctx.Done():
		return fmt.Errorf("connections of %s: %w", ip, ctx.Err()) // the next scan still deletes them
	}
	defer func() { f.token <- struct{}{} }()
	if req.done {
		return req.err
	}
	f.mu.Lock()
	all := f.waiting
	f.waiting = nil
	f.mu.Unlock()
	ips := make([]netip.Addr, len(all))
	for i, r := range all {
		ips[i] = r.ip
	}
	err := f.deleteEntries(ips)
	if err != nil {
		err = fmt.Errorf("closing the connections of %d sandboxes, including %s: %w", len(ips), ip, err)
	}
	for _, r := range all {
		r.done, r.err = true, err
	}
	return err
}

const (
	conntrackTimeout = 5 * time.Second // per netlink response
	maxScanAttempts  = 3               // a scan fails if the table changes meanwhile
)

// deleteConnections deletes the conntrack entries whose source is one of ips.
func deleteConnections(ips []netip.Addr) error { return deleteFlows(flowFilter{sources: ips}) }

// deleteDirectConnections is deleteConnections except for those to the egress proxy.
func (p *Pool) deleteDirectConnections(ips []netip.Addr) error {
	return deleteFlows(flowFilter{sources: ips, except: netip.AddrPortFrom(p.Gateway(), proxyPort)})
}

// flowFilter selects the flows from sources, unless they end at except.
type flowFilter struct {
	sources []netip.Addr
	except  netip.AddrPort
}

func (f flowFilter) MatchConntrackFlow(flow *netlink.ConntrackFlow) bool {
	from, _ := netip.AddrFromSlice(flow.Forward.SrcIP.To4())
	to, _ := netip.AddrFromSlice(flow.Reverse.SrcIP.To4())
	return slices.Contains(f.sources, from) && netip.AddrPortFrom(to, flow.Reverse.SrcPort) != f.except
}

func deleteFlows(filter flowFilter) error {
	h, err := netlink.NewHandle(unix.NETLINK_NETFILTER)
	if isConntrackUnsupported(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer h.Close()
	if err := h.SetSocketTimeout(conntrackTimeout); err != nil {
		return err
	}
	for range maxScanAttempts {
		if _, err = h.ConntrackDeleteFilters(netlink.ConntrackTable, unix.AF_INET, filter); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	if isConntrackUnsupported(err) {
		return nil
	}
	return err
}

// isConntrackUnsupported reports whether err means that the kernel has no connection tracking.
func isConntrackUnsupported(err error) bool {
	unsupported := []error{unix.ENOENT, unix.EOPNOTSUPP, unix.EPROTONOSUPPORT, unix.EAFNOSUPPORT}
	return slices.ContainsFunc(unsupported, func(e error) bool { return errors.Is(err, e) })
}
