// Package controlgrpc serves the control contract over gRPC with mutual TLS.
//
// It authenticates the caller, translates each RPC into one call to package cloud, and translates the
// response or fault back. It must not contain domain rules, caches or retries. It even leaves a missing
// oneof or an unknown enum value for cloud to reject, so that the lease is always checked first.
package controlgrpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/control/controlclient"
	pb "github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud/signals"
	"github.com/paddock-dev/paddock/internal/workspaces/forge"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

const (
	// minPing is half of the contract's 5 s, since pings sent 5 s apart can arrive closer.
	minPing = 2500 * time.Millisecond
	// window is the flow control window in bytes. gRPC would size a dynamic one by pinging.
	window = 4 << 20
	// handshakeTimeout must be shorter than the shutdown deadline, because shutdown waits for handshakes.
	handshakeTimeout = 8 * time.Second
	maxStreams       = 1024
	maxMetadata      = 256 // bytes of a controller or instance id
)

// Options configure a server. Store, Hub and TLS are required.
type Options struct {
	Store    *cloud.Store
	Hub      *signals.Hub // the hub that Store publishes to
	TLS      *tls.Config  // from certs.Files.ServerTLS
	Identity string       // SPIFFE ID of controllers; empty: certs.DefaultIdentity
	Log      *slog.Logger
	Metrics  prometheus.Registerer

	AppTokens *forge.FetchTokens // needed once a credential is a GitHub App
}

type server struct {
	Options
	// Unlike the Unimplemented types, these make a missing RPC a compile error.
	pb.UnsafeControllerLeaseServiceServer
	pb.UnsafeWorkspaceOperationServiceServer
	pb.UnsafeNodeReportServiceServer
	pb.UnsafeExecutionServiceServer
	pb.UnsafeAgentRunServiceServer
	pb.UnsafeRuntimeControlServiceServer
	pb.UnsafeControlSignalServiceServer
	supportpb.UnsafeSupportServiceServer
	supportpb.UnsafeSetupServiceServer
}

// New returns a server with the contract's seven services and Paddock's own. Drain the hub before
// stopping it gracefully, or open Watch streams will hold up the stop.
func New(o Options) *grpc.Server {
	o.Identity, o.Log = cmp.Or(o.Identity, certs.DefaultIdentity), cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Metrics == nil {
		o.Metrics = prometheus.NewRegistry()
	}
	s := &server{Options: o}
	g := serve.NewGRPCWith("control", o.Log, o.Metrics, toStatus,
		grpc.Creds(newLoggedTLS(o.TLS, o.Log)),
		grpc.InTapHandle(s.admit),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPing, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: math.MaxInt64}), // by contract the server does not ping
		grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(window),
		grpc.MaxRecvMsgSize(controlclient.MaxMessage), grpc.MaxConcurrentStreams(maxStreams),
	)
	pb.RegisterControllerLeaseServiceServer(g, s)
	pb.RegisterWorkspaceOperationServiceServer(g, s)
	pb.RegisterNodeReportServiceServer(g, s)
	pb.RegisterExecutionServiceServer(g, s)
	pb.RegisterAgentRunServiceServer(g, s)
	pb.RegisterRuntimeControlServiceServer(g, s)
	pb.RegisterControlSignalServiceServer(g, s)
	supportpb.RegisterSupportServiceServer(g, s)
	supportpb.RegisterSetupServiceServer(g, s)
	return g
}

// do runs call on behalf of the request's sender. On error it returns the zero value, which every encoder
// accepts, and gRPC discards the response.
func do[A any](ctx context.Context, s *server, request proto.Message, call cloud.Call[A]) (resp A, err error) {
	from, err := s.envelope(ctx, request)
	if err != nil {
		return resp, err
	}
	return cloud.Do(ctx, s.Store, from, call)
}

// certificate returns the caller's certificate, or fault.ServiceForbidden if the caller is not a
// controller.
func (s *server) certificate(ctx context.Context) (*x509.Certificate, error) {
	var info credentials.TLSInfo
	if p, ok := peer.FromContext(ctx); ok {
		info, _ = p.AuthInfo.(credentials.TLSInfo)
	}
	chains := info.State.VerifiedChains
	if len(chains) == 0 || !slices.ContainsFunc(chains[0][0].URIs, func(u *url.URL) bool { return u.String() == s.Identity }) {
		return nil, fault.New(fault.ServiceForbidden, "the client certificate does not contain the identity set in control.controller_identity")
	}
	return chains[0][0], nil
}

// admit rejects other workloads with certificates from the same CA before their request is read.
func (s *server) admit(ctx context.Context, call *tap.Info) (context.Context, error) {
	_, err := s.certificate(ctx)
	if err != nil {
		s.Log.InfoContext(ctx, "rejected a control call", slog.String("method", fmt.Sprintf("%.128s", call.FullMethodName)), logs.Err(err))
	}
	return ctx, toStatus(err)
}

// envelope identifies the caller, and reads the fields that requests share.
func (s *server) envelope(ctx context.Context, request proto.Message) (e cloud.Envelope, err error) {
	cert, err := s.certificate(ctx)
	if err != nil {
		return e, err
	}
	if e.Controller, err = metadataValue(ctx, controlclient.MetadataController, true); err != nil {
		return e, err
	}
	if bound := certs.Holder(cert); bound != "" && bound != e.Controller {
		return e, fault.New(fault.ServiceForbidden, "the client certificate is for controller %q, not %q", bound, e.Controller)
	}
	if r, ok := request.(interface{ GetEpoch() int64 }); ok {
		e.Epoch = lease.Epoch(r.GetEpoch())
	}
	if r, ok := request.(interface{ GetSubmissionId() string }); ok {
		e.Submission = r.GetSubmissionId()
	}
	e.Instance, err = metadataValue(ctx, controlclient.MetadataInstance, false)
	return e, err
}

// metadataValue returns the only value of a metadata key.
func metadataValue(ctx context.Context, key string, required bool) (string, error) {
	values := metadata.ValueFromIncomingContext(ctx, key)
	if len(values) == 0 && !required {
		return "", nil
	}
	if len(values) != 1 || strings.TrimSpace(values[0]) == "" || len(values[0]) > maxMetadata || !utf8.ValidString(values[0]) {
		return "", fault.New(fault.InvalidInput, "metadata %s must be a single non-blank value of 1 to %d bytes", key, maxMetadata)
	}
	return values[0], nil
}
