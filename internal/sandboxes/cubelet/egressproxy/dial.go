package egressproxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/outbound"
)

const (
	dialTimeout    = time.Minute     // for all addresses of a name
	attemptTimeout = 5 * time.Second // for one, if there is another to try
)

// stream is a connection whose directions end separately.
type stream interface {
	net.Conn
	CloseWrite() error
}

// serverConn is a connection to a server. It is reset when the policy no longer allows it.
type serverConn struct {
	stream  // tcp, or TLS over it
	tcp     *net.TCPConn
	release func()

	via    *url.URL // the upstream proxy, if any
	origin string   // set unless that is a tunnel: what it needs before the path of each request
}

func (c *serverConn) Close() error {
	c.release()
	return c.stream.Close()
}

// dial is the only way to a server. It checks the very address that it connects to, unless the upstream
// proxy resolves the name. plain says that the caller sends HTTP/1 requests without TLS.
func (s *sandbox) dial(ctx context.Context, to target, plain bool) (_ *serverConn, err error) {
	if !s.servers.acquire() {
		return nil, errLimit
	}
	defer func() {
		if err != nil {
			s.servers.release()
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	ips, allows, err := s.config.Load().candidates(ctx, to)
	if err != nil {
		return nil, err
	}
	err = errLookup
	for i, ip := range ips {
		if !allows(s.config.Load(), ip) {
			if err = errPolicy; ip.IsValid() && outbound.Private(ip) {
				err = errAddress
			}
			continue
		}
		if s.dials.Wait(ctx) != nil {
			return nil, errConnect
		}
		timeout := attemptTimeout
		if i == len(ips)-1 {
			timeout = dialTimeout
		}
		var c *serverConn
		if c, err = s.server.connect(ctx, target{to.name, ip, to.port}, plain, timeout); err == nil {
			release := s.hold(func(next *config) bool { return allows(next, ip) }, func() { reset(c.tcp) })
			c.release = sync.OnceFunc(func() {
				release()
				s.servers.release()
				if c.via != nil {
					s.leftUpstream.Store(true)
				}
			})
			return c, nil
		}
	}
	return nil, err
}

// candidates returns the addresses of a target, and a test of whether this or a later configuration allows one.
func (c *config) candidates(ctx context.Context, to target) (ips []netip.Addr, allows func(*config, netip.Addr) bool, err error) {
	byName, a := !to.ip.IsValid(), answer{ips: []netip.Addr{to.ip}}
	if byName && c.Policy.SendsName(to.name, to.port) {
		allows, err = c.checkSentName(to)
		return a.ips, allows, err // one attempt, without an address
	}
	if byName {
		if a, err = c.resolver.lookup(to.name); err != nil {
			return nil, nil, err
		}
	}
	// exempt reports whether ip may be an address of a denied domain.
	exempt := func(c *config, ip netip.Addr) bool {
		return c.allowsAnyName(ip) || to.name != "" && (c.Policy.CheckNames || c.Policy.Lists(to.name, to.port))
	}
	var cleared []netip.Addr
	for _, ip := range a.ips {
		if exempt(c, ip) {
			continue
		}
		if err := c.checkDenied(ctx, ip); err == nil {
			cleared = append(cleared, ip)
		} else if !errors.Is(err, errPolicy) {
			return nil, nil, err
		}
	}
	allowed, denied, ports := c.Policy.AllowNames, c.Policy.DenyNames, c.Policy.AllowPorts
	return a.ips, func(next *config, ip netip.Addr) bool {
		return next.reachesResolved(to, a.aliases, ip) && (exempt(next, ip) ||
			slices.Contains(cleared, ip) && slices.Equal(next.Policy.AllowNames, allowed) && slices.Equal(next.Policy.DenyNames, denied) && slices.Equal(next.Policy.AllowPorts, ports))
	}, nil
}

// checkSentName is candidates for a name that the upstream proxy resolves. Only denied networks need its addresses.
func (c *config) checkSentName(to target) (allows func(*config, netip.Addr) bool, _ error) {
	needsAddresses := func(c *config) bool {
		return c.Policy.Override.AppliesTo(to.name) || !c.Policy.Lists(to.name, to.port) && c.Policy.DeniesPublicNetworks()
	}
	var a answer
	if needsAddresses(c) {
		if a, _ = c.resolver.lookup(to.name); len(a.ips) == 0 { // whatever the cause
			return nil, errUnchecked
		}
	}
	return func(next *config, _ netip.Addr) bool {
		denied := func(ip netip.Addr) bool { return !next.reachesResolved(to, nil, ip) }
		return next.Policy.SendsName(to.name, to.port) && (!needsAddresses(next) || len(a.ips) > 0 && !slices.ContainsFunc(a.ips, denied))
	}, nil
}

// connect applies the host's fixed rules, and connects directly or through the upstream proxy.
func (s *server) connect(ctx context.Context, to target, plain bool, timeout time.Duration) (*serverConn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !to.ip.IsValid() {
		return s.connectUpstream(ctx, to, plain)
	}
	address := netip.AddrPortFrom(to.ip, to.port)
	if err := s.checkFixedRules(address); err != nil {
		return nil, err
	}
	if s.proxy.serves(to) {
		return s.connectUpstream(ctx, to, plain)
	}
	return dialTCP(ctx, address.String())
}

func dialTCP(ctx context.Context, address string) (*serverConn, error) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, errConnect
	}
	tcp := c.(*net.TCPConn)
	return &serverConn{stream: tcp, tcp: tcp}, nil
}
