package operations

import (
	"bytes"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// collector receives traces over OTLP.
type collector struct {
	mu    sync.Mutex
	spans []*tracepb.Span
}

func (c *collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var data tracepb.TracesData // it has the encoding of an export request
	if body, err := io.ReadAll(r.Body); err != nil || proto.Unmarshal(body, &data) != nil {
		w.WriteHeader(http.StatusBadRequest)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range data.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			c.spans = append(c.spans, scope.GetSpans()...)
		}
	}
}

// stepsOf returns the names of the spans in each trace of a sandbox's create.
func (c *collector) stepsOf(id string) map[string][]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	traces := map[string][]string{}
	for _, s := range c.spans {
		for _, a := range s.GetAttributes() {
			if a.GetKey() != "paddock.sandbox.id" || a.GetValue().GetStringValue() != id || s.GetName() != "POST /cube/sandbox" {
				continue
			}
			for _, other := range c.spans {
				if trace := hex.EncodeToString(s.GetTraceId()); bytes.Equal(other.GetTraceId(), s.GetTraceId()) {
					traces[trace] = append(traces[trace], other.GetName())
				}
			}
		}
	}
	return traces
}

func TestAnOperatorSeesCreatesAndFailures(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	var traces collector
	server := httptest.NewServer(&traces)
	t.Cleanup(server.Close)
	state := filepath.Join(t.TempDir(), "state")
	c := cluster.Start(t, cluster.Options{Roles: cluster.SandboxRoles, Env: []string{
		"OTEL_EXPORTER_OTLP_ENDPOINT=" + server.URL, "OTEL_BSP_SCHEDULE_DELAY=200", "PADDOCK_STATE_DIR=" + state,
	}})
	c.AddTemplate("box", service.BusyboxImage(t, c.Registry), "--writable-layer-size", "32Mi", "--cpu", "500m")
	id := strings.TrimSpace(c.Must("sandbox", "create", "box"))
	c.Eventually("one trace with the steps of the master and the host", func() bool {
		found := traces.stepsOf(id)
		for _, names := range found {
			missing := func(step string) bool { return !slices.Contains(names, step) }
			return len(found) == 1 && !slices.ContainsFunc([]string{"create.admit", "create.record", "create.schedule", "create.host", "start.total", "start.network", "start.confirm", "create.confirm"}, missing)
		}
		return false
	})
	reaches := func(series string, least float64) {
		t.Helper()
		c.Eventually(series, func() bool { return c.Metric(c.Getenv("PADDOCK_MASTER_LISTEN"), series) >= least })
	}
	reaches(`paddock_fleet_allocated{resource="cpu"}`, 0.5)

	// A file in place of the store's directory fails every upload.
	c.Must("sandbox", "pause", "--durable", "--memory=false", id)
	reaches(`paddock_durable_uploads_total{result="success"}`, 1)
	c.Must("sandbox", "resume", id)
	c.Check(os.Rename(state, state+".away"))
	c.Check(os.WriteFile(state, nil, 0o600))
	if r := c.Try("sandbox", "pause", "--durable", "--memory=false", id); !strings.Contains(r.Stderr, "not_durable") {
		t.Fatalf("the upload did not fail: %s", r.Stderr)
	}
	reaches(`paddock_durable_uploads_total{result="failed"}`, 1)
	reaches(`paddock_durable_problems{problem="upload_failed"}`, 1)
	c.Check(os.Remove(state))
	c.Check(os.Rename(state+".away", state))

	c.Process("cubelet").Kill()
	reaches(`paddock_hosts{health="unknown"}`, 1)
	reaches(`paddock_sandboxes_unreachable`, 1)
	for _, out := range []string{c.Must("sandbox", "list"), c.Must("sandbox", "info", id)} {
		if !strings.Contains(out, "PAUSED") || !strings.Contains(out, "unreachable") {
			t.Errorf("the CLI shows:\n%s", out)
		}
	}
	if r := c.Try("sandbox", "delete", id); !strings.Contains(r.Stderr, "was accepted") {
		t.Errorf("the delete: exit %d: %s", r.Code, r.Stderr)
	}
	c.Launch("cubelet")
	c.Eventually("the host to confirm the delete", func() bool { return strings.Contains(c.Must("sandbox", "info", id), "TERMINATED") })
}
