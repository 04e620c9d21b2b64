// Package controlclient connects to the control listener as a controller. It
// must never retry a call: only the caller knows which submission to resend.
package controlclient

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/internal/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// MetadataController is the metadata key that names the lease holder.
	MetadataController = "x-ora-controller-id"
	// MetadataInstance is the optional key that tells the processes of one holder apart.
	MetadataInstance = "x-ora-controller-instance"
	// MaxMessage bounds a message, in bytes. It is twice the largest legal batch
	// of thread events (64 of 256 KiB), so a batch that is somewhat too large
	// gets a coded refusal instead of a transport error that invites a retry.
	MaxMessage = 32 << 20
)

// Options says where to connect, and as whom.
type Options struct {
	Address    string // host:port
	TLS        *tls.Config
	Controller string // sent with every call unless empty
	Instance   string // likewise
}

// Client has every RPC of the contract. Its errors are gRPC statuses, which
// Fault translates. It is safe for concurrent use.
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

// New returns a client that connects at its first call, or fault.InvalidInput.
// The caller closes it.
func New(o Options, more ...grpc.DialOption) (*Client, error) {
	who := identity{}
	for key, value := range map[string]string{MetadataController: o.Controller, MetadataInstance: o.Instance} {
		if strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }) {
			return nil, fault.New(fault.InvalidInput, "%s %q: must be printable ASCII", key, value)
		}
		if value != "" {
			who[key] = value
		}
	}
	conn, err := grpc.NewClient(o.Address, append([]grpc.DialOption{
		grpc.WithTransportCredentials(credentials.NewTLS(o.TLS)),
		grpc.WithPerRPCCredentials(who),
		grpc.WithDisableServiceConfig(), // one from DNS could turn on retries
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 30 * time.Second, Timeout: 10 * time.Second, PermitWithoutStream: true}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(MaxMessage)),
	}, more...)...)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "control address %q", o.Address)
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

// Fault returns the fault that a status stands for, so that errors.Is finds
// its code. Other errors, nil and io.EOF among them, are returned unchanged.
func Fault(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	class := http.StatusInternalServerError
	for _, c := range fault.Classes() {
		if c.GRPC == uint32(s.Code()) {
			class = c.HTTP
			break
		}
	}
	var coded error
	for _, d := range s.Details() {
		switch d := d.(type) {
		case *controlpb.FaultDetail:
			cause := fault.Of(fault.FromName(d.GetCode(), class, "")).Meaning // the wire has none
			return fault.Parse(fault.Detail{Code: d.GetCode(), Message: d.GetMessage(), Cause: cause, Remedy: d.GetRemedy(), Retryable: d.GetRetryable()}, class)
		case *controlpb.ErrorDetail: // all that other servers of the contract send
			coded = fault.FromName(s.Message(), class, "control call")
		}
	}
	if coded != nil {
		return coded
	}
	code, ok := transportFaults[s.Code()]
	remedy := ""
	if !ok {
		// A refused certificate may show only as a broken pipe, so one remedy names all three.
		code, remedy = fault.PeerUnavailable, "check that `paddock cloud` runs, that the address is its control.grpc_addr, and that each side trusts the other's certificate"
	}
	return &fault.Error{Code: code, Message: "control call to the cloud role", Cause: errors.New(s.Message()), Remedy: remedy}
}

// transportFaults are for the statuses that gRPC itself produces.
var transportFaults = map[codes.Code]*fault.Code{
	codes.Canceled:          fault.CallCancelled,
	codes.DeadlineExceeded:  fault.Deadline,
	codes.InvalidArgument:   fault.InvalidInput,
	codes.ResourceExhausted: fault.InvalidInput, // a message over the limit
	codes.Unimplemented:     fault.Unsupported,
}
