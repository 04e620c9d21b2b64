package combined

import (
	"slices"

	"github.com/paddock-dev/paddock/client"
)

// toSave returns what a snapshot needs, also the temporary one of a clone or commit.
func toSave(s *sandbox) need {
	return need{tenant: s.tenant, diskBytes: s.diskBytes + s.units*unitBytes}
}

func (s *sandbox) saved(memory *bool) state {
	saved := s.state
	if memory != nil && !*memory {
		saved.loseMemory()
	}
	return saved
}

func (w *world) snapshot(s *sandbox) *snapshot {
	name := w.unique("undo")
	n := w.snapshotNamed(s, name)
	n.uniqueName = name
	return n
}

func (w *world) snapshotNamed(s *sandbox, name string) *snapshot {
	if own := w.snapshotsOf(s.tenant); len(own) >= 4 {
		w.deleteSnapshot(own[0])
	}
	r := client.SnapshotRequest{RequestID: w.unique("snapshot"), SandboxID: s.id, Name: name, Memory: w.drawMemory(s), Durable: w.oneIn(3) && !s.hostMount}
	announced := w.expectEvent(s, "snapshotted", "request")
	var made *client.Snapshot
	w.run(call{what: describe("snapshot", r), needs: toSave(s), survivesCrash: true, do: func() (err error) {
		made, err = s.tenant.CreateSnapshot(w.ctx, r)
		return err
	}})
	n := &snapshot{id: made.SnapshotID, source: s, state: s.saved(r.Memory)}
	w.logf("  %s of %s has %+v", n.id, s.id, n.state)
	w.snapshots, w.events.snapshots, w.inUse = append(w.snapshots, n), append(w.events.snapshots, n.id), append(w.inUse, n.id)
	w.check(unless(!r.Durable || isDurable(made.Durable), "%s is not durable", n.id))
	announced()
	return n
}

func (w *world) pickSnapshot() *snapshot {
	own := w.snapshotsOf(w.tenant)
	if len(own) == 0 {
		n := w.snapshot(w.pick(noVolume))
		w.release(n.source)
		return n
	}
	n := oneOf(w, own...)
	w.inUse = append(w.inUse, n.id)
	return n
}

// refer returns the ID of a snapshot, or at times its name if that is unique.
func (w *world) refer(n *snapshot) string {
	if n.uniqueName == "" || w.oneIn(2) {
		return n.id
	}
	return n.uniqueName
}

// shareSnapshotName gives snapshots of two sandboxes the same name. It is then ambiguous, except in a rollback.
func (w *world) shareSnapshotName() {
	name := w.unique("shared")
	s := w.unpaused(w.pick(noVolume))
	own := w.snapshotNamed(s, name)
	w.write(s)
	w.snapshotNamed(w.create(noVolume), name)
	w.refused("show "+name, "snapshot_ambiguous", func() error { return errOf(s.tenant.GetSnapshot(w.ctx, name)) })
	w.rollBackBy(s, own, name)
}

func (w *world) showSnapshot(n *snapshot) *client.Snapshot {
	shown, err := n.source.tenant.GetSnapshot(w.ctx, n.id)
	w.check(err)
	return shown
}

func (w *world) deleteSnapshot(n *snapshot) {
	ref := w.refer(n)
	w.must("delete "+ref, func() error { return n.source.tenant.DeleteSnapshot(w.ctx, ref) })
	w.snapshots = without(w.snapshots, n)
}

func (w *world) persistSnapshot(n *snapshot) {
	ref := w.refer(n)
	c := call{what: "persist " + ref, survivesCrash: true, do: func() error { return errOf(n.source.tenant.PersistSnapshot(w.ctx, ref)) }}
	if n.hostMount {
		c.refusal = "unsupported"
	}
	w.check(unless(w.run(c) == isDurable(w.showSnapshot(n).Durable), "the durability of %s does not match the response", n.id))
}

// overrides replace what a sandbox would inherit from its snapshot.
var overrides = []option{
	{oneIn: 3, apply: func(w *world, d *draft) {
		d.timeout = w.longTimeout()
		d.request.Timeout = new(d.timeout)
	}},
	{oneIn: 3, apply: func(w *world, d *draft) {
		d.request.IdlePauseMS = w.overrideIdlePause(&d.state)
	}},
	{oneIn: 3, apply: func(_ *world, d *draft) {
		d.units, d.request.Containers = 2, []client.Container{{Resources: sizeOf(2)}}
	}},
	{oneIn: 3, apply: func(_ *world, d *draft) {
		d.request.NoInherit, d.autoResume = []string{client.SettingAutoResume}, false
	}},
	{oneIn: 4, apply: func(_ *world, d *draft) { d.request.Ports, d.extraPort = []int32{webPort}, false }},
	{oneIn: 4, apply: func(_ *world, d *draft) { d.request.Wait = client.MaxWait }},
}

func (w *world) overrideIdlePause(s *state) (requested int64) {
	if requested = oneOf[int64](w, -1, 150); s.pausesFilesOnly() {
		requested = -1
	}
	s.idlePauseMS = max(0, requested)
	return requested
}

func (w *world) draftFrom(n *snapshot) *draft {
	d := &draft{sandbox: sandbox{tenant: n.source.tenant, state: n.state, origin: n}}
	d.request = client.SandboxCreateRequest{RequestID: w.unique("create"), SnapshotID: w.refer(n)}
	return d
}

func (w *world) createFromSnapshot() {
	d := w.draftFrom(w.pickSnapshot())
	for _, o := range overrides {
		if w.oneIn(o.oneIn) {
			o.apply(w, d)
		}
	}
	w.submit(d)
}

func (w *world) rollBack() {
	s := w.unpaused(w.pick(noVolume))
	targets := filter(w.snapshots, func(n *snapshot) bool { return n.source == s || n == s.origin })
	if len(targets) == 0 {
		targets = append(targets, w.snapshot(s))
		w.write(s)
	}
	announced := w.expectEvent(s, "rolling_back", "request")
	w.rollBackTo(s, oneOf(w, targets...))
	announced()
}

func (w *world) rollBackTo(s *sandbox, n *snapshot, mayFail ...string) {
	w.rollBackBy(s, n, w.refer(n), mayFail...)
}

// rollBackBy rolls back to n, for which ref stands in the request.
func (w *world) rollBackBy(s *sandbox, n *snapshot, ref string, mayFail ...string) {
	r := client.RollbackRequest{SandboxID: s.id, SnapshotID: ref}
	// After a rewind, a master cancels a rollback that it finds unfinished.
	if w.run(call{what: describe("roll back", r), needs: toWake(s), mayFail: mayFail, survivesCrash: !w.rewound, do: func() error {
		return errOf(s.tenant.RollbackSandbox(w.ctx, r))
	}}) {
		s.disk, s.memory = n.disk, n.memory
	}
	w.read(s)
}

func (w *world) clone(s *sandbox) {
	r := client.CloneRequest{RequestID: w.unique("clone"), SandboxID: s.id, Count: 1, Memory: w.drawMemory(s), Mode: oneOf(w, client.BatchAll, client.BatchBestEffort)}
	each := sandbox{tenant: s.tenant, label: s.label, state: s.saved(r.Memory)}
	if w.oneIn(2) && s.units == 1 && s.diskBytes <= layerBytes && portable.has(s) {
		r.Count = 2
	}
	if w.oneIn(3) {
		each.timeout = w.longTimeout()
		each.onTimeout, each.autoResume = w.timeoutAction()
		r.Timeout, r.OnTimeout, r.AutoResume = new(each.timeout), each.onTimeout, new(each.autoResume)
		if each.onTimeout == client.OnTimeoutPause {
			r.PausedRetention = 20_000
		}
	}
	if w.oneIn(3) {
		r.IdlePauseMS = w.overrideIdlePause(&each.state)
	}
	needs := toCreate(s.tenant, s.state, int64(r.Count))
	needs.diskBytes, needs.pinned = needs.diskBytes+toSave(s).diskBytes, !portable.has(s) || w.draining
	var batch client.SandboxBatchResponse
	w.run(call{what: describe("clone", r), needs: needs, survivesCrash: true, do: func() (err error) {
		batch, err = s.tenant.CloneSandbox(w.ctx, r)
		return err
	}})
	w.release(s)
	w.addBatch(each, batch, r)
}

// commit builds a template from a sandbox and from a snapshot, in turn.
func (w *world) commit() {
	t, r := w.tenant, client.CommitRequest{Alias: w.unique("commit")}
	var saved state
	var needs need
	if w.commits++; w.commits%2 == 0 {
		n := w.pickSnapshot()
		r.SnapshotID, saved = w.refer(n), n.state
	} else {
		s := w.pick(noVolume)
		r.SandboxID, saved, needs = s.id, s.state, toSave(s)
	}
	var job *client.Job
	w.run(call{what: describe("commit", r), needs: needs, do: func() (err error) {
		if job, err = t.Commit(w.ctx, r); err == nil {
			job, err = t.WaitForJob(w.ctx, job.JobID)
		}
		return err
	}})
	w.inUse = slices.DeleteFunc(w.inUse, func(id string) bool { return id == r.SandboxID })
	d := w.draw(nil)
	d.request.TemplateID, d.diskBytes, d.pinned = r.Alias, saved.diskBytes, true
	if saved.loseMemory(); w.hosts.real() {
		d.disk = saved.disk
	}
	w.delete(w.submit(d))
	w.await("the delete of "+r.Alias, func() error { return t.DeleteTemplate(w.ctx, job.TemplateID) })
}
