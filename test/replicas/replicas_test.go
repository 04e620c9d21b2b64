// Package replicas_test checks that a cluster leaves a failing replica behind, and that running sandboxes
// do not need the control plane.
package replicas_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// get returns the status of a GET request, or 0 if there is no response. host may be empty.
func get(t *testing.T, address, host, path string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Host, r.Close = host, true
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

func awaitReadiness(t *testing.T, c *cluster.Cluster, address string, status int) {
	t.Helper()
	c.Eventually(fmt.Sprintf("status %d from %s/ready", status, address), func() bool { return get(t, address, "", "/ready") == status })
}

func addTemplate(t *testing.T, c *cluster.Cluster) {
	c.AddTemplate("box", service.BusyboxImage(t, c.Registry), "--writable-layer-size", "32Mi")
}

func create(ctx context.Context, api *client.Client) (string, error) {
	created, err := api.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "box"})
	return created.SandboxID, err
}

// start runs a call beside the test. wait returns its error.
func start(call func() error) (wait func() error) {
	done := make(chan error, 1)
	go func() { done <- call() }()
	return func() error { return <-done }
}

func TestEveryRoleHasAReadinessRoute(t *testing.T) {
	t.Parallel()
	e2b, e2bMetrics, proxyMetrics := service.FreeAddr(t), service.FreeAddr(t), service.FreeAddr(t)
	c := cluster.Start(t, cluster.Options{
		Roles: append([]string{"proxy", "e2b"}, cluster.SplitRoles...),
		Env:   []string{"PADDOCK_E2B_LISTEN=" + e2b, "PADDOCK_E2B_METRICS_LISTEN=" + e2bMetrics, "PADDOCK_PROXY_METRICS_LISTEN=" + proxyMetrics},
	})
	independent := []string{e2b, e2bMetrics, proxyMetrics, c.Getenv("PADDOCK_PROXY_LISTEN"), c.Getenv("PADDOCK_CUBELET_METRICS_LISTEN")}
	for _, name := range []string{"PADDOCK_MASTER_LISTEN", "CUBE_TEMPLATE_CENTER_LISTEN", "CLOUD_CONTROL_HTTP_ADDR", "PADDOCK_CONTROLLER_LISTEN"} {
		awaitReadiness(t, c, c.Getenv(name), http.StatusOK)
	}
	for _, address := range independent {
		awaitReadiness(t, c, address, http.StatusOK)
	}
	c.Stop("master")
	for _, address := range independent {
		if status := get(t, address, "", "/ready"); status != http.StatusOK {
			t.Errorf("%s without a master: status %d", address, status)
		}
	}
}

func TestOutagesOfTheControlPlane(t *testing.T) {
	t.Parallel()
	listen := []string{service.FreeAddr(t), service.FreeAddr(t)}
	c := cluster.Prepare(t, cluster.Options{Masters: 2, Hosts: 1, Database: cluster.MariaDB, Env: []string{"PADDOCK_TRUSTED_BALANCERS=127.0.0.0/8"}})
	c.Registry = service.Registry(t)
	balancer := service.NewRelay(t, listen[0]) // it moves only new connections
	c.Setenv("CUBE_MASTER_ADDR=http://"+balancer.Addr, "PADDOCK_ADDRESS=http://"+balancer.Addr)
	c.Master = client.New("http://"+balancer.Addr, c.APIKey)
	var database string
	var links [2]*service.Relay
	var settings [2][]string
	for i := range links {
		var dsn string
		links[i], database, dsn = service.RelayDSN(t, c.Getenv("PADDOCK_DATABASE_DSN"))
		settings[i] = []string{"PADDOCK_MASTER_LISTEN=" + listen[i], "PADDOCK_DATABASE_DSN=" + dsn}
		c.WaitStarted(c.Launch(fmt.Sprint("master", i), settings[i]...))
	}
	c.Launch("templatecenter")
	c.Launch("host0")
	c.Spawn("proxy", "proxy")
	t.Cleanup(func() { c.Stop("host0") }) // before the relays
	c.WaitReady()
	addTemplate(t, c)
	id, err := create(t.Context(), c.Master)
	c.Check(err)
	proxy := c.Getenv("PADDOCK_PROXY_LISTEN")
	visit := func() int { return get(t, proxy, "49983-"+id+".localhost", "/health") }
	served := visit()
	if served/100 != 2 {
		t.Fatalf("the sandbox responds with %d", served)
	}
	// keepsServing outlasts the time for which the proxy caches a route without the change feed.
	keepsServing := func(during string) {
		t.Helper()
		for range 12 {
			if status := visit(); status != served {
				t.Fatalf("%s: the proxy responds with %d", during, status)
			}
			<-time.After(250 * time.Millisecond)
		}
		if status := get(t, proxy, "", "/ready"); status != http.StatusOK {
			t.Errorf("%s: the proxy's readiness is %d", during, status)
		}
	}

	t.Log("one master loses its database")
	balancer.Point(listen[1])
	links[0].Cut()
	cut := time.Now()
	awaitReadiness(t, c, listen[0], http.StatusServiceUnavailable)
	if status := get(t, listen[0], "", "/notify/health"); status != http.StatusOK {
		t.Errorf("the liveness of a master without its database is %d", status)
	}
	second, err := create(t.Context(), c.Master)
	c.Check(err)
	c.Eventually("a heartbeat at the other master", func() bool {
		host, err := c.Master.GetHost(t.Context(), "host0")
		c.Check(err)
		at, err := time.Parse(time.RFC3339, host.HeartbeatAt)
		return err == nil && at.After(cut.Add(time.Second))
	})
	if status := get(t, proxy, "49983-"+second+".localhost", "/health"); status != served {
		t.Errorf("a new route: the proxy responds with %d", status)
	}

	t.Log("the database is down, and then the masters too")
	links[1].Cut()
	keepsServing("without the database")
	c.Process("master0").Kill()
	c.Process("master1").Kill()
	keepsServing("without masters")

	t.Log("a master returns")
	links[1].Point(database)
	c.WaitStarted(c.Launch("master1", settings[1]...))
	forwarded := c.Master.With(client.WithRequestHook(func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.7") }))
	c.Check(forwarded.DeleteSandbox(t.Context(), id))
	c.Eventually("the end of the route", func() bool { return visit() == http.StatusGone })
	if log := c.Must("audit"); !strings.Contains(log, "@192.0.2.7") {
		t.Errorf("the audit log lacks the forwarded address:\n%s", log)
	}
}

func TestCallsOutlastARestartOfTheirHost(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Options{Roles: cluster.SandboxRoles, Env: []string{"PADDOCK_HOST_STALE_AFTER=2m", "PADDOCK_CREATE_TIMEOUT=6m"}})
	addTemplate(t, c)
	api, ctx := c.Master.With(client.WithRetryTime(cluster.Patience)), t.Context()
	written, err := create(ctx, api)
	c.Check(err)
	deleted, err := create(ctx, api)
	c.Check(err)

	c.Process("cubelet").Kill()
	calls := []func() error{
		start(func() error { _, err := create(ctx, api.With(client.WithRetryTime(0))); return err }),
		start(func() error { _, err := api.WriteFile(ctx, written, "/f", strings.NewReader("kept")); return err }),
		start(func() error { return api.DeleteSandbox(ctx, deleted) }),
	}
	c.Eventually("a failure of each call", func() bool {
		log := c.Process("master").Output()
		return strings.Contains(log, "rescheduling a sandbox") && strings.Contains(log, `route="PUT /cube/sandbox/files"`) && strings.Contains(log, `route="DELETE /cube/sandbox"`)
	})
	c.Launch("cubelet")
	for _, wait := range calls {
		c.Check(wait())
	}
	var content strings.Builder
	if c.Check(api.ReadFile(ctx, written, "/f", &content)); content.String() != "kept" {
		t.Errorf("the file has %q", &content)
	}
}

// These load balancers have no health checks, so they keep sending requests to the frozen master.
func TestCallsLeaveAFrozenMaster(t *testing.T) {
	tier.Long(t)
	for _, balancer := range []service.Balancer{service.HAProxy, service.Nginx} {
		t.Run(string(balancer), func(t *testing.T) {
			c := cluster.Start(t, cluster.Options{Masters: 2, Hosts: 1, Database: cluster.MariaDB, Balancer: balancer})
			addTemplate(t, c)
			api, ctx := c.Master.With(client.WithRetryTime(cluster.Patience)), t.Context()
			c.Stop("master1")
			c.Stop("master0")
			frozen := c.Launch("master0", "PADDOCK_FAILPOINTS=master.create.after_host=hang")
			defer frozen.Kill()
			c.WaitReady()
			var id string
			created := start(func() (err error) { id, err = create(ctx, api); return err })
			list := func(state string) []client.Sandbox {
				found, err := api.ListSandboxes(ctx, client.SandboxQuery{States: []string{state}})
				c.Check(err)
				return found
			}
			c.Eventually("a create in progress", func() bool { return len(list(client.SandboxStarting)) == 1 })
			c.WaitStarted(c.Launch("master1"))

			frozen.Signal(syscall.SIGSTOP)
			began := time.Now()
			c.Check(created())
			t.Logf("the create finished %s after the freeze", time.Since(began))
			for _, content := range []string{"first", "second", "last"} {
				_, err := api.WriteFile(ctx, id, "/f", strings.NewReader(content))
				c.Check(err)
			}

			// The requests that wait in its sockets must not take effect when it continues.
			frozen.Signal(syscall.SIGCONT)
			c.Stop("master1")
			var content strings.Builder
			c.Check(api.ReadFile(ctx, id, "/f", &content))
			if running := list(client.SandboxRunning); content.String() != "last" || len(running) != 1 || running[0].SandboxID != id {
				t.Errorf("the file has %q, and %d sandboxes run", &content, len(running))
			}
		})
	}
}
