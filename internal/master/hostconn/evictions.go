package hostconn

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// RetryAfterEvictions does for a host of 0.5.0 what newer hosts do themselves. Such a host refuses a call at once if its
// paused sandboxes have the disk space, so the master evicts one of them and repeats the call, until the host accepts it.
// id is the sandbox that the call is for, or empty. Every unary call passes through here.
func (d *Pool) RetryAfterEvictions(ctx context.Context, on host.ID, id sandbox.ID, call func() error) error {
	for began := time.Now(); ; {
		err := call()
		if err == nil || d.AwaitEviction == nil || time.Since(began) > room.EvictionWait {
			return err
		}
		refusal := serve.FromGRPC(err)
		usage := serve.HostUsageOf(refusal)
		refusedAtOnce := errors.Is(refusal, fault.InsufficientCapacity) && !usage.GetAwaitsEvictions()
		if !refusedAtOnce || usage.GetSleepers().GetBytes() == 0 || !d.AwaitEviction(ctx, on, id, usage) {
			return err
		}
	}
}

func (d *Pool) evictingInterceptor(on host.ID) grpc.UnaryClientInterceptor {
	return func(
		ctx context.Context, method string, request, response any,
		conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption,
	) error {
		var id sandbox.ID
		if r, ok := request.(interface{ GetSandboxId() string }); ok {
			id = sandbox.ID(r.GetSandboxId())
		}
		return d.RetryAfterEvictions(ctx, on, id, func() error { return invoke(ctx, method, request, response, conn, options...) })
	}
}
