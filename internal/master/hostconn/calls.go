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

// MaxParallelCalls is how many hosts are asked at a time, so that some that do not
// answer hold up nobody else.
const MaxParallelCalls = 8

// Error words a failed call of a host that was made on ctx. What the host
// itself said keeps its code. A transport that failed is the host out of reach,
// and so is one that ended a call that its caller did not: the connection was
// closed because the host has another address now.
func Error(ctx context.Context, err error, id host.ID) error {
	err = serve.FromGRPC(err)
	var own *fault.Error // what a host said is of another type
	if !errors.As(err, &own) {
		return err
	}
	if own.Code == fault.PeerUnavailable || own.Code == fault.CallCancelled && ctx.Err() == nil {
		return fault.Wrap(fault.HostUnreachable, err, "host %s", id)
	}
	return err
}

// IsNoCapacity reports whether a host has no room now, and nothing was made there.
func IsNoCapacity(err error) bool {
	return errors.Is(err, fault.HostFull) || errors.Is(err, fault.HostBusy)
}
