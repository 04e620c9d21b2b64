// Package control_test drives real `paddock cloud` processes from outside: by a
// client in another language, through crashes, and two at a time.
package control_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/control/controlclient"
	pb "github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/test/cluster"
)

// patience bounds a whole test; nothing waits for it unless it fails.
const patience = 5 * time.Minute

const repository = "https://git.invalid/site.git"

// cloud is a data directory, with the process that runs on it now.
type cloud struct {
	*controlclient.Client
	t   *testing.T
	ctx context.Context // the test's deadline

	cluster    *cluster.Cluster
	process    *cluster.Process
	grpc, http string
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(controlclient.DecodeError(err))
	}
}

// newCloud starts a process that makes its own certificates and API key.
func newCloud(t *testing.T, env ...string) *cloud {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	c := &cloud{t: t, ctx: ctx, cluster: cluster.Prepare(t, cluster.Options{Defaults: true, Env: append([]string{"CLOUD_CONTROL_LEASE_TIME=1h"}, env...)})}
	c.cluster.Unsetenv("PADDOCK_API_KEY")
	c.grpc, c.http = c.cluster.Getenv("CLOUD_CONTROL_GRPC_ADDR"), c.cluster.CloudURL
	t.Cleanup(c.kill)
	c.restart("")
	return c
}

func (c *cloud) kill() {
	if c.process != nil {
		c.process.Kill()
	}
	if c.Client != nil {
		_ = c.Close() // its server is gone
	}
}

// restart replaces the process, by kill -9, with one that has these failpoints.
func (c *cloud) restart(failpoints string) {
	c.kill()
	c.process = c.cluster.Spawn("cloud", "cloud", "PADDOCK_FAILPOINTS="+failpoints)
	c.cluster.WaitStarted(c.process)
	mutual, err := c.certs().Controller("").ClientTLS()
	check(c.t, err)
	c.Client, err = controlclient.New(controlclient.Options{Address: c.grpc, TLS: mutual, Controller: "test"})
	check(c.t, err)
}

// ended waits for the process, which must end as how says.
func (c *cloud) ended(how string) {
	c.t.Helper()
	select {
	case <-c.process.Exited:
	case <-c.ctx.Done():
	}
	check(c.t, c.ctx.Err())
	if got := c.process.State(); got != how {
		c.t.Fatalf("the process ended with %s, want %s", got, how)
	}
}

func (c *cloud) certs() certs.Dir {
	return certs.Dir(filepath.Join(c.cluster.DataDir, "secrets", "control"))
}

func (c *cloud) apiKey() string {
	key, err := os.ReadFile(filepath.Join(c.cluster.DataDir, "secrets", "api-key"))
	check(c.t, err)
	return strings.TrimSpace(string(key))
}

const tenant = "/api/v1/tenants/default"

// ask returns the body of an HTTP call that must succeed.
func (c *cloud) ask(method, path, key, body string) string {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.ctx, method, c.http+path, strings.NewReader(body))
	check(c.t, err)
	req.Header.Set("X-API-KEY", c.apiKey())
	req.Header.Set("Idempotency-Key", key)
	req.Close = true
	res, err := http.DefaultClient.Do(req)
	check(c.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode/100 != 2 {
		c.t.Fatalf("%s %s: %s %s %v", method, path, res.Status, text, err)
	}
	return string(text)
}

func (c *cloud) get(path string) string { return c.ask("GET", path, "", "") }

type project struct{ Resource, Workspace, Operation struct{ ID string } }

func (c *cloud) createProject(key string) (p project) {
	text := c.ask("POST", tenant+"/projects", key, `{"name":"site","repositoryUrl":"`+repository+`","defaultBranch":"main"}`)
	check(c.t, json.Unmarshal([]byte(text), &p))
	return p
}

func (c *cloud) acquire() (epoch int64) {
	got, err := c.AcquireLease(c.ctx, &pb.AcquireLeaseRequest{})
	check(c.t, err)
	return got.GetLease().GetEpoch()
}
