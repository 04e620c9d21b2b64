package controller

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/control/controlclient"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud/signals"
	"github.com/paddock-dev/paddock/internal/workspaces/controlgrpc"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// rig is the real cloud role with a scripted master and scripted Nodes, for what real ones do not
// do on demand. test/runs has the tests with real sandboxes.
type rig struct {
	*testing.T
	store   *cloud.Store
	certs   certs.Dir
	address string
	master  *fakeMaster
	project ws.ProjectID
	main    ws.ID // the Project's main Workspace
}

func must[A any](a A, err error) func(testing.TB) A {
	return func(t testing.TB) A {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
}

func ask[A any](r *rig, request cloud.Request[A]) A {
	r.Helper()
	return must(cloud.DoRequest(r.Context(), r.store, cloud.Caller{Tenant: tenant.IDOf("acme"), User: "ann", Key: id.New("")}, request))(r)
}

// newRig starts the cloud role, with an agent and a Project that waits for a controller.
func newRig(t *testing.T) *rig {
	t.Helper()
	db := must(store.Open(t.Context(), store.Options{DSN: storetest.MigratedSQLite(t, service.SQLiteFile(t)), AutoMigrate: true}))(t)
	l, hub := must(net.Listen("tcp", "127.0.0.1:0"))(t), signals.New(signals.Options{})
	r := &rig{
		T: t, certs: certs.Dir(t.TempDir()), address: l.Addr().String(), master: newFakeMaster(),
		store: &cloud.Store{DB: db, Signals: hub, LeaseTTL: time.Hour, CallTimeout: 5 * time.Minute},
	}
	if err := r.certs.Ensure(certs.Options{}); err != nil {
		t.Fatal(err)
	}
	server := controlgrpc.New(controlgrpc.Options{Store: r.store, Hub: hub, TLS: must(r.certs.Server().ServerTLS())(t)})
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(l) })
	running.Go(func() { _ = hub.Run(t.Context()) })
	t.Cleanup(func() {
		server.GracefulStop()
		running.Wait()
		_ = db.Close()
	})

	ask(r, cloud.CreateTenant{Name: "Acme", Slug: "acme"})
	ask(r, cloud.PublishPlugin{Plugin: ws.Plugin{ID: "acme/agent", Version: "1", Universal: &ws.Download{URL: "https://plugins.example/a", SHA256: strings.Repeat("a", 64)}}})
	ask(r, cloud.SelectPlugin{Plugin: "acme/agent", PluginVersion: "1", Version: ask(r, cloud.GetTenant{}).Version})
	created := ask(r, cloud.CreateProject{ProjectSpec: ws.ProjectSpec{Name: "p", Repository: "https://git.example/p", DefaultBranch: "main"}})
	r.project, r.main = created.Project.ID, created.Workspace.ID
	return r
}

// startRig is newRig with a controller that has made the main Workspace ready.
func startRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t)
	r.startController("a", config.LeaseAlways)
	r.awaitWorkspace(ws.Ready)
	return r
}

// startController runs a controller until stop is called or the test ends.
func (r *rig) startController(name, lease string) (c *Controller, stop func()) {
	r.Helper()
	conn := must(controlclient.New(controlclient.Options{
		Address: r.address, TLS: must(r.certs.Controller("").ClientTLS())(r), Controller: name, Instance: id.New(""),
	}))(r)
	settings := config.Default().Controller
	settings.Lease = lease
	c = must(New(Deps{
		Config: settings, LeaseTime: time.Hour, Cloud: conn, Metrics: prometheus.NewRegistry(),
		Master: client.New("http://master", "key", client.WithInsecureHTTP(), client.WithHTTPClient(&http.Client{Transport: r.master}), client.WithRetryTime(0)),
		Log:    slog.New(slog.NewTextHandler(r.Output(), nil)).With("controller", name),
	}))(r)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = c.Run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
		_ = conn.Close()
	}
	r.Cleanup(stop)
	return c, stop
}

func (r *rig) eventually(what string, ok func() bool) {
	r.Helper()
	testkit.Eventually(r, what, ok)
}

func (r *rig) awaitState(c *Controller, want string) {
	r.Helper()
	r.eventually("the controller is "+want, func() bool {
		state, err := c.Health()
		return state == want && err == nil
	})
}

// awaitWorkspace waits until the main Workspace is in that state and nothing controls it.
func (r *rig) awaitWorkspace(state ws.State) (w *ws.Workspace) {
	r.Helper()
	r.eventually("the Workspace is "+string(state), func() bool {
		w = ask(r, cloud.GetWorkspace{Workspace: r.main})
		return w.State == state && w.Control.State == ws.ControlIdle
	})
	return w
}

func (r *rig) createRun() *ws.Run {
	r.Helper()
	return ask(r, cloud.CreateRun{Project: r.project, RunSpec: ws.RunSpec{Kind: ws.IssueRun, Subject: id.New(""), Plugin: "acme/agent"}, Prompt: []string{"go"}})
}

func (r *rig) awaitRun(run *ws.Run, state ws.RunState) *ws.Run {
	r.Helper()
	r.eventually("the run is "+string(state), func() bool {
		run = ask(r, cloud.GetRun{Run: run.ID})
		return run.State == state
	})
	return run
}

// startRun creates a run and waits for the first record of its session.
func (r *rig) startRun() (*ws.Run, *fakeNode) {
	r.Helper()
	run := r.awaitRun(r.createRun(), ws.RunRunning)
	return run, r.master.node(string(run.Target.Sandbox))
}

// records returns the records that the Node wrote to a run's thread.
func (r *rig) records(run *ws.Run) (records []string) {
	r.Helper()
	for after := int64(0); ; {
		page := ask(r, cloud.ReadThread{Run: run.ID, After: after})
		if len(page.Entries) == 0 {
			return records
		}
		for _, e := range page.Entries {
			if after = e.Seq; e.Source == ws.FromNode {
				records = append(records, string(e.Record))
			}
		}
	}
}
