package master_test

import (
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

func TestPauseOnTimeoutNeedsADriverThatPauses(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	h.set(func(h *fakeHost) { h.drivers = []string{"runsc", "microvm"} })
	must(t, h.register(t.Context()))
	must(t, h.say(t.Context()))
	id := r.live(func(q *client.SandboxCreateRequest) { q.Driver = "microvm" })
	_, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: r.info(id).TemplateID, Driver: "microvm", OnTimeout: "pause"})
	refused(t, err, fault.Unsupported)
	_, err = r.api.SetSandboxTimeout(t.Context(), client.TimeoutRequest{SandboxID: id, Timeout: 60, OnTimeout: "pause"})
	refused(t, err, fault.Unsupported)
}
