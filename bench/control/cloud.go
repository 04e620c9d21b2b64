package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

// leaseTime is short, so that a round with an expiry is.
const leaseTime = 2 * time.Second

// cloud is a process of `paddock cloud`, and a controller's connection to it.
type cloud struct {
	cmd                      *exec.Cmd
	control, web, certs, key string
	conn                     *grpc.ClientConn
	leases                   controlpb.ControllerLeaseServiceClient
}

func freeAddr() (string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	return l.Addr().String(), l.Close()
}

func startCloud(ctx context.Context, paddock, dir, dsn, redis string) (c *cloud, err error) {
	c = &cloud{certs: filepath.Join(dir, "certs"), key: id.Secret("e2b_", 20)}
	if c.control, err = freeAddr(); err != nil {
		return nil, err
	}
	if c.web, err = freeAddr(); err != nil {
		return nil, err
	}
	if err := certs.Dir(c.certs).Ensure(certs.Options{Hosts: []string{"127.0.0.1"}, Identity: certs.DefaultIdentity}); err != nil {
		return nil, err
	}
	files := certs.Dir(c.certs).Server()
	var log bytes.Buffer
	c.cmd = exec.CommandContext(ctx, paddock, "cloud")
	c.cmd.Stderr = &log
	c.cmd.Env = []string{
		"PADDOCK_DATA_DIR=" + filepath.Join(dir, id.New("cloud-")), "PADDOCK_DATABASE_DSN=" + dsn, "PADDOCK_REDIS_ADDR=" + redis,
		"PADDOCK_API_KEY=" + c.key, "PADDOCK_WORKSPACE_TENANT=signals", "PADDOCK_LOG_LEVEL=warn",
		"CLOUD_CONTROL_GRPC_ADDR=" + c.control, "CLOUD_CONTROL_HTTP_ADDR=" + c.web, "CLOUD_CONTROL_LEASE_TIME=" + leaseTime.String(),
		"CLOUD_CONTROL_CERTIFICATE_FILE=" + files.Cert, "CLOUD_CONTROL_PRIVATE_KEY_FILE=" + files.Key, "CLOUD_CONTROL_CLIENT_CA_FILE=" + files.CA,
	}
	if c.conn, err = dial(c.control, c.certs); err != nil {
		return nil, err
	}
	if err := c.cmd.Start(); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: run make build", err), c.conn.Close())
	}
	c.leases = controlpb.NewControllerLeaseServiceClient(c.conn)
	up, cancel := context.WithTimeout(as(ctx, "probe"), time.Minute)
	defer cancel()
	_, err = controlpb.NewExecutionServiceClient(c.conn).ListPendingDispatches(up, &controlpb.ListPendingDispatchesRequest{}, grpc.WaitForReady(true))
	if err != nil {
		return nil, errors.Join(err, c.stop(), errors.New(log.String()))
	}
	return c, nil
}

func (c *cloud) stop() error {
	return errors.Join(c.conn.Close(), c.cmd.Process.Signal(syscall.SIGTERM), c.cmd.Wait())
}

func dial(addr, certsDir string) (*grpc.ClientConn, error) {
	mutual, err := certs.Dir(certsDir).Controller("").ClientTLS()
	if err != nil {
		return nil, err
	}
	return grpc.NewClient(addr, grpc.WithTransportCredentials(credentials.NewTLS(mutual)))
}

func as(ctx context.Context, controller string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "x-ora-controller-id", controller)
}

// createProject commits an operation, and with it a signal.
func (c *cloud) createProject(ctx context.Context) (operation string, err error) {
	body := fmt.Sprintf(`{"name": "bench", "repositoryUrl": %q, "defaultBranch": %q}`, repository, branch)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.web+"/api/v1/tenants/signals/projects", strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header = http.Header{"X-Api-Key": {c.key}, "Idempotency-Key": {uuid.NewString()}, "Content-Type": {"application/json"}}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var answer struct {
		Code      string
		Operation struct{ ID string }
	}
	if err = json.NewDecoder(resp.Body).Decode(&answer); err == nil && answer.Operation.ID == "" {
		err = fmt.Errorf("create a Project: %s: %s", resp.Status, answer.Code)
	}
	return answer.Operation.ID, err
}
