package rig

import (
	"io"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/test/testkit"
)

// upstream is a company's proxy on loopback. It serves only CONNECT.
type upstream struct {
	tb      testing.TB
	address string

	mu      sync.Mutex
	server  *http.Server
	tunnels []net.Conn
}

func newUpstream(tb testing.TB) *upstream {
	u := &upstream{tb: tb, address: "127.0.0.1:0"}
	u.start()
	tb.Cleanup(u.stop)
	return u
}

func (u *upstream) start() {
	l, err := net.Listen("tcp4", u.address)
	testkit.Must(u.tb, err)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.address, u.server = l.Addr().String(), &http.Server{Handler: u}
	go u.server.Serve(l) //nolint:errcheck // It ends at stop.
}

// stop ends the proxy as a kill would, with all of its tunnels.
func (u *upstream) stop() {
	u.mu.Lock()
	defer u.mu.Unlock()
	testkit.Must(u.tb, u.server.Close())
	for _, c := range u.tunnels {
		_ = c.Close() // It may have ended.
	}
	u.tunnels = nil
}

func (u *upstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	far, err := net.Dial("tcp4", r.Host)
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	defer far.Close()
	near, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer near.Close()
	u.mu.Lock()
	u.tunnels = append(u.tunnels, near)
	u.mu.Unlock()
	if _, err := io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n"); err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(far, near) // Either side may end the tunnel.
		_ = far.Close()
	}()
	_, _ = io.Copy(near, far)
}
