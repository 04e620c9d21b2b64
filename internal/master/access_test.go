package master_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

func TestGuestTokenByRequestAndSetting(t *testing.T) {
	t.Parallel()
	r, _ := ready(t, sqlite(t), 1, plenty, func(c *config.Config) { c.Auth.OpenGuests = "true" })
	proxy := roleapi.NewHostClient(r.front.URL, hostToken)
	needsKey := func(id string) bool {
		route, err := proxy.Route(t.Context(), id)
		must(t, err)
		return route.GuestNeedsKey
	}
	create := func(secure *bool, wantToken bool) string {
		t.Helper()
		q := client.SandboxCreateRequest{TemplateID: "base", Secure: secure}
		a, err := r.api.CreateSandbox(t.Context(), q)
		must(t, err)
		batch, err := r.api.CreateSandboxes(t.Context(), client.SandboxBatchRequest{SandboxCreateRequest: q, Count: 1})
		must(t, err)
		if (a.Sandbox.AccessToken != "") != wantToken || (batch.Data[0].AccessToken != "") != wantToken || needsKey(a.SandboxID) {
			t.Errorf("open_guests %s: tokens %q and %q, want one: %t", r.cfg.Auth.OpenGuests, a.Sandbox.AccessToken, batch.Data[0].AccessToken, wantToken)
		}
		must(t, r.api.DeleteSandbox(t.Context(), batch.Data[0].SandboxID))
		return a.SandboxID
	}
	legacy, optedOut := create(nil, false), create(new(false), false)
	create(new(true), true)

	r.m.stop()
	r.cfg.Auth.OpenGuests = "false"
	r.start()
	create(nil, true)
	create(new(false), false)
	if !needsKey(legacy) || needsKey(optedOut) {
		t.Errorf("after the setting is turned off, the API key is needed by the earlier default sandbox: %t, by the one that opted out: %t", needsKey(legacy), needsKey(optedOut))
	}
	preview, err := r.api.PreviewSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "base"})
	if err != nil || strings.Contains(string(preview.CubeletRequest), "access_token") {
		t.Errorf("preview: %s, %v", preview.CubeletRequest, err)
	}
}

func TestSandboxAccessIsAudited(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, _, id := one(t, dsn)
		_, err := r.api.Exec(t.Context(), client.ExecRequest{SandboxID: id, Command: []string{"echo", "secret"}, Envs: map[string]string{"A": "secret"}, User: "app"}, io.Discard, io.Discard)
		must(t, err)
		_, err = r.api.WriteFile(t.Context(), id, "/f", strings.NewReader("secret"))
		must(t, err)
		must(t, r.api.ReadFile(t.Context(), id, "/f", io.Discard))
		must(t, r.api.DeleteSandbox(t.Context(), id))
		list := r.audited(id)
		if got := actions(list); got != "sandbox.create sandbox.exec sandbox.file_write sandbox.file_read sandbox.delete" {
			t.Fatalf("audited: %s", got)
		}
		if list[1].Detail["program"] != "echo" || list[1].Detail["user"] != "app" || list[2].Detail["path"] != "/f" || strings.Contains(fmt.Sprint(list), "secret") {
			t.Errorf("entries: %+v", list)
		}
		batch, err := r.api.CreateSandboxes(t.Context(), client.SandboxBatchRequest{SandboxCreateRequest: client.SandboxCreateRequest{TemplateID: "base"}, Count: 2})
		must(t, err)
		for _, s := range batch.Data {
			if got := actions(r.audited(s.SandboxID)); got != "sandbox.create" {
				t.Errorf("a sandbox of a batch: %q", got)
			}
		}
	})
}

// The sweep never runs here, so only the info request can notice what the host reports.
func TestInfoShowsWhatTheHostReportsNow(t *testing.T) {
	t.Parallel()
	r, h, id := one(t, sqlite(t))
	r.m.stop()
	idle, err := master.New(master.Deps{Config: r.cfg, Store: r.db, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	must(t, err)
	r.front.show(idle.Handler())
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		must(t, idle.Run(ctx)) // closes its connections
	})
	h.set(func(h *fakeHost) { h.Sandboxes[id].StartExit = &hostpb.StartExit{ExitCode: 7} })
	if s := r.info(id); s.Status != "RUNNING" || s.StartExit == nil || s.StartExit.Code != 7 {
		t.Errorf("after the start command ended: %+v", s)
	}
	h.set(func(h *fakeHost) {
		h.before = func(string, string) error { return fault.New(fault.HostUnreachable, "down") }
	})
	if s := r.info(id); s.Status != "RUNNING" {
		t.Errorf("while the host does not respond: %+v", s)
	}
	h.set(func(h *fakeHost) {
		h.before = nil
		h.Sandboxes[id].State, h.Sandboxes[id].Reason = hostpb.SandboxState_SANDBOX_STATE_EXITED, "oom"
	})
	if token, err := roleapi.NewHostClient(r.front.URL, hostToken).GuestToken(t.Context(), id, apiKey); token == "" || err != nil || r.state(id) != sandbox.Running {
		t.Errorf("the proxy's lookup of the token must not ask the host: %q, %v, %s", token, err, r.state(id))
	}
	if s := r.info(id); s.Status == "RUNNING" || s.Reason != "oom" {
		t.Errorf("after the sandbox died: %+v", s)
	}
}

func TestCreateSetsPortsAndShm(t *testing.T) {
	t.Parallel()
	r, _ := ready(t, sqlite(t), 1, plenty)
	request := func(shm string, ports ...int32) client.SandboxCreateRequest {
		return client.SandboxCreateRequest{TemplateID: "base", Ports: ports, Containers: []client.Container{{Resources: &client.ResourceSpec{Shm: shm}}}}
	}
	a, err := r.api.CreateSandbox(t.Context(), request("128Mi", 8001, 8002, 8001))
	must(t, err)
	if s := r.info(a.SandboxID); s.ShmBytes != 128<<20 || !slices.Equal(s.Ports, []int32{8080, 8001, 8002}) {
		t.Errorf("info: %+v", s)
	}
	preview, err := r.api.PreviewSandbox(t.Context(), request("1Mi"))
	must(t, err)
	var order struct {
		Shm string `json:"shm_bytes"`
	}
	if must(t, json.Unmarshal(preview.CubeletRequest, &order)); order.Shm != "1048576" {
		t.Errorf("the host is sent %s", preview.CubeletRequest)
	}
	for _, bad := range []client.SandboxCreateRequest{request("0"), request("much"), request("", 0), request("", 65536)} {
		_, err := r.api.CreateSandbox(t.Context(), bad)
		refused(t, err, fault.InvalidInput)
	}
}

func TestAnExecTooLargeForAHostIsInvalid(t *testing.T) {
	t.Parallel()
	r, _, id := one(t, sqlite(t))
	_, err := r.api.Exec(t.Context(), client.ExecRequest{SandboxID: id, Command: []string{"echo", strings.Repeat("x", 5<<20)}}, io.Discard, io.Discard)
	refused(t, err, fault.InvalidInput)
}

func TestAStoppingMasterWritesItsPendingAuditEntries(t *testing.T) {
	t.Parallel()
	r, _, id := one(t, sqlite(t))
	_, err := r.api.Exec(t.Context(), client.ExecRequest{SandboxID: id, Command: []string{"echo"}}, io.Discard, io.Discard)
	must(t, err)
	r.m.stop()
	r.start()
	if got := actions(r.audited(id)); got != "sandbox.create sandbox.exec" {
		t.Errorf("audited: %s", got)
	}
}
