package hostconn

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// CallTimeout bounds an ordinary call to a host.
const CallTimeout = 15 * time.Second

// MaxParallelCalls is the number of hosts called at once, so that a few unresponsive ones do not
// block the rest.
const MaxParallelCalls = 8

// Error classifies a failed host call that was made with ctx. The host's own errors keep their
// code. A transport failure is host_unreachable, as is a cancellation that the caller did not
// cause: the connection was closed because the host's address changed.
func Error(ctx context.Context, err error, id host.ID) error {
	err = serve.FromGRPC(err)
	var own *fault.Error // errors from the host have another type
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
