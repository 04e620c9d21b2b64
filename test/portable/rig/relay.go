package rig

import (
	"context"
	"io"
	"net"
	"sync"
)

// Relay forwards TCP connections to a server, and can make it unreachable.
type Relay struct {
	c        *Cluster
	from, to string
	stop     func()
}

func (c *Cluster) newRelay(from, to string) *Relay {
	r := &Relay{c: c, from: from, to: to}
	r.Heal()
	c.tb.Cleanup(r.Partition)
	return r
}

// Partition closes all connections and refuses new ones.
func (r *Relay) Partition() { r.stop() }

// Heal ends a partition.
func (r *Relay) Heal() {
	l, err := net.Listen("tcp", r.from)
	r.c.Check(err)
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	r.stop = func() {
		_ = l.Close() // it may be closed already
		cancel()
		all.Wait()
	}
	all.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			all.Go(func() { r.forward(ctx, conn) })
		}
	})
}

func (r *Relay) forward(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	server, err := net.Dial("tcp", r.to)
	if err != nil {
		return
	}
	defer server.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	pipe := func(to, from net.Conn) {
		defer cancel()
		_, _ = io.Copy(to, from) // both ends see a failure
	}
	go pipe(server, conn)
	go pipe(conn, server)
	<-ctx.Done()
}
