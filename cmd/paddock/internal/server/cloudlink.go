package server

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/control/controlclient"
	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
)

// leaveFailingCloud returns the options of a connection that is closed when its replica of the cloud role
// has lost its database or stopped responding, so that a load balancer can choose another. Only the calls
// for the lease count: they are regular and quick, and need nothing but the database.
func leaveFailingCloud() []grpc.DialOption {
	var current atomic.Pointer[net.Conn]
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err == nil {
			current.Store(&conn)
		}
		return conn, err
	}
	leaseMethods := "/" + controlpb.ControllerLeaseService_ServiceDesc.ServiceName + "/"
	intercept := func(ctx context.Context, method string, in, out any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, o ...grpc.CallOption) error {
		used := current.Load()
		err := invoke(ctx, method, in, out, cc, o...)
		if err == nil || used == nil || !strings.HasPrefix(method, leaseMethods) {
			return err
		}
		if status.Code(err) == codes.DeadlineExceeded || errors.Is(controlclient.DecodeError(err), fault.StoreUnavailable) {
			_ = (*used).Close() // it may be closed already; the controller repeats the calls that this interrupts
		}
		return err
	}
	return []grpc.DialOption{grpc.WithContextDialer(dial), grpc.WithChainUnaryInterceptor(intercept)}
}
