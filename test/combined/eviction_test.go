package combined

import (
	"cmp"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/client"
)

// moveStoreToOwnDisk lets real hosts evict, since they all share the master's machine.
func (w *world) moveStoreToOwnDisk() {
	dir := filepath.Join(w.DataDir, "saved-state")
	w.check(os.MkdirAll(dir, 0o700))
	w.check(unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=700"))
	w.t.Cleanup(func() { w.check(unix.Unmount(dir, unix.MNT_DETACH)) })
}

// evict leaves a sandbox only in the object store. Later operations meet what was evicted.
func (w *world) evict() {
	s := w.evicted(w.pick(portable, oneOf(w, idlePause, noIdlePause)))
	if w.oneIn(2) {
		w.readAll(w.usable(s))
	}
}

// drainOnlyHome drains the only host of an evicted sandbox. drainWhile checks that the drain names it.
func (w *world) drainOnlyHome() {
	home := oneOf(w, hostIDs...)
	s := w.evicted(w.submit(w.draw(nil, tiedTo(home))))
	w.drainWhile(home, func() {})
	w.readAll(w.usable(s))
}

// outlastOutage keeps the only host of an evicted sandbox cordoned or down for longer than the sandbox's timeout.
func (w *world) outlastOutage() {
	home := oneOf(w, hostIDs...)
	s := w.evicted(w.submit(w.draw(nil, tiedTo(home), idlePause)))
	end := w.uncordon
	if w.oneIn(2) {
		w.logf("operator: cordon %s", home)
		w.check(errOf(w.operator.CordonHost(w.ctx, home)))
		w.cordoned = home
	} else {
		end = w.stopUntilNoticed(home)
	}
	w.setTimeout(s, 1)
	due := w.show(s).EndAt
	w.awaitSandbox(s, "past its deadline", func(now client.Sandbox) bool {
		w.check(unless(now.Evicted && isAsleep(now), "%s has expired while its host was away: %s", s.id, asJSON(now)))
		deadline, err := time.Parse(time.RFC3339, due)
		return now.EndAt != due || err == nil && time.Since(deadline) > 2*time.Second
	})
	w.setTimeout(s, w.longTimeout())
	end()
	w.readAll(s)
}

// returnToSnapshots wakes an evicted sandbox while the host of its snapshot has room, but is busier than the others.
func (w *world) returnToSnapshots() {
	w.quiesce()
	s := w.createSource(layerBytes)
	home := w.show(s).HostID
	n := w.snapshot(s)
	w.evicted(s)
	neighbor := w.submit(w.draw(nil, tiedTo(home))) // Its create also shows that the master knows of the room.
	w.readAll(w.usable(s))
	w.check(unless(w.show(s).HostID == home, "%s woke on %s, and its snapshot is on %s", s.id, w.show(s).HostID, home))
	w.rollBackTo(s, n)
	w.delete(neighbor)
}

// stopUntilNoticed stops a cubelet, and waits until the master counts it as silent.
func (w *world) stopUntilNoticed(id string) (start func()) {
	w.logf("operator: kill the cubelet of %s", id)
	w.hosts.kill(id)
	w.startMaster("on", "PADDOCK_HOST_STALE_AFTER=3s")
	began := time.Now()
	w.await(id+" to be silent", func() error {
		h, err := w.operator.GetHost(w.ctx, id)
		return cmp.Or(err, unless(h.Health == "unknown" && time.Since(began) > 3*time.Second, "it is %s", asJSON(h)))
	})
	return func() {
		w.startMaster("on")
		w.startHost(id)
	}
}

// evicted puts a sandbox to sleep, and takes all disk space from its host until it has left.
func (w *world) evicted(s *sandbox) *sandbox {
	w.writeAll(w.unpaused(s))
	if !w.uploads {
		w.startMaster("on")
	}
	if s.idlePauseMS > 0 {
		w.asleep(s)
	} else {
		w.pause(s, client.PauseRequest{})
	}
	before := w.show(s)
	w.limitDisk(before.HostID, new(int64(1)))
	if w.oneIn(3) {
		w.startMaster("on")
	}
	after := w.awaitSandbox(s, "evicted", func(s client.Sandbox) bool { return s.Evicted })
	w.check(unless(after.HostID == "" && isDurable(after.Durable) && after.Idle == before.Idle && (after.EndAt == "") == (before.EndAt == ""),
		"%s became %s", asJSON(before), asJSON(after)))
	w.limitDisk(before.HostID, nil)
	return s
}

func (w *world) limitDisk(id string, bytes *int64) { w.limitDisks(map[string]*int64{id: bytes}) }

// limitDisks sets the disk quotas of hosts, or removes those that are nil.
func (w *world) limitDisks(quotas map[string]*int64) {
	for id, bytes := range quotas {
		w.requestQuota(id, bytes)
	}
	for id := range quotas {
		w.await(id+" to apply its quota", func() error {
			h, err := w.operator.GetHost(w.ctx, id)
			w.check(err)
			return unless(!h.Quota.Drift, "it has %s", asJSON(h.Quota))
		})
	}
}

func (w *world) requestQuota(id string, bytes *int64) {
	w.logf("operator: set the disk quota of %s to %s", id, asJSON(bytes))
	h, err := w.operator.GetHost(w.ctx, id)
	w.check(err)
	r := client.HostQuotaRequest{DiskBytes: bytes}
	if h.Quota != nil {
		r.ExpectedRevision = h.Quota.Desired.Revision
	}
	w.check(errOf(w.operator.SetHostQuota(w.ctx, id, r)))
}
