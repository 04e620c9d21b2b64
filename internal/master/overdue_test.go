package master_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

func TestAPauseOnTimeoutIsNotRetriedForEver(t *testing.T) {
	r, h := lively(t, sqlite(t), func(c *config.Config) { c.Master.PauseAttempts = 2 })
	for _, c := range []struct {
		name     string
		code     *fault.Code
		failures int64
		status   string
	}{
		{"the last attempt keeps files only", fault.CannotKeep, 1, "PAUSED"},
		{"then it is deleted", fault.CannotKeep, 2, "TERMINATED"},
		{"but not for its host's full disk", fault.DiskFull, 3, "PAUSED"},
		{"nor for a lost answer, which may have said so", fault.HostUnreachable, 3, "PAUSED"},
	} {
		id := r.live(func(q *cubeapi.SandboxCreateRequest) { q.OnTimeout = "pause" })
		h.set(func(h *fakeHost) {
			h.life.before = on("pause", func() error {
				// By generation: one attempt may reach the host twice.
				s, err := r.api.Sandbox(t.Context(), id)
				if err == nil && s.Generation > 1+c.failures {
					return nil
				}
				h.set(func(h *fakeHost) {
					if b := h.boxes[id]; b != nil { // the host has heard of this attempt
						b.Generation = max(b.GetGeneration(), s.Generation)
					}
				})
				return fault.New(c.code, "too large")
			})
		})
		_, err := r.api.SetTimeout(t.Context(), cubeapi.TimeoutRequest{SandboxID: id, Timeout: 0})
		must(t, err)
		var got cubeapi.Sandbox
		eventually(t, c.name, func() bool { got = r.info(id); return got.Status == "PAUSED" || got.Status == "TERMINATED" })
		if got.Status != c.status || got.Memory {
			t.Errorf("%s: it is %s, memory %t", c.name, got.Status, got.Memory)
		}
		if c.status == "TERMINATED" && (!strings.HasPrefix(got.Reason, "timeout: ") || !strings.Contains(got.Reason, "too large")) {
			t.Errorf("%s: reason %q", c.name, got.Reason)
		}
	}
}

func TestARequestedPauseThatFailsOnlySaysSo(t *testing.T) {
	r, h := lively(t, sqlite(t), func(c *config.Config) { c.Master.PauseAttempts = 1 })
	id := r.live()
	h.set(func(h *fakeHost) {
		h.life.before = on("pause", func() error { return fault.New(fault.CannotKeep, "too large") })
	})
	refused(t, r.pause(id), fault.CannotKeep)
	if got := r.info(id); got.Status != "RUNNING" || !strings.HasPrefix(got.Reason, "last pause failed: ") {
		t.Errorf("it is %s: %q", got.Status, got.Reason)
	}
}
