package combined

import (
	"slices"

	"github.com/paddock-dev/paddock/client"
)

func (m *model) holder(v *volume) *sandbox {
	if i := slices.IndexFunc(m.sandboxes, func(s *sandbox) bool { return s.volume == v }); i >= 0 {
		return m.sandboxes[i]
	}
	return nil
}

func (w *world) pickVolume() *volume {
	if own := w.volumesOf(w.tenant); len(own) >= 2 || len(own) == 1 && w.oneIn(2) {
		v := oneOf(w, own...)
		w.inUse = append(w.inUse, v.name)
		return v
	}
	return w.createVolume()
}

func (w *world) createVolume() *volume {
	v := &volume{name: w.unique("volume"), tenant: w.tenant}
	w.run(call{what: "create " + v.name, needs: need{tenant: v.tenant, diskBytes: volumeBytes}, survivesCrash: true, do: func() error {
		return errOf(v.tenant.CreateVolume(w.ctx, client.VolumeCreateRequest{Name: v.name, SizeBytes: volumeBytes}))
	}})
	w.volumes, w.inUse = append(w.volumes, v), append(w.inUse, v.name)
	return v
}

func (w *world) freeVolume() *volume {
	v := w.pickVolume()
	if s := w.holder(v); s != nil {
		w.delete(s)
	}
	return v
}

// filledVolume returns a free volume that has a file.
func (w *world) filledVolume() *volume {
	s := w.pick(withVolume)
	w.inUse = append(w.inUse, s.volume.name)
	w.delete(s)
	return s.volume
}

func (w *world) showVolume(v *volume) *client.NamedVolume {
	shown, err := v.tenant.GetVolume(w.ctx, v.name)
	w.check(err)
	return shown
}

func (w *world) persist(v *volume) {
	w.run(call{what: "persist " + v.name, survivesCrash: true, do: func() error { return errOf(v.tenant.PersistVolume(w.ctx, v.name)) }})
	w.check(unless(isDurable(w.showVolume(v).Durable), "%s is not durable", v.name))
}

func (w *world) persistVolume() {
	v := w.filledVolume()
	w.persist(v)
	// It is not lost, so this must change nothing.
	w.run(call{what: "restore " + v.name, mayFail: []string{"state_conflict"}, do: func() error { return errOf(v.tenant.RestoreVolume(w.ctx, v.name)) }})
}

func (w *world) mountReadOnly() {
	v := w.filledVolume()
	mount := client.NamedVolumeMount{Name: v.name, Path: "/shared", ReadOnly: true}
	if w.oneIn(2) {
		w.persist(v)
		mount.Version = w.showVolume(v).Version
	}
	w.create(option{apply: func(_ *world, d *draft) {
		d.request.NamedVolumes, d.reads, d.readOnlyNote = []client.NamedVolumeMount{mount}, v, v.note
	}})
}

// withRecording returns an option with which a sandbox records or replays. test/egress checks the downloads, which need a network.
func (w *world) withRecording() option {
	v, task, replays := w.filledVolume(), w.unique("task"), w.oneIn(2)
	return option{apply: func(_ *world, d *draft) {
		mount := client.NamedVolumeMount{Name: v.name, ReadOnly: replays, Downloads: &client.Downloads{Task: task, Live: []string{"example.test"}}}
		d.request.NamedVolumes, d.recordedTask = []client.NamedVolumeMount{mount}, task
		if replays {
			d.reads = v
			return
		}
		anyHost(d)
		d.volume = v
	}}
}

func (w *world) evictWithRecording() {
	w.readAll(w.usable(w.evicted(w.create(portable, w.withRecording()))))
}

func recordedTask(mounts []client.NamedVolumeMount) string {
	for _, m := range mounts {
		if m.Downloads != nil {
			return m.Downloads.Task
		}
	}
	return ""
}

func (w *world) deleteVolume(v *volume) {
	remove := func() error { return v.tenant.DeleteVolume(w.ctx, v.name) }
	sandboxes := filter(w.sandboxes, func(s *sandbox) bool { return s.volume == v || s.reads == v })
	snapshots := filter(w.snapshots, func(n *snapshot) bool { return n.reads == v })
	for _, s := range sandboxes {
		w.refused("delete "+v.name, "volume_in_use", remove)
		w.delete(s)
	}
	for _, n := range snapshots {
		w.refused("delete "+v.name, "volume_in_use", remove)
		w.deleteSnapshot(n)
	}
	// After an unreachable host, the first attempt continues in the background.
	w.run(call{what: "delete " + v.name, mayFail: []string{"volume_not_found"}, do: remove})
	w.volumes = without(w.volumes, v)
}
