package combined

import (
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
)

func (w *world) pause(s *sandbox, r client.PauseRequest) {
	r.SandboxID = s.id
	c := call{what: describe("pause", r), survivesCrash: true, do: func() error { return errOf(s.tenant.PauseSandbox(w.ctx, r)) }}
	if r.Memory != nil && !*r.Memory && s.pausedBy == "" {
		c.needs = toWake(s)
		s.loseMemory()
	}
	announced := func() {}
	if s.pausedBy == "" && s.idlePauseMS == 0 {
		announced = w.expectEvent(s, "paused", "request")
	}
	w.run(c)
	s.pausedBy = byRequest
	if announced(); r.Durable {
		w.check(unless(isDurable(w.show(s).Durable), "%s is not durable", s.id))
	}
}

func (w *world) pauseAnyhow(s *sandbox) {
	w.pause(s, client.PauseRequest{Memory: w.drawMemory(s), Durable: w.oneIn(3) && !s.hostMount})
}

func (w *world) drawMemory(s *sandbox) *bool {
	if s.pausedBy != "" {
		return nil
	}
	return oneOf(w, nil, nil, new(true), new(false))
}

func (w *world) resume(s *sandbox, r client.ResumeRequest) {
	r.SandboxID = s.id
	announced := func() {}
	if s.pausedBy != "" && s.pausedBy != byFailure {
		announced = w.expectEvent(s, "running", "request")
	}
	w.run(call{what: describe("resume", r), needs: toWake(s), survivesCrash: true, do: func() error { return errOf(s.tenant.ResumeSandbox(w.ctx, r)) }})
	if s.pausedBy = ""; r.FilesOnly {
		s.loseMemory()
	}
	if announced(); r.Timeout != nil {
		s.timeout = *r.Timeout
	}
}

func (w *world) resumeAnyhow(s *sandbox) {
	r := client.ResumeRequest{FilesOnly: w.oneIn(4), AllowOutdated: w.oneIn(4)}
	if !w.oneIn(4) && s.pausedBy != "" {
		r.Timeout = new(w.longTimeout())
	}
	w.resume(s, r)
	w.read(s)
}

func (w *world) setTimeout(s *sandbox, seconds int64) {
	s.timeout = seconds
	r := client.TimeoutRequest{SandboxID: s.id, Timeout: seconds, OnTimeout: s.onTimeout, AutoResume: new(s.autoResume)}
	w.must(describe("set the timeout", r), func() error { return errOf(s.tenant.SetSandboxTimeout(w.ctx, r)) })
}

func (w *world) changeTimeout(s *sandbox) {
	w.unpaused(s)
	s.onTimeout, s.autoResume = w.timeoutAction()
	w.setTimeout(s, w.longTimeout())
	w.must("refresh "+s.id, func() error {
		return errOf(s.tenant.RefreshSandbox(w.ctx, client.RefreshRequest{SandboxID: s.id, Duration: 3600}))
	})
}

func (w *world) expire() {
	s := w.unpaused(w.pick())
	if s.onTimeout, s.autoResume = w.timeoutAction(); s.onTimeout == client.OnTimeoutKill {
		announced := w.expectEvent(s, "terminated", "timeout")
		w.setTimeout(s, 1)
		w.sandboxes = without(w.sandboxes, s)
		announced()
		return
	}
	announced := w.expectEvent(s, "paused", "timeout")
	w.setTimeout(s, 0)
	w.awaitSandbox(s, "paused", isPaused)
	if s.pausedBy = byTimeout; s.pausesFilesOnly() {
		s.loseMemory()
	}
	if s.idlePauseMS == 0 {
		announced()
	}
	if w.setTimeout(s, w.longTimeout()); s.autoResume && w.oneIn(2) {
		w.read(s)
	}
}

// waitPastDeadline lets the deadline of an idle sandbox pass while a call waits to wake it.
func (w *world) waitPastDeadline() {
	// A waiting create would fail under the lower quota, or hide the wake-up in the queue.
	for len(w.waitersOf(w.tenant)) > 0 {
		w.serveWaiter()
	}
	s := w.asleep(w.pick(idlePause))
	blocker := w.unpaused(w.pick(noIdlePause))
	w.await("an empty queue", func() error { return unless(len(w.queue(s.tenant)) == 0, "it is not") })
	w.setMemoryQuota(max(s.units, blocker.units) * unitBytes)
	w.setTimeout(s, 10) // near enough that the master protects the sandbox before the call enters the queue
	done := make(chan error, 1)
	go func() { done <- errOf(s.tenant.ListDirectory(w.ctx, s.id, "/tmp", "")) }()
	w.await("a waiting wake-up", func() error { return unless(len(w.queue(s.tenant)) > 0, "the queue is empty") })
	w.setTimeout(s, 1)
	time.Sleep(2 * time.Second) // nothing may happen
	w.check(unless(isAsleep(w.show(s)), "%s expired or exceeded the quota while a call waited to wake it", s.id))
	w.setTimeout(s, w.longTimeout())
	w.setMemoryQuota(quota.MemoryBytes)
	w.release(blocker)
	var err error
	w.access(s, "finish the call", func() error {
		err = <-done
		return nil
	})
	if !slices.Contains(outages, codeOf(err)) {
		w.check(err)
	}
}

func (w *world) setMemoryQuota(bytes int64) {
	w.logf("set the memory quota to %d MiB", bytes>>20)
	w.check(errOf(w.operator.UpdateTenant(w.ctx, client.TenantUpdateRequest{Name: w.tenant.name, Quota: map[string]int64{"memory_bytes": bytes}})))
}

func (w *world) update() {
	s := w.pick()
	r := client.SandboxUpdateRequest{SandboxID: s.id}
	switch w.rng.IntN(3) {
	case 0:
		s.label = w.unique("label")
		r.Labels = &map[string]string{"mark": s.label}
	case 1:
		if s.extraPort, r.Ports = !s.extraPort, &[]int32{webPort}; s.extraPort {
			r.Ports = &[]int32{webPort, extraPort}
		}
		if s.extraPort && s.e2b == nil && w.oneIn(2) { // One of E2B's sandboxes may expose all ports, without a list.
			r.Ports, r.AddPort = nil, extraPort
		}
	default:
		if s.privateNetwork, r.Network = !s.privateNetwork, new(client.NetworkConfig); s.privateNetwork {
			r.Network.AllowOut = []string{privateNetwork}
		}
	}
	w.withoutWaking(s, func() {
		w.must(describe("update", r), func() error { return errOf(s.tenant.UpdateSandbox(w.ctx, r)) })
	})
}

func (w *world) resize() {
	s := w.unpaused(w.pick(small))
	r := client.SandboxResizeRequest{SandboxID: s.id, CPU: sizeOf(2).CPU, Mem: sizeOf(2).Mem}
	w.run(call{what: describe("resize", r), needs: need{tenant: s.tenant, wakes: s, units: 1}, survivesCrash: true, do: func() error {
		return errOf(s.tenant.ResizeSandbox(w.ctx, r))
	}})
	s.units, w.timeline(s.id).grown = 2, time.Now()
}

func (w *world) rotateTokens() {
	s := w.pick()
	if w.oneIn(2) {
		w.release(s)
		s = w.asleep(w.pick(idlePause))
	}
	old, err := s.tenant.GetSandboxWithTokens(w.ctx, s.id)
	if w.check(err); old.AccessToken == "" {
		return
	}
	w.withoutWaking(s, func() {
		w.must("rotate the tokens of "+s.id, func() error {
			rotated, err := s.tenant.RotateSandboxTokens(w.ctx, client.RotateTokensRequest{SandboxID: s.id})
			if err != nil {
				return err
			}
			return unless(rotated.AccessToken != old.AccessToken, "the token is the same")
		})
	})
}
