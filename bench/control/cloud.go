package main

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/test/cluster"
)

// leaseTime is short, so that a round with an expiry is.
const leaseTime = 2 * time.Second

// cloudRole is a process of `paddock cloud`, and a controller's connection to it.
type cloudRole struct {
	control, certs string
	api            *workspaces.Client
	conn           *grpc.ClientConn
	leases         controlpb.ControllerLeaseServiceClient
}

func startCloud(ctx context.Context, bin, dir, dsn, redis string) *cloudRole {
	tb, finish := cluster.NewTB(ctx)
	bench.Cleanup(finish)
	server := cluster.Prepare(tb, cluster.Options{Defaults: true, Bin: bin, Dir: bench.Must(os.MkdirTemp(dir, "cloud-"))})
	c := &cloudRole{control: server.Getenv("CLOUD_CONTROL_GRPC_ADDR"), certs: filepath.Join(dir, "certs")}
	c.api = workspaces.New(server.CloudURL, server.APIKey, "signals", workspaces.WithRetryTime(0)) // a retry would count as latency
	bench.Check(certs.Dir(c.certs).Ensure(certs.Options{Hosts: []string{"127.0.0.1"}, Identity: certs.DefaultIdentity}))
	files := certs.Dir(c.certs).Server()
	server.WaitStarted(server.Spawn("cloud", "cloud", "PADDOCK_DATABASE_DSN="+dsn, "PADDOCK_REDIS_ADDR="+redis,
		"PADDOCK_WORKSPACE_TENANT=signals", "PADDOCK_LOG_LEVEL=warn", "CLOUD_CONTROL_LEASE_TIME="+leaseTime.String(),
		"CLOUD_CONTROL_CERTIFICATE_FILE="+files.Cert, "CLOUD_CONTROL_PRIVATE_KEY_FILE="+files.Key, "CLOUD_CONTROL_CLIENT_CA_FILE="+files.CA))
	c.conn = dial(c.control, c.certs)
	bench.Cleanup(c.conn.Close)
	c.leases = controlpb.NewControllerLeaseServiceClient(c.conn)
	// A first call connects, so that no sample includes the handshake.
	bench.Must(controlpb.NewExecutionServiceClient(c.conn).ListPendingDispatches(as(ctx, "probe"), &controlpb.ListPendingDispatchesRequest{}))
	return c
}

func dial(addr, certsDir string) *grpc.ClientConn {
	mutual := bench.Must(certs.Dir(certsDir).Controller("").ClientTLS())
	return bench.Must(grpc.NewClient(addr, grpc.WithTransportCredentials(credentials.NewTLS(mutual))))
}

func as(ctx context.Context, controller string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "x-ora-controller-id", controller)
}

// createProject commits an operation, and with it a signal.
func (c *cloudRole) createProject(ctx context.Context) (operation string) {
	return bench.Must(c.api.CreateProject(ctx, workspaces.ProjectRequest{Name: "bench", RepositoryURL: repository, DefaultBranch: branch})).Operation.ID
}
