package combined

import (
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
)

// need is the quota and capacity that a call takes.
type need struct {
	tenant                      *tenant
	sandboxes, units, diskBytes int64
	hostDisk                    int64    // what the new sandboxes need of the hosts' disks
	pinned                      bool     // the new sandboxes cannot use every host
	wakes                       *sandbox // needs its units and a slot on its host, if it is paused
}

func toWake(s *sandbox) need { return need{tenant: s.tenant, wakes: s} }

func toCreate(t *tenant, s state, count int64) need {
	return need{tenant: t, sandboxes: count, units: count * s.units, diskBytes: count * s.diskBytes, hostDisk: count * s.diskBytes, pinned: s.pinned}
}

// makeRoom pauses or deletes one object if something that n needs is really missing, as a user would.
func (w *world) makeRoom(n need, began time.Time) {
	w.helpMoves()
	w.growDisks(n.hostDisk)
	if n.tenant == nil {
		return
	}
	w.adoptWaiters()
	shown, own := w.shown(), w.sandboxesOf(n.tenant)
	var hosts []string // where it needs a slot
	if s := n.wakes; s != nil && shown[s.id].Status == client.SandboxPaused && (shown[s.id].Idle || !shown[s.id].Moving) {
		if n.units, hosts = n.units+s.units, []string{shown[s.id].HostID}; hosts[0] == "" {
			hosts = hostIDs
		}
	}
	active := filter(own, func(s *sandbox) bool {
		return shown[s.id].Status != client.SandboxPaused || shown[s.id].Moving && !shown[s.id].Idle
	})
	free := int64(quotaUnits)
	for _, s := range active {
		free -= s.units
	}
	// An earlier request that lacks the same resource goes first.
	for _, x := range w.waitersOf(n.tenant) {
		if n.units > 0 {
			n.units = max(n.units, x.units)
		}
		if n.diskBytes > 0 {
			n.diskBytes = max(n.diskBytes, x.diskBytes)
		}
	}
	switch {
	case int64(len(own))+n.sandboxes > quota.Sandboxes:
		w.deleteOne(own)
	case n.diskBytes > 0 && w.diskOf(n.tenant)+n.diskBytes > quota.DiskBytes:
		if old := filter(w.snapshotsOf(n.tenant), func(n *snapshot) bool { return !slices.Contains(w.inUse, n.id) }); !w.deleteOne(own) && len(old) > 0 {
			w.deleteSnapshot(old[0])
		}
	case n.units > free:
		w.pauseOne(active, began)
	default:
		w.freeSlots(n, hosts, shown, began)
	}
}

func (w *world) freeSlots(n need, hosts []string, shown map[string]client.Sandbox, began time.Time) {
	var free int64
	for _, id := range without(hostIDs, w.cordoned) {
		free += int64(hostSlots - len(w.runningOn(id, shown)))
	}
	if n.pinned || free < n.sandboxes {
		hosts = hostIDs
	}
	if n.pinned {
		w.uncordon()
	}
	for _, id := range hosts {
		if running := w.runningOn(id, shown); int64(hostSlots-len(running)) < max(1, n.sandboxes) && w.pauseOne(running, began) {
			return
		}
	}
}

// helpMoves frees a slot for each sandbox that a drain has paused, and whose host has filled up since.
func (w *world) helpMoves() {
	if !w.draining || w.helping {
		return
	}
	w.helping = true
	defer func() { w.helping = false }()
	w.adoptWaiters()
	shown := w.shown()
	for _, s := range w.sandboxes {
		if at := shown[s.id]; at.Moving && isPaused(at) && len(w.runningOn(at.HostID, shown)) >= hostSlots {
			w.pauseOne(w.runningOn(at.HostID, shown), time.Time{})
		}
	}
}

func (w *world) runningOn(host string, shown map[string]client.Sandbox) []*sandbox {
	return filter(w.sandboxes, func(s *sandbox) bool { return shown[s.id].HostID == host && shown[s.id].Status != client.SandboxPaused })
}

func (w *world) diskOf(t *tenant) int64 {
	sum := int64(len(w.volumesOf(t))) * volumeBytes
	for _, s := range w.sandboxesOf(t) {
		sum += s.diskBytes
	}
	snapshots, err := t.ListSnapshots(w.ctx, "")
	w.check(err)
	for _, n := range filter(snapshots, func(n client.Snapshot) bool { return n.Status == client.StatusReady }) {
		sum += n.SizeBytes
	}
	return sum
}

func (w *world) spare(list []*sandbox) []*sandbox {
	return filter(list, func(s *sandbox) bool { return !slices.Contains(w.inUse, s.id) })
}

// These two take the oldest, and draw nothing, so that timing changes less of what a seed does.

func (w *world) deleteOne(list []*sandbox) bool {
	if list = w.spare(list); len(list) > 0 {
		w.delete(list[0])
	}
	return len(list) > 0
}

func (w *world) pauseOne(list []*sandbox, began time.Time) bool {
	if list = w.spare(list); len(list) == 0 {
		return false
	}
	// An idle pause is about to free the room, unless a restart of its cubelet has postponed it.
	if !slices.ContainsFunc(list, idlePause.has) || time.Since(began) > 2*time.Second {
		s := list[0]
		w.must("pause "+s.id+" to make room", func() error { return errOf(s.tenant.PauseSandbox(w.ctx, client.PauseRequest{SandboxID: s.id})) })
		s.pausedBy = byRequest
	}
	return true
}
