package combined

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/client"
)

func (w *world) crashMaster() { w.crashNext = true }

func (w *world) restartMaster() { w.startMaster(oneOf(w, "on", "off")) }

func (w *world) startMaster(uploads string, env ...string) {
	w.logf("operator: kill the master, and start it with background uploads %s", uploads)
	w.crashNext, w.crashed, w.uploads = false, true, uploads == "on"
	w.WaitStarted(w.Spawn("master", "master", append(env, "PADDOCK_DURABLE_STATE="+uploads)...))
	w.await("the master", func() error { return w.operator.Health(w.ctx) })
}

func (w *world) crashCubelet() {
	id := oneOf(w, hostIDs...)
	w.logf("operator: kill and start the cubelet of %s", id)
	w.hosts.kill(id)
	w.startHost(id)
}

// drain moves everything off a host, while the tenants go on.
func (w *world) drain() {
	s := w.unpaused(w.pick(portable, oneOf(w, idlePause, noIdlePause, noIdlePause)))
	if w.show(s).Evicted {
		w.read(s)
	}
	id := w.show(s).HostID
	w.startWaiter()
	w.startWaiter()
	w.drainWhile(id, func() { w.playSome(8) })
}

// playSome runs fewer than limit of the operations that may run at any time.
func (w *world) playSome(limit int) {
	drawn := w.shuffle(operations)
	for _, o := range drawn[:min(w.rng.IntN(limit), len(drawn))] {
		w.step(o)
	}
}

func (w *world) drainWhile(id string, meanwhile func()) {
	w.logf("operator: drain %s", id)
	w.check(errOf(w.operator.DrainHost(w.ctx, id, client.HostDrainRequest{Move: true})))
	w.draining, w.cordoned = true, id
	meanwhile()
	w.inUse = nil
	w.await("the drain of "+id, func() error {
		w.helpMoves()
		d, err := w.operator.GetHostDrain(w.ctx, id)
		w.check(err)
		if w.cordoned == "" {
			return nil
		}
		for _, s := range filter(w.sandboxes, func(s *sandbox) bool { return s.onlyHost == id }) {
			if d.State == "drained" || !bytes.Contains(asJSON(d), []byte(s.id)) {
				return fmt.Errorf("it does not name %s, which has no other host: %s", s.id, asJSON(d))
			}
		}
		return unless(d.Move.Pending == 0, "it is %s", asJSON(d))
	})
	w.uncordon()
	w.await("the end of the moves", func() (err error) {
		w.helpMoves()
		for _, s := range w.shown() {
			err = errors.Join(err, unless(!s.Moving, "%s is moving: %s", s.SandboxID, asJSON(s)))
		}
		return err
	})
	w.compare()
	w.draining = false
}

func (w *world) uncordon() {
	if w.cordoned != "" {
		w.logf("operator: uncordon %s", w.cordoned)
		w.check(errOf(w.operator.UncordonHost(w.ctx, w.cordoned)))
		w.cordoned = ""
	}
}

// grantOptions has, by grant, an option that needs it at every start.
var grantOptions = map[string]option{"private_networks": withPrivateNetwork, "capabilities": withCapability, "host_mounts": withHostMount, "gpus": withGPU}

func (w *world) setGrant(grant string, given bool) {
	w.logf("set the grant %s to %t", grant, given)
	w.check(errOf(w.operator.UpdateTenant(w.ctx, client.TenantUpdateRequest{Name: w.tenant.name, Grants: map[string]bool{grant: given}})))
}

func (w *world) revokeGrant() {
	t, grant := w.tenant, oneOf(w, slices.Sorted(maps.Keys(grantOptions))...)
	s := w.pick(grantOptions[grant], noVolume)
	n := w.snapshot(s)
	if s.idlePauseMS > 0 {
		w.asleep(s)
	} else {
		w.pause(s, client.PauseRequest{})
	}
	w.setGrant(grant, false)
	denied := func(what string, do func() error) {
		w.withoutWaking(s, func() { w.run(call{what: what, refusal: "permission_denied", needs: toWake(s), do: do}) })
	}
	for _, d := range []*draft{w.draw(plainOptions, grantOptions[grant]), w.draftFrom(n)} {
		denied(describe("create", d.request), func() error { return errOf(t.CreateSandbox(w.ctx, d.request)) })
	}
	resume := client.ResumeRequest{SandboxID: s.id}
	denied("resume "+s.id, func() error { return errOf(t.ResumeSandbox(w.ctx, resume)) })
	if s.pausedBy == "" {
		denied("enter "+s.id, func() error { return errOf(w.download(s)) })
	}
	w.access(s, "resume as the operator", func() error { return errOf(w.operator.ResumeSandbox(w.ctx, resume)) })
	w.access(s, "enter as the operator", func() error { return errOf(execute(w.ctx, w.operator, s.id, "", "true")) })
	denied("roll back "+s.id, func() error {
		return errOf(t.RollbackSandbox(w.ctx, client.RollbackRequest{SandboxID: s.id, SnapshotID: n.id}))
	})
	w.run(call{what: "clone " + s.id, refusal: "permission_denied", needs: toSave(s), do: func() error {
		return errOf(t.CloneSandbox(w.ctx, client.CloneRequest{SandboxID: s.id}))
	}})
	w.setGrant(grant, true)
}
