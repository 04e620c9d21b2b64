package combined

import (
	"fmt"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/tier"
)

// While the disks are crowded, each host has a small disk quota, of which one paused sandbox takes the most. The test
// never frees that sandbox's space. It only raises a quota if a call would not fit even without it.

const (
	// slack is what a crowded host has left for creates. It is too much for an eviction in the background.
	slack = layerBytes + 6<<20
	// largeBytes is a disk that needs an eviction on each crowded host.
	largeBytes = 128 << 20
)

// blocker is a paused sandbox that is tied to a host, and takes most of its disk.
type blocker struct {
	*sandbox
	host string
	bulk int64 // what it has saved; 0 if it has a large, empty disk instead, whose wake room takes the space
}

func withDisk(bytes int64) option {
	return option{apply: func(_ *world, d *draft) {
		d.request.WritableLayerSize, d.diskBytes = fmt.Sprint(bytes>>20, "Mi"), bytes
	}}
}

func tiedTo(host string) option {
	return option{apply: func(_ *world, d *draft) { d.request.Scope, d.pinned, d.onlyHost = []string{host}, true, host }}
}

// crowded returns an operation whose work calls crowdDisks once it has made its sources. Other operations then meet the
// crowded disks.
func crowded(work func(*world)) func(*world) {
	return func(w *world) {
		w.quiesce()
		work(w)
		for _, s := range filter(w.sandboxes, func(s *sandbox) bool { return s.diskBytes == largeBytes }) {
			w.delete(s) // It would leave its tenant too little quota for other operations.
		}
		w.playSome(tier.Size(4, 8, 8))
		w.uncrowdDisks()
	}
}

// quiesce frees all slots, because a later pause for a slot would also free disk space.
func (w *world) quiesce() {
	w.crashNext = false
	for len(w.waiters) > 0 {
		w.serveWaiter()
	}
	for _, s := range filter(w.sandboxes, func(s *sandbox) bool { return s.pausedBy == "" }) {
		w.pause(s, client.PauseRequest{})
	}
	w.inUse = nil
}

// createSource returns a running sandbox that may move, and that does not pause by itself.
func (w *world) createSource(disk int64) *sandbox {
	s := w.submit(w.draw(nil, withDisk(disk)))
	w.writeAll(s)
	return s
}

// crowdDisks puts a blocker on each host, and limits the disks. The blocker of the host tinyOn saves almost nothing.
func (w *world) crowdDisks(tinyOn string, durable bool) {
	var crowd []blocker
	for i, id := range hostIDs {
		b, disk := blocker{host: id, bulk: int64(300+100*i) << 20}, int64(layerBytes)
		if id == tinyOn {
			b.bulk, disk = 0, 192<<20
		}
		d := w.draw(nil, tiedTo(id), withDisk(disk))
		d.tenant = w.landlord
		b.sandbox = w.submit(d)
		w.writeAll(b.sandbox)
		w.hosts.addBulk(id, b.id, b.bulk)
		w.pause(b.sandbox, client.PauseRequest{Durable: durable})
		crowd = append(crowd, b)
	}
	w.crowd = crowd
	quotas := map[string]*int64{}
	for _, b := range crowd {
		quotas[b.host] = new(w.diskFor(b, 0))
	}
	w.limitDisks(quotas)
}

// uncrowdDisks checks that each blocker wakes with its files, and removes it.
func (w *world) uncrowdDisks() {
	quotas := map[string]*int64{}
	for _, b := range w.crowd {
		w.readAll(w.usable(w.use(b.sandbox)))
		w.delete(b.sandbox)
		quotas[b.host] = nil
	}
	w.limitDisks(quotas)
	w.crowd = nil
}

// diskFor returns the quota with which the host of b has room for need bytes, or for b itself, once b is evicted.
func (w *world) diskFor(b blocker, need int64) int64 {
	var staying, wakeRoom int64
	for _, s := range w.shown() {
		switch {
		case s.HostID != b.host || s.SandboxID == b.id:
		case s.Status == client.SandboxPaused:
			staying += s.SavedBytes
			wakeRoom = max(wakeRoom, s.DiskBytes-s.SavedBytes)
		default:
			staying += s.DiskBytes
		}
	}
	volumes, err := w.operator.ListVolumes(w.ctx)
	w.check(err)
	staying += int64(len(filter(volumes, func(v client.NamedVolume) bool { return v.HostID == b.host }))) * volumeBytes
	// A host may also keep a copy of another host's snapshot, so the quota grows if it reports more than the model has.
	h, err := w.operator.GetHost(w.ctx, b.host)
	w.check(err)
	if at := w.show(b.sandbox); at.HostID == b.host && at.Status == client.SandboxPaused {
		h.Allocated.DiskBytes -= at.SavedBytes
	}
	staying = max(staying, h.Allocated.DiskBytes)
	return staying + max(b.diskBytes, wakeRoom+max(b.bulk+slack, need))
}

// growDisks raises the quota of each crowded host on which need bytes would not fit even without its blocker.
func (w *world) growDisks(need int64) {
	for _, b := range w.crowd {
		if !slices.Contains(w.sandboxes, b.sandbox) {
			continue
		}
		h, err := w.operator.GetHost(w.ctx, b.host)
		w.check(err)
		if least := w.diskFor(b, need); least > *h.Quota.Desired.DiskBytes {
			w.limitDisk(b.host, &least)
		}
	}
}
