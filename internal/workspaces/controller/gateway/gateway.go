// Package gateway serves the gateway link of [nodelink]. It makes a sandbox's model, Git, package
// and Revision requests on its behalf and injects keys, credentials and grants, which stay outside.
//
// Every request is untrusted. It names a pending execution, and the gateway takes the destination
// from that execution's input or from the cloud role, never from the request.
package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/control/controlclient"
	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

const (
	defaultModelTimeout = 5 * time.Minute
	transferTimeout     = 2 * time.Minute  // the longest silence of a Git server, package server or store
	callTimeout         = 30 * time.Second // of a call to the cloud role
	warnTimeout         = 5 * time.Second  // of a warning, which delays the response to the agent
	persistTimeout      = time.Minute      // of all attempts to store one fact
)

// Options configures a [Gateway].
type Options struct {
	// Conn is the controller's connection to the cloud role.
	Conn grpc.ClientConnInterface
	// AllowedAddresses lists the loopback and private destinations that users' URLs may reach.
	// An entry is an IP address, a CIDR prefix, a host or a host:port.
	AllowedAddresses []string
	// CAFile names a PEM file of certificates to trust in addition to the system's.
	CAFile string
	// ClusterCAFile is another such file, for the signed links of the cloud role.
	ClusterCAFile string
	// ModelTimeout is how long a model may send nothing. The default is 5 minutes.
	ModelTimeout time.Duration
	// ModelRetryTime is how long a failing model is retried. The default is 3 minutes.
	ModelRetryTime time.Duration
	Log            *slog.Logger
}

// Gateway holds what all Nodes share: the outgoing connections and the state of executions.
type Gateway struct {
	support        supportpb.SupportServiceClient
	setups         supportpb.SetupServiceClient
	runs           controlpb.AgentRunServiceClient
	transports     *transports
	modelTimeout   time.Duration
	modelRetryTime time.Duration
	log            *slog.Logger

	mu         sync.Mutex
	executions map[executionKey]*execution
}

// New returns a Gateway. An invalid address or CA file is fault.BadConfig.
func New(o Options) (*Gateway, error) {
	transports, err := newTransports(o.AllowedAddresses, o.CAFile, o.ClusterCAFile)
	if err != nil {
		return nil, err
	}
	return &Gateway{
		support:        supportpb.NewSupportServiceClient(o.Conn),
		setups:         supportpb.NewSetupServiceClient(o.Conn),
		runs:           controlpb.NewAgentRunServiceClient(o.Conn),
		transports:     transports,
		modelTimeout:   cmp.Or(o.ModelTimeout, defaultModelTimeout),
		modelRetryTime: cmp.Or(o.ModelRetryTime, 3*time.Minute),
		log:            cmp.Or(o.Log, slog.New(slog.DiscardHandler)),
		executions:     map[executionKey]*execution{},
	}, nil
}

// Close closes idle connections.
func (g *Gateway) Close() { g.transports.closeIdle() }

// Scope is what one Node may use.
type Scope struct {
	Epoch       int64
	WorkspaceID string
	// Execution returns the input of an execution that is pending on the Node, or nil. The context
	// must end with the execution: that cuts its requests and frees its state.
	Execution func(id string) (context.Context, *controlpb.ExecutionInput)
	// Internet reports whether the Node's sandbox has internet access. Nil means that it has none.
	Internet func(context.Context) (bool, error)
	// AdvanceSetup applies a step of a session's setup. AdmitModel fails until that setup is over.
	// Both are nil if the Node runs no setup.
	AdvanceSetup func(ctx context.Context, session string, step nodelink.SetupProgress) (nodelink.SetupAccess, error)
	AdmitModel   func(ctx context.Context, session string) error
	// Preload, if not nil, has a checkpoint built in the background.
	Preload func(Preload)
}

// request is one request from a sandbox.
type request struct {
	*http.Request
	w        http.ResponseWriter
	exec     *execution
	rest     string // the path after the execution's id
	buffered int64  // bytes charged to the execution
}

// errAborted marks a failure after the response began, when only a reset can tell the client.
var errAborted = errors.New("response aborted")

// Handler returns the handler of one Node's gateway link.
func (g *Gateway) Handler(s Scope) http.Handler {
	routes := map[string]func(*request) error{
		nodelink.GatewayModel:    afterSetup(g.serveModel),
		nodelink.GatewaySetup:    g.serveSetup,
		nodelink.GatewayGit:      g.serveGit,
		nodelink.GatewayPackage:  g.servePackage,
		nodelink.GatewayObject:   g.serveObject,
		nodelink.GatewayAutosave: g.serveAutosave,
		nodelink.GatewayCheck:    g.serveCheck,
		nodelink.GatewayHistory:  g.serveHistory,
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		route = "/" + route + "/"
		id, rest, _ := strings.Cut(rest, "/")

		req := &request{Request: r, w: w, rest: rest}
		err := req.noRoute()
		if serve := routes[route]; serve != nil {
			if req.exec, err = g.execution(s, id); err == nil {
				err = req.exec.run(req, serve)
			}
		}
		switch {
		case err == nil:
		case errors.Is(err, errAborted):
			panic(http.ErrAbortHandler)
		case route == nodelink.GatewayModel && rest != "":
			writeModelError(w, rest, statusOf(err), err)
		default:
			writeError(w, statusOf(err), err, nodelink.Error{Code: fault.Of(err).Name, Message: fault.Describe(err).Message})
		}
	})
}

func (r *request) noRoute() error {
	return fault.New(fault.NotFound, "the gateway does not serve %.20s %.200q for this execution", r.Method, r.URL.Path)
}

// statusOf returns the status that reports err. A 503 makes the Node try again, so it is reserved
// for failures of Paddock's own parts.
func statusOf(err error) int {
	switch code := fault.Of(err); code {
	case fault.RepositoryUnreachable, fault.PackageUnavailable, fault.ModelUnavailable:
		return http.StatusBadGateway
	case fault.DiskFull: // the cloud role schedules another attempt, and the user learns why meanwhile
		return http.StatusInsufficientStorage
	case fault.StaleController, fault.Cancelled: // another controller or link will serve the request
		return http.StatusServiceUnavailable
	case fault.StaleNode: // the Node is connected, so the cloud role only lacks its next heartbeat
		return http.StatusServiceUnavailable
	default:
		return code.HTTPStatus()
	}
}

func writeError(w http.ResponseWriter, status int, err error, body any) {
	w.Header().Set(nodelink.HeaderError, fault.Of(err).Name)
	writeJSON(w, status, body)
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client is gone
}

// call makes one call to the cloud role and returns a coded error.
func call[Req, Resp any](ctx context.Context, rpc func(context.Context, Req, ...grpc.CallOption) (Resp, error), req Req) (Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := rpc(ctx, req)
	return resp, controlclient.DecodeError(err)
}

// persist is [call] for a fact that must be stored. It waits out an outage, even if ctx has ended.
func persist[Req, Resp any](ctx context.Context, rpc func(context.Context, Req, ...grpc.CallOption) (Resp, error), req Req) (Resp, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), persistTimeout)
	defer cancel()
	for retry := backoff.New(100*time.Millisecond, 2*time.Second); ; {
		resp, err := call(ctx, rpc, req)
		if err == nil || !fault.Of(err).Class.Retry || retry.Wait(ctx) != nil {
			return resp, err
		}
	}
}
