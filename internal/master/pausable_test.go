package master_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// pausingMicroVMs is what a host registers if its microVMs can be saved.
var pausingMicroVMs = map[string]host.DriverCapabilities{host.DriverMicroVM: {SavesFiles: true, SavesMemory: true}}

func TestPauseOnTimeoutNeedsADriverThatPauses(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	h.set(func(h *fakeHost) { h.drivers, h.defaultDriver = []string{"runsc", "microvm"}, "microvm" })
	must(t, h.register(t.Context()))
	must(t, h.say(t.Context()))
	id := r.live(func(q *client.SandboxCreateRequest) { q.Driver = "microvm" })
	_, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: r.info(id).TemplateID, Driver: "microvm", OnTimeout: "pause"})
	refused(t, err, fault.Unsupported)
	_, err = r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: r.info(id).TemplateID, OnTimeout: "pause"})
	refused(t, err, fault.Unsupported)
	_, err = r.api.SetSandboxTimeout(t.Context(), client.TimeoutRequest{SandboxID: id, Timeout: 60, OnTimeout: "pause"})
	refused(t, err, fault.Unsupported)

	h.set(func(h *fakeHost) { h.abilities = pausingMicroVMs })
	must(t, h.register(t.Context()))
	must(t, h.say(t.Context()))
	_, err = r.api.SetSandboxTimeout(t.Context(), client.TimeoutRequest{SandboxID: id, Timeout: 60, OnTimeout: "pause"})
	must(t, err)
	r.live(func(q *client.SandboxCreateRequest) { q.Driver, q.OnTimeout = "microvm", "pause" })
}

func TestPauseOnTimeoutAvoidsHostsThatCannotPause(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	r.start()
	var last *fakeHost
	for i, abilities := range []map[string]host.DriverCapabilities{nil, pausingMicroVMs} {
		last = r.hostWith(i, func(h *fakeHost) {
			h.drivers, h.abilities = []string{"runsc", "microvm"}, abilities
		})
	}
	r.template(alias("box"))
	for _, action := range []string{"kill", "kill", "kill", "pause", "pause", "pause", "pause"} { // the first ones fill the scheduler's cache
		s, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "box", Driver: "microvm", OnTimeout: action})
		if must(t, err); action == "pause" && s.HostID != string(last.id) {
			t.Errorf("placed on %s, which cannot pause", s.HostID)
		}
	}
	_, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "box", Driver: "oci", OnTimeout: "pause"})
	refused(t, err, fault.DriverMissing)
}

func TestCrashWithAnAutosave(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	resumed, left := r.live(), r.live()
	for _, id := range []string{resumed, left} {
		h.set(func(h *fakeHost) { h.Sandboxes[id].State, h.Sandboxes[id].Reason = boxPaused, sandbox.ExitCrashed })
	}
	resume := func(id string, wantWarning bool) {
		t.Helper()
		var warnings string
		api := r.api.With(client.WithWarningHandler(func(w []string) { warnings = strings.Join(w, "\n") }))
		must(t, errOf(api.ResumeSandbox(t.Context(), client.ResumeRequest{SandboxID: id})))
		if strings.Contains(warnings, "last autosave") != wantWarning {
			t.Errorf("warnings %q; want one about lost writes: %v", warnings, wantWarning)
		}
	}
	resume(resumed, true)
	if got := h.stateOf(resumed); got != boxRunning {
		t.Errorf("after a resume that follows the crash at once, the host has it as %s", got)
	}
	if r.stands(left, "PAUSED"); !strings.Contains(r.info(left).Reason, "last autosave") {
		t.Errorf("the reason is %q", r.info(left).Reason)
	}
	resume(left, true)
	resume(left, false)
}

func TestResumeRightAfterAHostsReboot(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	id := r.live()
	h.set(func(h *fakeHost) { h.Sandboxes[id].State, h.Sandboxes[id].Reason = boxPaused, "the host shut down" })
	must(t, errOf(r.api.ResumeSandbox(t.Context(), client.ResumeRequest{SandboxID: id})))
	if got := h.stateOf(id); got != boxRunning {
		t.Errorf("the resume succeeded, but the host has it as %s", got)
	}
}
