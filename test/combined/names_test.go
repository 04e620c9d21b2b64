package combined

import "github.com/paddock-dev/paddock/client"

var withName = option{2, func(w *world, d *draft) { setName(w.unique("name")).apply(w, d) }, func(s *sandbox) bool { return s.name != "" }}

func setName(name string) option {
	return option{apply: func(w *world, d *draft) { d.name, d.request.Name, d.request.Reuse = name, name, w.oneIn(2) }}
}

func (w *world) find(s *sandbox, ref string) {
	var found *client.Sandbox
	w.must("find "+ref, func() (err error) {
		found, err = s.tenant.FindSandbox(w.ctx, ref)
		return err
	})
	w.check(unless(found.SandboxID == s.id, "%s stands for %s; want %s", ref, found.SandboxID, s.id))
}

// reuseName gets a sandbox in any state with a create of other settings, which must not change it. Another policy is refused.
func (w *world) reuseName() {
	s, r := w.pick(withName), w.draw(plainOptions).request
	w.find(s, s.name)
	w.find(s, s.id[len(s.id)-8:])
	r.Name, r.Wait = s.name, oneOf[int64](w, 0, client.MaxWait)
	w.refused(describe("create", r), "already_exists", func() error { return errOf(s.tenant.CreateSandbox(w.ctx, r)) })

	r.Reuse = true
	stated := r
	stated.Network = &client.NetworkConfig{DenyOut: []string{"203.0.113.0/24"}, AllowOut: []string{"198.51.100.0/24"}}
	w.refused(describe("create", stated), "state_conflict", func() error { return errOf(s.tenant.CreateSandbox(w.ctx, stated)) })
	r.Network, r.Secure, r.Containers[0].Security, r.Containers[0].DNS = nil, nil, nil, nil
	r.Timeout, r.OnTimeout, r.PausedRetention = new(max(w.longTimeout(), 20000)), "", 0 // Without a timeout, it would refuse a sandbox that has one.
	var got client.SandboxResponse
	w.run(call{what: describe("create", r), needs: toWake(s), survivesCrash: true, do: func() (err error) {
		got, err = s.tenant.CreateSandbox(w.ctx, r)
		return err
	}})
	w.check(unless(got.Reused && got.SandboxID == s.id, "the reuse of %s returned %s", s.id, asJSON(got)))
	s.pausedBy = ""
	w.read(s)
}

// passOnName gives the name of a deleted sandbox to a new one.
func (w *world) passOnName() {
	old := w.pick(withName)
	w.delete(old)
	w.find(w.create(setName(old.name)), old.name)
}
