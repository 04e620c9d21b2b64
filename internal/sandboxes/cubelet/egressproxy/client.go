package egressproxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

const (
	httpPort, httpsPort = 80, 443

	// headerTimeout bounds a TLS handshake, and the header of a request.
	headerTimeout = time.Minute
	// greetingTimeout is the wait for a name that only the log needs. In some protocols the server speaks first.
	greetingTimeout = 5 * time.Second
	// authorityTimeout is the wait for the CA, which a restarted cubelet must get from the master.
	authorityTimeout = 30 * time.Second
)

// accessDenied is a TLS record with the fatal alert access_denied.
var accessDenied = []byte{21, 3, 3, 0, 2, 2, 49}

// client is a connection from a sandbox. It counts its bytes.
type client struct {
	net.Conn
	tcp     *net.TCPConn
	sandbox *sandbox
	dialed  netip.AddrPort
	name    netpolicy.Domain // from the ClientHello or the first request; may be empty
	unread  []byte           // what was read to find name
	meter   *meter

	releaseLease func()
	writing      sync.Mutex
	closeOnce    sync.Once
}

// admit returns nil if the connection was not redirected, or is one too many.
func (s *sandbox) admit(tcp *net.TCPConn) *client {
	dialed, err := originalDestination(tcp)
	if err != nil || dialed.Port() != httpPort && dialed.Port() != httpsPort {
		return nil
	}
	m := s.ledger.open(dialed)
	if !s.clients.acquire() {
		m.note("", errLimit)
		m.close("")
		return nil
	}
	c := &client{Conn: tcp, tcp: tcp, sandbox: s, dialed: dialed, meter: m, releaseLease: func() {}}
	c.keepWhile(func(*config) bool { return true })
	return c
}

// keepWhile replaces the condition under which the connection stays open.
func (c *client) keepWhile(valid func(*config) bool) {
	previous := c.releaseLease
	c.releaseLease = c.sandbox.hold(valid, func() { reset(c.tcp) })
	previous()
}

func (c *client) Read(p []byte) (n int, err error) {
	if len(c.unread) == 0 {
		n, err = c.tcp.Read(p)
	} else if n = copy(p, c.unread); n < len(c.unread) {
		c.unread = c.unread[n:]
	} else {
		c.unread = nil
	}
	c.meter.sent.Add(int64(n))
	return n, err
}

func (c *client) Write(p []byte) (int, error) {
	c.meter.received.Add(int64(len(p))) // first, so that the log has whatever the sandbox has seen
	c.writing.Lock()
	defer c.writing.Unlock()
	return c.tcp.Write(p)
}

// awaitWrite waits while a Write is blocked.
func (c *client) awaitWrite() {
	c.writing.Lock()
	defer c.writing.Unlock()
}

func (c *client) CloseWrite() error { return c.tcp.CloseWrite() }

func (c *client) Close() error {
	c.closeOnce.Do(func() {
		c.releaseLease()
		c.meter.close(c.name)
		c.sandbox.clients.release()
	})
	return c.tcp.Close()
}

// serve finds the connection's name, and then refuses it, relays it, or serves its requests.
func (c *client) serve() {
	wait := headerTimeout
	if config := c.sandbox.config.Load(); config.ignoresNames(c.dialed) && !config.isPlaceholder(c.dialed.Addr()) {
		wait = greetingTimeout
	}
	_ = c.SetReadDeadline(time.Now().Add(wait)) // fails only on a closed connection, as do the calls below
	g := readGreeting(c.tcp, c.dialed.Port())
	_ = c.SetReadDeadline(time.Time{})
	c.name, c.unread = g.name, g.data

	config := c.sandbox.config.Load()
	if g.http && config.Policy.Freezes(c.name) {
		c.serveDownloads(c)
		return
	}
	// The upstream proxy may take plain HTTP only request by request.
	if g.http && (!config.ignoresNames(c.dialed) || c.sandbox.server.proxy.serves(target{ip: c.dialed.Addr(), port: httpPort})) {
		if g.http2 {
			c.serveHTTP2(c)
		} else {
			c.serveHTTP1(c, probe{})
		}
		return
	}
	to, err := config.route(c.name, c.dialed)
	switch {
	case err != nil:
	case config.decrypts(c.name, c.dialed):
		if err = c.decrypt(to, g.protocols); err == nil {
			return
		}
	default:
		err = c.passThrough(to, g.http)
	}
	if err != nil {
		c.meter.note(c.name, err)
		if g.tls && (refusalOf(err).verdict == Blocked || refusalOf(err).status == http.StatusForbidden) {
			_, _ = c.tcp.Write(accessDenied)
		} else {
			_ = c.tcp.SetLinger(0)
		}
	}
	_ = c.Close()
}

// passThrough connects to the server and relays the connection unchanged.
func (c *client) passThrough(to target, isHTTP bool) error {
	c.keepWhile(func(next *config) bool {
		_, err := next.route(c.name, c.dialed)
		return err == nil && !next.decrypts(c.name, c.dialed) && (!isHTTP || next.ignoresNames(c.dialed))
	})
	server, err := c.sandbox.dial(c.sandbox.ctx, to, false)
	if err != nil {
		return err
	}
	defer server.Close()
	c.meter.note(c.name, nil)
	c.relay(server)
	return nil
}

// decrypt answers the ClientHello with a certificate from the sandbox's CA, and serves the requests.
func (c *client) decrypt(to target, offered []string) error {
	c.keepWhile(func(next *config) bool {
		_, err := next.route(c.name, c.dialed)
		return err == nil && next.decrypts(c.name, c.dialed)
	})
	issuer, err := c.sandbox.awaitIssuer()
	if err != nil {
		return err
	}
	certificate, err := issuer.certificate(c.name, time.Now())
	if err != nil {
		return errNoAuthority
	}
	frozen := c.sandbox.config.Load().Policy.Freezes(c.name)
	protocols, first := []string{protocolHTTP1}, probe{}
	if !frozen {
		protocols, first = c.sandbox.negotiate(to, offered)
	}
	decrypted := tls.Server(c, &tls.Config{
		Certificates: []tls.Certificate{certificate}, NextProtos: protocols,
		SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
	})
	_ = c.SetDeadline(time.Now().Add(headerTimeout))
	if err := decrypted.Handshake(); err != nil {
		if first.conn != nil {
			_ = first.conn.Close()
		}
		return cmp.Or(first.err, handshakeRefusal(err)) // the program may have given up on a slow server
	}
	_ = c.SetDeadline(time.Time{})
	c.meter.unused = errUnused // some programs check the certificate after the handshake
	switch {
	case frozen:
		c.serveDownloads(decrypted)
	case decrypted.ConnectionState().NegotiatedProtocol == protocolHTTP2:
		c.serveHTTP2(decrypted)
	default:
		go c.serveHTTP1(decrypted, first) // without the large stack of the handshake
	}
	return nil
}

func (s *sandbox) awaitIssuer() (*issuer, error) {
	ctx, cancel := context.WithTimeout(s.ctx, authorityTimeout)
	defer cancel()
	for {
		c := s.config.Load()
		if c.issuer != nil {
			return c.issuer, nil
		}
		select {
		case <-c.replaced:
		case <-ctx.Done():
			return nil, errNoAuthority
		}
	}
}
