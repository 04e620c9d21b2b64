package combined

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
)

var damageCodes = []string{"memory_image_damaged", "resume_failed", "rollback_failed", "snapshot_not_ready", "not_durable"}

// writableRoot keeps diskFile in every kind of saved state.
var writableRoot = option{0, func(_ *world, d *draft) { d.security().ReadonlyRootfs, d.readOnlyRoot = false, false }, func(s *sandbox) bool { return !s.readOnlyRoot }}

// damageSnapshot checks that a durable copy replaces a damaged snapshot, and that without one, the sandbox keeps its files.
func (w *world) damageSnapshot() {
	s := w.unpaused(w.pick(noVolume, writableRoot))
	w.writeAll(s)
	n := w.snapshot(s)
	w.writeAll(s)
	shown, mayFail := w.showSnapshot(n), damageCodes
	if isDurable(shown.Durable) {
		mayFail = nil
	}
	w.logf("damage %s, whose copy is %s", n.id, asJSON(shown.Durable))
	w.hosts.damage(shown.HostID, n.id, n.disk)
	if w.oneIn(2) {
		if created := w.submit(w.draftFrom(n), mayFail...); created != nil {
			w.release(created)
		}
	}
	w.rollBackTo(s, n, mayFail...)
	w.deleteSnapshot(n)
}

// damageSandbox checks that a durable copy replaces a sandbox's damaged state, and that without one, it can never expire.
func (w *world) damageSandbox() {
	s := w.unpaused(w.pick(writableRoot, oneOf(w, idlePause, noIdlePause)))
	if w.writeAll(s); s.idlePauseMS > 0 {
		w.asleep(s)
	} else {
		w.pause(s, client.PauseRequest{Durable: !w.oneIn(3) && !s.hostMount})
	}
	before := w.show(s)
	w.logf("damage %s, whose copy is %s", s.id, asJSON(before.Durable))
	w.hosts.damage(before.HostID, s.id, s.disk)
	if s.pausedBy = byFailure; !isDurable(before.Durable) {
		w.meetDamage(s, before)
	}
	if !w.run(call{what: "resume " + s.id, needs: toWake(s), mayFail: damageCodes, do: func() error {
		return errOf(s.tenant.ResumeSandbox(w.ctx, client.ResumeRequest{SandboxID: s.id}))
	}}) {
		w.check(unless(!isDurable(before.Durable), "the durable copy of %s was not used", s.id))
		w.resume(s, client.ResumeRequest{FilesOnly: true})
		s.disk = ""
	}
	s.pausedBy = ""
	w.readAll(s)
	w.writeAll(s)
}

// killRuntime checks that a crash keeps the synced files. It needs real hosts.
func (w *world) killRuntime() {
	s := w.unpaused(w.pick(noIdlePause))
	w.writeAll(s)
	w.access(s, "sync", func() error { return errOf(execute(w.ctx, s.tenant.Client, s.id, "", "sync")) })
	id := w.show(s).HostID
	_, e := w.hosts.(realHosts).entry(id, s.id)
	w.logf("kill the runtime of %s", s.id)
	w.check(e.Kernel.Kill())
	if w.oneIn(2) {
		w.hosts.kill(id)
		w.startHost(id)
	}
	w.awaitSandbox(s, "crashed", func(s client.Sandbox) bool { return s.Phase == "crashed" })
	s.pausedBy = byFailure
	s.loseMemory()
	w.resume(s, client.ResumeRequest{})
	w.check(unless(slices.Contains(w.incidents(s), client.IncidentCrash), "the crash of %s is no incident", s.id))
	w.readAll(s)
	w.writeAll(s)
}

// incidents returns the kinds of a sandbox's incidents.
func (w *world) incidents(s *sandbox) (kinds []string) {
	var found *client.Incidents
	w.must("list the incidents of "+s.id, func() (err error) {
		found, err = s.tenant.SandboxIncidents(w.ctx, s.id, true)
		return err
	})
	for _, i := range found.List {
		kinds = append(kinds, i.Kind)
	}
	return kinds
}

// listIncidents checks that no pause, move or clone passes for an incident. The test only crashes runtimes, cubelets and hosts.
func (w *world) listIncidents() {
	s := w.pick()
	caused := []string{client.IncidentCrash, client.IncidentHostLost, client.IncidentEgressProxy, client.IncidentResolver}
	for _, kind := range w.incidents(s) {
		isRestart := kind == client.IncidentDownloadFailed && s.recordedTask != ""
		w.check(unless(slices.Contains(caused, kind) || isRestart, "%s has the incident %s, which nothing has caused", s.id, kind))
	}
}

// meetDamage starts a resume whose caller leaves, and whose master may crash, before the result.
func (w *world) meetDamage(s *sandbox, before client.Sandbox) {
	w.run(call{what: "begin to resume " + s.id, needs: toWake(s), mayFail: damageCodes, do: func() error {
		ctx, leave := context.WithCancel(w.ctx)
		defer leave()
		done := make(chan error, 1)
		go func() { done <- errOf(s.tenant.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: s.id})) }()
		for {
			select {
			case err := <-done:
				return err
			case <-time.After(5 * time.Millisecond):
			}
			if now, err := s.tenant.GetSandbox(ctx, s.id); err != nil || now.Generation > before.Generation {
				return err
			}
		}
	}})
	if w.oneIn(2) {
		w.restartMaster()
	}
	after := w.awaitSandbox(s, "past its resume", func(s client.Sandbox) bool { return s.Status != client.SandboxResuming })
	if after.Status == client.SandboxPaused && !isDurable(after.Durable) && strings.Contains(after.Reason, "memory_image_damaged") {
		w.check(unless(after.Phase == "damaged" && after.EndAt == "", "the damaged %s can still expire: %s", s.id, asJSON(after)))
	}
}

// loseDisk wipes a host. All that is durable must survive, and an outdated copy needs consent.
func (w *world) loseDisk() {
	for len(w.waiters) > 0 {
		w.serveWaiter()
	}
	outdated := w.unpaused(w.pick(portable, noIdlePause))
	w.writeAll(outdated)
	w.pause(outdated, client.PauseRequest{Durable: true})
	stored := outdated.disk
	w.writeAll(w.unpaused(outdated))
	id := w.show(outdated).HostID
	kept := w.secure(id, outdated)

	w.logf("operator: wipe the disk of %s", id)
	w.hosts.wipe(id)
	w.startHost(id)
	for _, s := range append(kept, outdated) {
		w.awaitSandbox(s, "on no host", func(s client.Sandbox) bool { return isPaused(s) && s.HostID == "" })
		s.pausedBy = byFailure
	}
	w.run(call{what: "resume " + outdated.id, refusal: "copy_outdated", needs: toWake(outdated), do: func() error {
		return errOf(outdated.tenant.ResumeSandbox(w.ctx, client.ResumeRequest{SandboxID: outdated.id}))
	}})
	w.resume(outdated, client.ResumeRequest{AllowOutdated: true})
	if outdated.disk, outdated.memory = stored, stored; outdated.seesVolume() {
		outdated.volume.note = stored
	}
	w.read(outdated)
	w.release(outdated)
	for _, s := range kept {
		w.read(w.usable(w.use(s)))
		w.release(s)
	}
	// The repair loop takes over a minute, and until then a create that names the host fails.
	w.await("the template to return to "+id, func() error {
		redo := w.Try("tpl", "redo", template, "--node", id)
		return unless(redo.Code == 0, "%s", redo.Stderr)
	})
}

// secure makes the contents of a host durable, except for one sandbox, and deletes what cannot be.
func (w *world) secure(id string, except *sandbox) (kept []*sandbox) {
	for _, s := range without(w.sandboxes, except) {
		switch {
		case w.show(s).HostID != id:
		case s.hostMount:
			w.delete(s)
		default:
			w.pause(s, client.PauseRequest{Durable: true})
			kept = append(kept, s)
		}
	}
	for _, n := range w.snapshots {
		switch {
		case w.showSnapshot(n).HostID != id:
		case n.hostMount:
			w.deleteSnapshot(n)
		default:
			w.persistSnapshot(n)
		}
	}
	for _, v := range w.volumes {
		if w.holder(v) == nil && w.showVolume(v).HostID == id {
			w.persist(v)
		}
	}
	return kept
}
