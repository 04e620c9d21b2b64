package forks_test

import (
	"context"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
)

// interruptions returns events that kill the cubelet during a fork, a snapshot, a pause and a resume.
func (h *history) interruptions() []func() {
	return []func(){func() {
		m := h.running()
		h.interrupt("fork", m, func(ctx context.Context) (any, error) {
			return h.Master.CloneSandbox(ctx, client.CloneRequest{SandboxID: m.id, Count: 2})
		})
	}, func() {
		m := h.running()
		h.interrupt("snapshot", m, func(context.Context) (any, error) { return nil, h.trySnapshot(m) })
	}, func() {
		m := h.running()
		h.interrupt("pause", m, func(ctx context.Context) (any, error) {
			return h.Master.PauseSandbox(ctx, client.PauseRequest{SandboxID: m.id})
		})
	}, func() {
		m := h.running()
		h.sandbox("pause", m.id)
		h.interrupt("resume", m, func(ctx context.Context) (any, error) {
			return h.Master.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: m.id})
		})
	}}
}

// interrupt kills the cubelet at a random moment of a call on m. The call may fail, but m must
// survive, and every clone that does must equal it.
func (h *history) interrupt(what string, m *member, call func(context.Context) (any, error)) {
	done := make(chan error, 1)
	go func() {
		_, err := call(h.t.Context())
		done <- err
	}()
	time.Sleep(time.Duration(h.random.IntN(50<<h.random.IntN(6))) * time.Millisecond)
	h.restartCubelet()
	h.t.Logf("the interrupted %s of %s returned %v", what, m.id, <-done)
	h.reconcile(m)
}

// reconcile follows a call on m whose outcome is unknown. It resumes m, verifies any new clones,
// and adds any new snapshots to the history.
func (h *history) reconcile(m *member) {
	for _, id := range h.ReadySnapshots(m.id) {
		if !slices.ContainsFunc(h.snapshots, func(known *member) bool { return known.id == id }) {
			h.snapshots = append(h.snapshots, &member{id: id, want: m.want.copy(), source: m})
		}
	}
	var listed []client.Sandbox
	h.Eventually("the end of all transitions", func() bool {
		var err error
		listed, err = h.Master.ListSandboxes(h.t.Context(), client.SandboxQuery{})
		return err == nil && !slices.ContainsFunc(listed, func(s client.Sandbox) bool {
			return s.Status != client.SandboxRunning && s.Status != client.SandboxPaused
		})
	})
	h.Eventually("the resume of "+m.id, func() bool {
		_, err := h.Master.ResumeSandbox(h.t.Context(), client.ResumeRequest{SandboxID: m.id})
		return err == nil
	})
	h.await(m)
	for _, s := range listed {
		if !slices.ContainsFunc(h.sandboxes, func(known *member) bool { return known.id == s.SandboxID }) {
			h.verifyAndDelete(&member{id: s.SandboxID, want: m.want.copy()})
		}
	}
}
