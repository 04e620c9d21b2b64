// Package hostconn keeps the gRPC connections to hosts and classifies the errors of
// calls to them.
package hostconn

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// dialTimeout bounds how long a host that is switched off can delay a call.
const dialTimeout = 3 * time.Second

// maxResponseBytes has room for the list of a host with 200,000 sandboxes.
const maxResponseBytes = 64 << 20

// reconnect is a short backoff, so that a host is not considered dead long after it returns.
var reconnect = backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 3 * time.Second}

// Pool is a connection pool with one connection to each host.
type Pool struct {
	db         *masterdb.DB
	token      config.Secret
	tls        *mtls.Keyring
	mu         sync.Mutex
	conns      map[target]*grpc.ClientConn
	used       map[target]bool      // since the last Prune
	registered map[target]time.Time // the host's registration when its connection was last used
}

// target includes the id, because a connection is verified for one host.
type target struct {
	id      host.ID
	address string
}

func targetOf(f host.Record) target { return target{f.ID, Address(f)} }

// NewPool returns a Pool that authenticates to hosts with keyring, or with token if that is nil.
func NewPool(db *masterdb.DB, token config.Secret, keyring *mtls.Keyring) *Pool {
	return &Pool{
		db: db, token: token, tls: keyring, conns: map[target]*grpc.ClientConn{},
		used: map[target]bool{}, registered: map[target]time.Time{},
	}
}

// Client returns the client of a host. It connects on first use.
func (d *Pool) Client(f host.Record) (hostpb.HostServiceClient, error) {
	to := targetOf(f)
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.conns[to]
	if f.RegisteredAt.After(d.registered[to]) {
		// The cubelet has restarted. Calls must not fail until the connection's next attempt.
		d.registered[to] = f.RegisteredAt
		if c != nil && c.GetState() == connectivity.TransientFailure {
			_ = c.Close() // This fails only if it is closed already.
			c = nil
		}
	}
	if c == nil {
		options := append(d.tls.DialHost(string(f.ID), d.token),
			grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: dialTimeout, Backoff: reconnect}),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)))
		if d.tls != nil {
			options = append(options, grpc.WithPerRPCCredentials(identityCheck{d, f.ID, func() { d.drop(to, c) }}))
		}
		var err error
		if c, err = grpc.NewClient("passthrough:///"+to.address, options...); err != nil {
			return nil, fault.Wrap(fault.HostUnreachable, err, "host %s at %s", f.ID, to.address)
		}
		d.conns[to] = c
	}
	d.used[to] = true
	return hostpb.NewHostServiceClient(c), nil
}

// drop closes c, so that the next Client connects again.
func (d *Pool) drop(to target, c *grpc.ClientConn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.conns[to] == c {
		delete(d.conns, to)
		_ = c.Close() // This fails only if it is closed already.
	}
}

// Prune closes the connections to addresses that no host has. A recently used one stays, because
// its host may have registered after hosts was read.
func (d *Pool) Prune(hosts []host.Record) error {
	known := map[target]bool{}
	for _, f := range hosts {
		known[targetOf(f)] = true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	defer clear(d.used)
	var errs []error
	for addr, c := range d.conns {
		if !known[addr] && !d.used[addr] {
			errs = append(errs, c.Close())
			delete(d.conns, addr)
			delete(d.registered, addr)
		}
	}
	return errors.Join(errs...)
}

// Address returns the gRPC address of a host.
func Address(f host.Record) string { return net.JoinHostPort(f.IP, strconv.Itoa(f.GRPCPort)) }

// Close closes all connections.
func (d *Pool) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	var errs []error
	for _, c := range d.conns {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// ClientByID reads a host's row and returns its client.
func (d *Pool) ClientByID(ctx context.Context, id host.ID) (hostpb.HostServiceClient, error) {
	f, err := d.db.Host(ctx, id)
	if err != nil {
		return nil, err
	}
	return d.Client(f)
}
