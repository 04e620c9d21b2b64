package proxy

import (
	"bufio"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// relay forwards a request. If only the end of the connection ends the response, as in HTTP/1.0 and after an
// upgrade, it resets a connection that is cut, so that the caller cannot take a part for the whole.
func (p *Proxy) relay(w http.ResponseWriter, r *http.Request) {
	// A WebSocket has a closing frame, which a reset could discard.
	if to := r.Header.Get("Upgrade"); to != "" && !strings.EqualFold(to, "websocket") {
		w = upgrader{w}
	}
	mustReset := !r.ProtoAtLeast(1, 1)
	defer func() {
		if !mustReset {
			return
		}
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_ = reset(conn) // the caller may have left
		}
	}()
	serve.Relay(p.forward).ServeHTTP(w, r) // panics if the body is cut
	mustReset = false
}

// reset closes conn so that its peer gets an error.
func reset(conn net.Conn) error {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn() // Close would announce an orderly end
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // fails only if it is closed already
	}
	return conn.Close()
}

// upgrader hands out its connection as an upgradedConn.
type upgrader struct{ http.ResponseWriter }

func (u upgrader) Unwrap() http.ResponseWriter { return u.ResponseWriter }

func (u upgrader) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffer, err := http.NewResponseController(u.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	return &upgradedConn{Conn: conn}, buffer, nil
}

// upgradedConn is reset by Close, unless CloseWrite has passed on the end of the sandbox's data.
type upgradedConn struct {
	net.Conn
	complete atomic.Bool
}

func (c *upgradedConn) CloseWrite() error {
	c.complete.Store(true)
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported // Close follows
}

func (c *upgradedConn) Close() error {
	if c.complete.Load() {
		return c.Conn.Close()
	}
	return reset(c.Conn)
}
