package hostconn

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// CallTimeout bounds an ordinary call to a host.
const CallTimeout = 15 * time.Second

// MaxParallelCalls is the number of hosts called at once, so that a few unresponsive ones do not
// block the rest.
const MaxParallelCalls = 8

// Method is a unary method of the host API, such as hostpb.HostServiceClient.GetSandbox.
type Method[Req, Resp any] func(hostpb.HostServiceClient, context.Context, Req, ...grpc.CallOption) (Resp, error)

// Call calls a host within CallTimeout, and classifies a failure as Error does.
func Call[Req, Resp any](ctx context.Context, p *Pool, f host.Record, method Method[Req, Resp], req Req) (resp Resp, err error) {
	client, err := p.Client(f)
	if err != nil {
		return resp, err
	}
	bounded, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	resp, err = method(client, bounded, req)
	return resp, Error(ctx, err, f.ID)
}

// CallByID reads a host's row for Call. A deregistered host is fault.HostUnknown.
func CallByID[Req, Resp any](ctx context.Context, p *Pool, id host.ID, method Method[Req, Resp], req Req) (resp Resp, err error) {
	f, err := p.db.Host(ctx, id)
	if err != nil {
		return resp, err
	}
	return Call(ctx, p, f, method, req)
}

// Each calls do for all items, at most limit at once, and returns when all calls have.
func Each[T any](items []T, limit int, do func(i int, item T)) {
	var group errgroup.Group
	group.SetLimit(limit)
	for i, item := range items {
		group.Go(func() error {
			do(i, item)
			return nil
		})
	}
	_ = group.Wait() // No call returns an error.
}

// Error classifies a failed host call that was made with ctx. The host's own errors keep their
// code. A transport failure is host_unreachable, as is a cancellation that the caller did not
// cause: the connection was closed because the host's address changed.
func Error(ctx context.Context, err error, id host.ID) error {
	err = serve.FromGRPC(err)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, fault.Unauthenticated) {
		return cause // The caller's key stopped being valid during the call.
	}
	var own *fault.Error // Errors from the host have another type.
	if !errors.As(err, &own) {
		return err
	}
	if own.Code == fault.PeerUnavailable || own.Code == fault.Cancelled && ctx.Err() == nil {
		return fault.Wrap(fault.HostUnreachable, err, "host %s", id)
	}
	return err
}

// IsNoCapacity reports whether a host rejected a create as full or busy, and so created nothing.
func IsNoCapacity(err error) bool {
	return errors.Is(err, fault.InsufficientCapacity) || errors.Is(err, fault.HostBusy)
}
