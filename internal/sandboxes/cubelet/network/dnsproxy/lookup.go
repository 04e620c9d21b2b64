package dnsproxy

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	exchangeTimeout = 3 * time.Second // per server; clients usually wait for 5 s
	maxAliases      = 16              // CNAME records in one chain
	maxRecords      = 64              // at the end of the chain
	maxTTL          = 3600            // seconds
)

// Answer is the response to a query. The zero value means that the name has no record of the requested
// type.
type Answer struct {
	Rcode   int
	Records []dns.RR      // the CNAME chain in order, then the records at its end
	TTL     time.Duration // the shortest in the chain, at most an hour; all Records have it
	Blocked string        // why something was withheld, sent as an extended error (RFC 8914)
}

// Aliases returns the targets of the CNAME chain, in lower case without the final dot.
func (a *Answer) Aliases() (names []string) {
	for _, r := range a.Records {
		if c, ok := r.(*dns.CNAME); ok {
			names = append(names, strings.TrimSuffix(dns.CanonicalName(c.Target), "."))
		}
	}
	return names
}

// KeepAddresses removes the addresses that keep rejects, and returns the others.
func (a *Answer) KeepAddresses(keep func(netip.Addr) bool) (kept []netip.Addr) {
	a.Records = slices.DeleteFunc(a.Records, func(r dns.RR) bool {
		record, ok := r.(*dns.A)
		if !ok {
			return false
		}
		if ip, ok := netip.AddrFromSlice(record.A.To4()); ok && keep(ip) {
			kept = append(kept, ip)
			return false
		}
		a.Blocked = "the name has private or reserved addresses"
		return true
	})
	return kept
}

// Lookup queries the servers in order until one returns an answer or NXDOMAIN. It drops records outside the
// CNAME chain of name.
func Lookup(ctx context.Context, servers []netip.Addr, name string, qtype uint16) (Answer, error) {
	name = dns.CanonicalName(name)
	err := errors.New("no name server is allowed")
	for _, server := range servers {
		var reply *dns.Msg
		if reply, err = exchange(ctx, "udp", server, name, qtype); reply != nil && reply.Truncated {
			reply, err = exchange(ctx, "tcp", server, name, qtype)
		}
		switch {
		case err != nil:
		case reply.Rcode == dns.RcodeNameError:
			return Answer{Rcode: dns.RcodeNameError}, nil
		case reply.Rcode == dns.RcodeSuccess:
			return chain(reply.Answer, name, qtype)
		default:
			err = fmt.Errorf("%s returned %s", server, dns.RcodeToString[reply.Rcode])
		}
	}
	return Answer{}, fmt.Errorf("look up %s: %w", name, err)
}

// Responds reports whether any of the servers responds to a query for the root, which depends on no domain's own servers.
func Responds(ctx context.Context, servers []netip.Addr) bool {
	for _, server := range servers {
		// A local stub, such as that of systemd-resolved, replies with SERVFAIL while its own servers are away.
		if reply, _ := exchange(ctx, "udp", server, ".", dns.TypeNS); reply != nil && reply.Rcode != dns.RcodeServerFailure {
			return true
		}
	}
	return false
}

func exchange(ctx context.Context, transport string, server netip.Addr, name string, qtype uint16) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	client := dns.Client{Net: transport, Timeout: exchangeTimeout}
	conn, err := client.DialContext(ctx, netip.AddrPortFrom(server, 53).String())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // the library honors deadlines but not cancellation
	reply, _, err := client.ExchangeWithConnContext(ctx, new(dns.Msg).SetQuestion(name, qtype).SetEdns0(udpSize, false), conn)
	return reply, err
}

// chain follows the CNAME records from name, in whatever order they came.
func chain(records []dns.RR, name string, qtype uint16) (Answer, error) {
	var a Answer
	for range maxAliases + 1 {
		var alias *dns.CNAME
		var found []dns.RR
		for _, r := range records {
			h := r.Header()
			if h.Class != dns.ClassINET || !strings.EqualFold(h.Name, name) {
				continue
			}
			if h.Rrtype == qtype {
				found = append(found, r)
			} else if c, ok := r.(*dns.CNAME); ok {
				alias = c
			}
		}
		if alias == nil {
			a.Records = append(a.Records, found[:min(len(found), maxRecords)]...)
			a.TTL = normalizeTTLs(a.Records)
			return a, nil
		}
		a.Records, name = append(a.Records, alias), alias.Target
	}
	return Answer{}, fmt.Errorf("look up %s: more than %d CNAME records in a chain", name, maxAliases)
}

// normalizeTTLs gives all records the shortest TTL among them, and returns it.
func normalizeTTLs(records []dns.RR) time.Duration {
	if len(records) == 0 {
		return 0
	}
	ttl := uint32(maxTTL)
	for _, r := range records {
		ttl = min(ttl, r.Header().Ttl)
	}
	for _, r := range records {
		r.Header().Ttl = ttl
	}
	return time.Duration(ttl) * time.Second
}
