// Package controlclient connects a controller to the control listener of
// "paddock cloud". The messages and services are in package [controlpb].
//
// The client never retries a call. To retry a write safely, resend it with the
// same submission ID.
package controlclient

import (
	"context"
	"crypto/tls"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// MetadataController is the metadata key that identifies the lease holder.
	MetadataController = "x-ora-controller-id"
	// MetadataInstance is the optional key that distinguishes the processes of one holder.
	MetadataInstance = "x-ora-controller-instance"
	// MaxMessage is the maximum size of a message in bytes. It is twice the largest
	// valid batch of thread events (64 of 256 KiB), so a slightly oversized batch
	// is rejected with an error code instead of a transport error that invites a retry.
	MaxMessage = 32 << 20
)

// Options holds the server's address and the controller's identity.
type Options struct {
	Address    string      // host:port
	TLS        *tls.Config // must have the controller's certificate and trust the server's CA
	Controller string      // sent as MetadataController unless empty
	Instance   string      // sent as MetadataInstance unless empty
}

// Client has a method for every RPC of the contract. The methods return gRPC
// status errors, which [DecodeError] converts. It is safe for concurrent use.
type Client struct {
	*grpc.ClientConn
	controlpb.ControllerLeaseServiceClient
	controlpb.WorkspaceOperationServiceClient
	controlpb.NodeReportServiceClient
	controlpb.ExecutionServiceClient
	controlpb.AgentRunServiceClient
	controlpb.RuntimeControlServiceClient
	controlpb.ControlSignalServiceClient
}

// New returns a client that connects on its first call. The caller must close it.
// An invalid option is an [*Error] with the code "invalid_input".
func New(o Options, dialOptions ...grpc.DialOption) (*Client, error) {
	md := identity{}
	for key, value := range map[string]string{MetadataController: o.Controller, MetadataInstance: o.Instance} {
		if strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }) {
			return nil, newError(fault.New(fault.InvalidInput, "%s %q: must be printable ASCII", key, value), codes.InvalidArgument)
		}
		if value != "" {
			md[key] = value
		}
	}
	conn, err := grpc.NewClient(o.Address, append([]grpc.DialOption{
		grpc.WithTransportCredentials(credentials.NewTLS(o.TLS)),
		grpc.WithPerRPCCredentials(md),
		grpc.WithDisableServiceConfig(), // a service config from DNS could enable retries
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 30 * time.Second, Timeout: 10 * time.Second, PermitWithoutStream: true}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxMessage)),
	}, dialOptions...)...)
	if err != nil {
		return nil, newError(fault.Wrap(fault.InvalidInput, err, "control address %q", o.Address), codes.InvalidArgument)
	}
	return &Client{
		conn,
		controlpb.NewControllerLeaseServiceClient(conn),
		controlpb.NewWorkspaceOperationServiceClient(conn),
		controlpb.NewNodeReportServiceClient(conn),
		controlpb.NewExecutionServiceClient(conn),
		controlpb.NewAgentRunServiceClient(conn),
		controlpb.NewRuntimeControlServiceClient(conn),
		controlpb.NewControlSignalServiceClient(conn),
	}, nil
}

type identity map[string]string

func (i identity) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return i, nil
}
func (identity) RequireTransportSecurity() bool { return true }
