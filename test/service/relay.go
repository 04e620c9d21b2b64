package service

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// Relay forwards TCP connections, like a load balancer or a network that can fail.
type Relay struct {
	Addr string

	mu     sync.Mutex
	target string
	conns  map[net.Conn]bool
	silent atomic.Bool
}

// NewRelay returns a relay to target that runs until the test ends.
func NewRelay(tb testing.TB, target string) *Relay {
	tb.Helper()
	l, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", address(0))
	must(tb, err)
	r := &Relay{Addr: l.Addr().String(), target: target, conns: map[net.Conn]bool{}}
	tb.Cleanup(func() {
		_ = l.Close() // ends the loop below
		r.Cut()
	})
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			r.forward(conn)
		}
	}()
	return r
}

// Point sends new connections to target. Open ones stay where they are.
func (r *Relay) Point(target string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.target = target
}

// Cut closes all connections, and closes new ones until the next [Relay.Point].
func (r *Relay) Cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for conn := range r.conns {
		_ = conn.Close() // it may be closed already
	}
	r.target = ""
	clear(r.conns)
}

// Silence drops all traffic from now on and closes nothing, as if the client's machine had lost power.
func (r *Relay) Silence() { r.silent.Store(true) }

func (r *Relay) forward(client net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	server, err := new(net.Dialer).DialContext(context.Background(), "tcp", r.target)
	if err != nil {
		_ = client.Close() // the client sees the failure
		return
	}
	r.conns[client], r.conns[server] = true, true
	pipe := func(to, from net.Conn) {
		if _, _ = io.Copy(lossyWriter{to, &r.silent}, from); !r.silent.Load() {
			_ = to.Close() // which ends the other direction
		}
	}
	go pipe(client, server)
	go pipe(server, client)
}

type lossyWriter struct {
	to     io.Writer
	silent *atomic.Bool
}

func (w lossyWriter) Write(p []byte) (int, error) {
	if w.silent.Load() {
		return len(p), nil
	}
	return w.to.Write(p)
}

// RelayDSN returns a relay to the MariaDB server of dsn, that server's address, and a DSN that uses the relay.
func RelayDSN(tb testing.TB, dsn string) (r *Relay, server, relayed string) {
	tb.Helper()
	before, rest, _ := strings.Cut(dsn, "@tcp(")
	server, after, _ := strings.Cut(rest, ")")
	r = NewRelay(tb, server)
	return r, server, before + "@tcp(" + r.Addr + ")" + after
}
