package hostconn

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// probeTimeout leaves a cubelet's registration time to complete after a probe. It is less than dialTimeout, so
// that a host that hangs is not fault.HostUnreachable.
const probeTimeout = 2500 * time.Millisecond

// Probe returns the machine that responds at a host's address. It uses a new connection, because a pooled one
// may be waiting to reconnect.
func (d *Pool) Probe(ctx context.Context, f host.Record) (host.Machine, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	fresh := NewPool(d.db, d.token, d.tls)
	defer fresh.Close()
	resp, err := Call(ctx, fresh, f, hostpb.HostServiceClient.ListSandboxes, &hostpb.ListSandboxesRequest{})
	return host.Machine(resp.GetMachine()), err
}
