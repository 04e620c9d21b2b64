package master_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestAFailingPauseOnTimeoutNeverDeletes(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	for _, c := range []struct {
		code     *fault.Code
		failures int64
	}{{fault.PauseFailed, 6}, {fault.DiskFull, 3}, {fault.DiskFailed, 3}, {fault.NestedNetworks, 3}, {fault.HostUnreachable, 3}} {
		id := r.live(func(q *client.SandboxCreateRequest) { q.OnTimeout = "pause" })
		h.set(func(h *fakeHost) {
			h.before = on("pause", func() error {
				// By generation: one attempt may reach the host twice.
				s, err := r.api.GetSandbox(t.Context(), id)
				if err == nil && s.Generation > 1+c.failures {
					return nil
				}
				h.set(func(h *fakeHost) {
					if b := h.Sandboxes[id]; b != nil { // the host has heard of this attempt
						b.Generation = max(b.GetGeneration(), s.Generation)
					}
				})
				return fault.New(c.code, "too large")
			})
		})
		_, err := r.api.SetSandboxTimeout(t.Context(), client.TimeoutRequest{SandboxID: id, Timeout: 0})
		must(t, err)
		var got client.Sandbox
		testkit.Eventually(t, c.code.Name, func() bool { got = r.info(id); return got.Status == "PAUSED" || got.Status == "TERMINATED" })
		if got.Status != "PAUSED" {
			t.Errorf("%s: it is %s: %s", c.code.Name, got.Status, got.Reason)
		}
	}
}

func TestARequestedPauseThatFailsOnlySaysSo(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	id := r.live()
	h.set(func(h *fakeHost) {
		h.before = on("pause", func() error { return fault.New(fault.PauseFailed, "too large") })
	})
	refused(t, r.pause(id), fault.PauseFailed)
	if got := r.info(id); got.Status != "RUNNING" || !strings.HasPrefix(got.Reason, "last pause failed: ") {
		t.Errorf("it is %s: %q", got.Status, got.Reason)
	}
}

func TestAnUnansweredPauseBacksOffAndIsReported(t *testing.T) {
	t.Parallel()
	const failures = 4
	// If the host has heard of the attempt, the sweep makes the next; if not, the outbox repeats it.
	for name, heard := range map[string]bool{"the answer is lost": true, "the request is lost": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// The loops run often enough that only the backoff can explain a long gap.
			r, h := lively(t, sqlite(t), func(c *config.Config) { c.Master.SweepInterval = 100 * time.Millisecond })
			id := r.live(func(q *client.SandboxCreateRequest) { q.OnTimeout = "pause" })
			var calls []time.Time
			h.set(func(h *fakeHost) {
				h.before = on("pause", func() (err error) {
					h.set(func(h *fakeHost) {
						if calls = append(calls, time.Now()); len(calls) > failures {
							return
						}
						if err = fault.New(fault.HostUnreachable, "lost"); heard {
							h.Sandboxes[id].Generation = int64(1 + len(calls))
						}
					})
					return err
				})
			})
			_, err := r.api.SetSandboxTimeout(t.Context(), client.TimeoutRequest{SandboxID: id, Timeout: 0})
			must(t, err)
			r.stands(id, "PAUSED")
			h.set(func(*fakeHost) {
				if gap := calls[failures].Sub(calls[failures-1]); gap < 400*time.Millisecond { // load only makes it longer
					t.Errorf("the last retry came after %s", gap)
				}
			})
			metrics := httptest.NewRecorder()
			r.m.Handler().ServeHTTP(metrics, httptest.NewRequestWithContext(t.Context(), http.MethodGet, roleapi.PathMetrics, nil))
			if want := `paddock_timeout_pause_failures_total{code="host_unreachable"} 4`; !strings.Contains(metrics.Body.String(), want) {
				t.Errorf("the metrics lack %s", want)
			}
			if n := strings.Count(r.said.String(), "failed to pause a timed-out sandbox; will retry"); n != failures {
				t.Errorf("%d warnings for %d failures", n, failures)
			}
		})
	}
}
