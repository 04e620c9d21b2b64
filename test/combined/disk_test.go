package combined

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/tier"
)

func (w *world) createLarge() {
	w.crowdDisks("", true)
	w.create(small, withDisk(largeBytes), portable)
}

func (w *world) cloneLarge() {
	s := w.createSource(largeBytes)
	w.crowdDisks("", true)
	w.clone(s)
}

func (w *world) drainLarge() {
	s := w.createSource(largeBytes)
	from := w.show(s).HostID
	w.crowdDisks("", true)
	w.drainWhile(from, func() {
		w.awaitSandbox(s, "moved", func(s client.Sandbox) bool { return s.HostID != from && s.Status == client.SandboxRunning })
	})
	w.readAll(s)
}

func (w *world) probeLarge() {
	w.crowdDisks("", true)
	alias := w.unique("probed")
	w.AddTemplate(alias, w.image, "--writable-layer-size", fmt.Sprint(largeBytes>>20, "Mi"), "--cmd", "httpd", "--probe", fmt.Sprint(webPort))
	w.await("the delete of "+alias, func() error { return w.operator.DeleteTemplate(w.ctx, alias) })
}

// buildLarge checks that a Dockerfile's build gets its sandbox. It then fails, because a fake host has no builder.
func (w *world) buildLarge() {
	w.crowdDisks("", true)
	dir := w.t.TempDir()
	w.check(os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM "+template+"\nRUN true\n"), 0o600))
	r := w.Try("tpl", "build", dir, "--build-disk", fmt.Sprint(largeBytes>>20, "Mi"), "--writable-layer-size", "64Mi")
	w.check(unless(strings.Contains(r.Stderr, "running in sandbox"), "the build did not get its sandbox: %s", r.Stderr))
}

func (w *world) snapshotBehindWakeRoom() {
	host := oneOf(w, hostIDs...)
	s := w.submit(w.draw(nil, tiedTo(host)))
	w.hosts.addBulk(host, s.id, 32<<20) // That is more than all paused sandboxes of the host have saved.
	w.crowdDisks(host, true)
	h, err := w.operator.GetHost(w.ctx, host)
	w.check(err)
	w.limitDisk(host, new(h.Allocated.DiskBytes+h.WakeRoomBytes))
	w.deleteSnapshot(w.snapshot(s))
	w.delete(s)
}

func (w *world) createBehindWakeRoom() {
	host := oneOf(w, hostIDs...)
	w.crowdDisks(host, true)
	w.create(small, withDisk(layerBytes), portable, tiedTo(host))
}

func (w *world) evictWhileStoreHangs() {
	s := w.createSource(layerBytes)
	w.pause(s, client.PauseRequest{Durable: true})
	w.crowdDisks("", true)
	resume := w.store.hang()
	defer resume()
	w.readAll(w.usable(s)) // It fits, so it does not depend on the store.
	time.AfterFunc(time.Second, resume)
	w.create(small, withDisk(largeBytes), portable)
}

// evictBeyondStorageQuota needs the space of sandboxes whose tenant may store no copy of them.
func (w *world) evictBeyondStorageQuota() {
	w.setStorageQuota(w.landlord, 1)
	w.crowdDisks("", false)
	w.submit(w.draw(nil, withDisk(largeBytes)), "no_capacity")
	for _, b := range w.crowd {
		w.check(unless(!w.show(b.sandbox).Evicted, "%s was evicted without a copy", b.id))
	}
	w.setStorageQuota(w.landlord, 0)
	w.uncrowdDisks() // The master waits before it tries these uploads again.
}

// pauseBeyondDiskQuota saves more than the only host of a sandbox could install again. The sandbox must wake under
// the same quota, although a create has wanted its space.
func (w *world) pauseBeyondDiskQuota() {
	w.quiesce()
	host := oneOf(w, hostIDs...)
	s := w.submit(w.draw(nil, tiedTo(host)))
	w.writeAll(s)
	w.hosts.addBulk(host, s.id, 600<<20)
	w.pause(s, client.PauseRequest{Durable: true})
	w.limitDisk(host, new(int64(500<<20)))
	if other := w.submit(w.draw(nil, tiedTo(host)), "no_capacity"); other != nil {
		w.delete(other)
	}
	w.readAll(w.usable(s))
	w.delete(s)
	w.limitDisk(host, nil)
}

// wakeWhileStoreHangs wakes an evicted sandbox. Once in a long run, the store hangs until the master gives up, which
// takes half a minute.
func (w *world) wakeWhileStoreHangs() {
	w.quiesce()
	s := w.evicted(w.submit(w.draw(nil)))
	resume := w.store.hang()
	defer resume()
	if tier.Size(0, 0, 1) == 1 && !w.storeHung {
		w.storeHung = true
		w.run(call{what: "resume " + s.id + " without the store", refusal: "store_unavailable", needs: toWake(s), do: func() error {
			return errOf(s.tenant.ResumeSandbox(w.ctx, client.ResumeRequest{SandboxID: s.id}))
		}})
	}
	time.AfterFunc(time.Second, resume)
	w.readAll(w.usable(s))
}

// createWholeBatch makes a batch that would settle for fewer sandboxes, until it gets them all.
func (w *world) createWholeBatch() {
	w.crowdDisks("", true)
	d := w.draw(nil, withDisk(largeBytes))
	d.request.RequestID, d.requestID = "", ""
	r := client.SandboxBatchRequest{SandboxCreateRequest: d.request, Count: 2, Mode: client.BatchBestEffort}
	var batch client.SandboxBatchResponse
	w.run(call{what: describe("create", r), needs: toCreate(d.tenant, d.state, 2), do: func() (err error) {
		if batch, err = d.tenant.CreateSandboxes(w.ctx, r); err != nil || batch.Failed == 0 {
			return err
		}
		for _, made := range filter(batch.Data, func(r client.BatchResult) bool { return r.Error == nil }) {
			if err := d.tenant.DeleteSandbox(w.ctx, made.SandboxID); err != nil {
				return err
			}
		}
		return fmt.Errorf("%w: %s", errNotYet, asJSON(batch))
	}})
	w.addBatch(d.sandbox, batch, r)
}

func (w *world) setStorageQuota(t *tenant, bytes int64) {
	w.logf("set the storage quota of %s to %d", t.name, bytes)
	w.check(errOf(w.operator.UpdateTenant(w.ctx, client.TenantUpdateRequest{Name: t.name, Quota: map[string]int64{"storage_bytes": bytes}})))
}

// wakeWithNoOtherHost wakes a durable sandbox whose host has no free slot, while the other hosts have room for its
// disk but not for its saved state. The call must wait for the slot, and may not fail even once.
func (w *world) wakeWithNoOtherHost() {
	w.quiesce()
	d := w.draw(nil, setName(w.unique("name")))
	s := w.submit(d)
	w.writeAll(s)
	home := w.show(s).HostID
	w.hosts.addBulk(home, s.id, 400<<20)
	w.pause(s, client.PauseRequest{Durable: true})
	var fillers []*sandbox
	for range hostSlots {
		d := w.draw(nil, tiedTo(home))
		d.tenant = w.landlord
		fillers = append(fillers, w.submit(d))
	}
	for _, id := range without(hostIDs, home) {
		h, err := w.operator.GetHost(w.ctx, id)
		w.check(err)
		w.limitDisk(id, new(h.Allocated.DiskBytes+h.WakeRoomBytes+slack))
	}
	freed := make(chan error, 1)
	time.AfterFunc(time.Second, func() { freed <- w.landlord.DeleteSandbox(w.ctx, fillers[0].id) })
	w.logf("wake %s once", s.id)
	d.request.RequestID, d.request.Reuse, d.request.Wait = w.unique("create"), true, client.MaxWait
	w.check(errOf(s.tenant.CreateSandbox(w.ctx, d.request)))
	w.check(<-freed)
	s.pausedBy, w.sandboxes = "", without(w.sandboxes, fillers[0])
	w.readAll(s)
	for _, s := range append(fillers[1:], s) {
		w.delete(s)
	}
	for _, id := range without(hostIDs, home) {
		w.limitDisk(id, nil)
	}
}
