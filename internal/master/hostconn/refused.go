package hostconn

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// refusedConn replaces the connection to a host whose cubelet is too old. Every call fails in the same way as
// a call to a host that is switched off. The master therefore keeps the host's sandboxes and retries its
// pending work, until the upgraded cubelet registers.
type refusedConn struct{ host host.Record }

func (c refusedConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return c.refusal()
}

func (c refusedConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, c.refusal()
}

func (c refusedConn) refusal() error { return status.Error(codes.Unavailable, TooOldReason(c.host)) }

// TooOldReason tells an operator why the master does not use a host whose cubelet is too old.
func TooOldReason(f host.Record) string {
	return "the host's cubelet last ran version " + f.Version + ", which is too old for this master; restart it with the new version"
}
