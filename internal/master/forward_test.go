package master_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestConnectionsAreForwarded(t *testing.T) { overBothTransports(t, testConnectionsAreForwarded) }

func testConnectionsAreForwarded(t *testing.T, r *rig, h *fakeHost, id string) {
	f, err := r.api.DialPort(t.Context(), id, 8080)
	must(t, err)
	line := make([]byte, 5)
	for range 3 { // to and fro, before either side closes
		_, err = io.WriteString(f, "hello")
		must(t, err)
		_, err = io.ReadFull(f, line)
		must(t, err)
	}
	must(t, f.CloseWrite())
	if rest, err := io.ReadAll(f); err != nil || len(rest) != 0 {
		t.Errorf("after the end: %q, %v", rest, err)
	}
	must(t, f.Close())

	f, err = r.api.DialPort(t.Context(), id, 8080)
	must(t, err)
	_, err = io.WriteString(f, "break")
	must(t, err)
	if rest, err := io.ReadAll(f); err == nil {
		t.Errorf("a connection that broke off looks closed: %q", rest)
	}
	must(t, f.Close())

	ctx, cancel := context.WithCancel(t.Context())
	_, err = r.api.DialPort(ctx, id, 8080)
	must(t, err)
	before := h.called("forward_ended")
	cancel()
	testkit.Eventually(t, "the host's call ends with its caller", func() bool { return h.called("forward_ended") > before })

	for _, c := range []struct {
		id   string
		port int
		code *fault.Code
	}{{id, 7, fault.PortNotOpen}, {id, 0, fault.InvalidInput}, {id, 70000, fault.InvalidInput}, {nobody, 8080, fault.SandboxNotFound}, {"x", 8080, fault.InvalidInput}} {
		_, err := r.api.DialPort(t.Context(), c.id, c.port)
		refused(t, err, c.code)
	}
	q, err := http.NewRequestWithContext(t.Context(), http.MethodPost, r.front.URL+roleapi.PathSandboxForward+"?sandbox_id="+id+"&port=8080", strings.NewReader("x"))
	must(t, err)
	q.Header.Set(roleapi.HeaderAPIKey, apiKey)
	answer, err := http.DefaultClient.Do(q)
	must(t, err)
	must(t, answer.Body.Close())
	if answer.StatusCode != http.StatusBadRequest {
		t.Errorf("without its content type: HTTP %d", answer.StatusCode)
	}
	h.away()
	_, err = r.api.DialPort(t.Context(), id, 8080)
	refused(t, err, fault.HostUnreachable)
	h.back()
}

// Whoever uses a sandbox through the master moves its end on, for as long as
// the use lasts.
func TestUsesMoveTheEndOn(t *testing.T) {
	t.Parallel()
	r, _ := lively(t, sqlite(t))
	short := int64(2)
	for name, use := range map[string]func(ctx context.Context, id string){
		"exec": func(ctx context.Context, id string) {
			_, _ = r.api.Exec(ctx, client.ExecRequest{SandboxID: id, Command: []string{"sleep"}, TimeoutMS: 600_000}, io.Discard, io.Discard) // ctx ends it
		},
		"forward": func(ctx context.Context, id string) {
			if f, err := r.api.DialPort(ctx, id, 8080); err == nil {
				_, _ = io.ReadAll(f) // ctx ends it
			}
		},
	} {
		id := r.live(func(q *client.SandboxCreateRequest) { q.Timeout, q.OnTimeout = &short, "pause" })
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); use(ctx, id) }()
		last := r.info(id).EndAt
		for range 3 {
			testkit.Eventually(t, name+" moves the end on", func() bool {
				now := r.info(id)
				if now.Status != "RUNNING" {
					t.Fatalf("%s: it is %s while it is used", name, now.Status)
				}
				moved := now.EndAt > last
				last = max(last, now.EndAt)
				return moved
			})
		}
		cancel()
		<-ended
		r.stands(id, "PAUSED")
	}
}

// A sandbox that is not public has both tokens, says so to proxies by their
// sums, and so do those that begin as it is.
func TestTrafficTokensAreMade(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	no := false
	reach := &client.NetworkConfig{AllowPublicTraffic: &no, MaskRequestHost: "app.example:${PORT}"}
	a, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "box", Network: reach})
	must(t, err)
	if a.Sandbox.TrafficToken == "" || a.Sandbox.AccessToken == "" || a.Sandbox.TrafficToken == a.Sandbox.AccessToken {
		t.Errorf("tokens %q and %q", a.Sandbox.TrafficToken, a.Sandbox.AccessToken)
	}
	route, err := h.tell.Route(t.Context(), a.SandboxID)
	must(t, err)
	if route.TokenSHA256 == "" || strings.Contains(route.TokenSHA256, a.Sandbox.TrafficToken) || route.MaskHost != "app.example:${PORT}" || route.HostPort == 0 {
		t.Errorf("route: %+v", route)
	}
	if sum := sha256.Sum256([]byte(a.Sandbox.AccessToken)); route.AccessSHA256 != hex.EncodeToString(sum[:]) {
		t.Errorf("sum of the access token: %q", route.AccessSHA256)
	}
	_, err = r.api.UpdateSandbox(t.Context(), client.SandboxUpdateRequest{SandboxID: a.SandboxID, Network: &client.NetworkConfig{}})
	must(t, err)
	if now, err := h.tell.Route(t.Context(), a.SandboxID); err != nil || now.TokenSHA256 != route.TokenSHA256 {
		t.Errorf("after another policy: %+v, %v", now, err)
	}
	n, err := r.api.CreateSnapshot(t.Context(), client.SnapshotRequest{SandboxID: a.SandboxID})
	must(t, err)
	b, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{SnapshotID: n.SnapshotID, Network: &client.NetworkConfig{}})
	must(t, err)
	if b.Sandbox.TrafficToken == "" || b.Sandbox.TrafficToken == a.Sandbox.TrafficToken {
		t.Errorf("one that begins as it has token %q", b.Sandbox.TrafficToken)
	}
	open, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "box"})
	must(t, err)
	if route, err := h.tell.Route(t.Context(), open.SandboxID); err != nil || route.TokenSHA256 != "" || open.Sandbox.TrafficToken != "" {
		t.Errorf("a public one: %+v, %v", route, err)
	}
}

// No list means every port, so the list with the guest's port alone must not become empty.
func TestClosingAllPortsDoesNotOpenThem(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	id := r.live()
	_, err := r.api.UpdateSandbox(t.Context(), client.SandboxUpdateRequest{SandboxID: id, Ports: &[]int32{}})
	must(t, err)
	if route, err := h.tell.Route(t.Context(), id); err != nil || len(route.Ports) != 1 || route.Ports[0] != 49983 {
		t.Errorf("route: %+v, %v", route, err)
	}
}
