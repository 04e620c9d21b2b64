package combined

import (
	"os"
	"path/filepath"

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

// evict takes all disk space from the host of a sleeping sandbox. Later operations meet what was evicted.
func (w *world) evict() {
	s := w.unpaused(w.pick(portable, oneOf(w, idlePause, noIdlePause)))
	if w.writeAll(s); !w.uploads {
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
	if w.oneIn(2) {
		w.readAll(w.usable(s))
	}
}

func (w *world) limitDisk(id string, bytes *int64) {
	w.logf("operator: set the disk quota of %s to %s", id, asJSON(bytes))
	h, err := w.operator.GetHost(w.ctx, id)
	w.check(err)
	r := client.HostQuotaRequest{DiskBytes: bytes}
	if h.Quota != nil {
		r.ExpectedRevision = h.Quota.Desired.Revision
	}
	w.check(errOf(w.operator.SetHostQuota(w.ctx, id, r)))
	w.await(id+" to apply its quota", func() error {
		h, err := w.operator.GetHost(w.ctx, id)
		w.check(err)
		return unless(!h.Quota.Drift, "it has %s", asJSON(h.Quota))
	})
}
