package master_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/fakehost"
	"github.com/paddock-dev/paddock/test/testkit"
)

func (r *rig) snapshot(id string) *client.Snapshot {
	r.t.Helper()
	k, err := r.api.CreateSnapshot(r.t.Context(), client.SnapshotRequest{SandboxID: id})
	must(r.t, err)
	return k
}

// Snapshots are kept beside their sandbox, outlive it, make others, and are
// where it can go back to.
func TestSnapshotsAreKeptAndBegunWith(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := newRig(t, dsn)
		r.start()
		h := r.host(0, plenty)
		job := r.template(alias("box"))
		id := r.live(func(q *client.SandboxCreateRequest) { q.Envs, q.Secure = map[string]string{"A": "first"}, new(true) })
		h.note(id, "then")
		k := r.snapshot(id)
		if k.Status != "READY" || k.SizeBytes == 0 || !k.Memory || k.HostID != string(h.id) || k.SandboxID != id {
			t.Errorf("it is %+v", k)
		}
		h.note(id, "later")
		s, err := r.api.RollbackSandbox(t.Context(), client.RollbackRequest{SandboxID: id, SnapshotID: k.SnapshotID})
		must(t, err)
		if h.remembers(id) != "then" || s.Status != "RUNNING" || s.SandboxIP != "10.0.0.3" {
			t.Errorf("rolled back it remembers %q: %+v", h.remembers(id), s)
		}
		other := r.live()
		_, err = r.api.RollbackSandbox(t.Context(), client.RollbackRequest{SandboxID: other, SnapshotID: k.SnapshotID})
		refused(t, err, fault.InvalidInput)

		must(t, r.api.DeleteSandbox(t.Context(), id))
		a, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{SnapshotID: k.SnapshotID, Envs: map[string]string{"B": "second"}, Labels: map[string]string{"of": "snapshot"}})
		must(t, err)
		made := h.created[len(h.created)-1]
		if made.GetSnapshotId() != k.SnapshotID || made.GetEnvs()["A"] != "first" || made.GetEnvs()["B"] != "second" || made.GetAccessToken() == "" || made.GetAccessToken() != a.Sandbox.AccessToken {
			t.Errorf("the host was asked for %v", made)
		}
		if got := r.info(a.SandboxID); h.remembers(a.SandboxID) != "then" || got.SnapshotID != k.SnapshotID || got.Labels["of"] != "snapshot" || got.AccessToken != "" {
			t.Errorf("it remembers %q: %+v", h.remembers(a.SandboxID), got)
		}
		_, err = r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{SnapshotID: k.SnapshotID, TemplateID: "box"})
		refused(t, err, fault.InvalidInput)

		list, err := r.api.ListSnapshots(t.Context(), id)
		must(t, err)
		if len(list) != 1 || list[0].SnapshotID != k.SnapshotID {
			t.Errorf("list: %+v", list)
		}
		must(t, r.api.DeleteSandbox(t.Context(), a.SandboxID))
		must(t, r.api.DeleteSandbox(t.Context(), other))
		err = r.api.DeleteTemplate(t.Context(), job.TemplateID)
		refused(t, err, fault.TemplateInUse)
		if !strings.Contains(err.Error(), k.SnapshotID) {
			t.Errorf("it does not say by what: %v", err)
		}
		must(t, r.api.DeleteSnapshot(t.Context(), k.SnapshotID))
		refused(t, r.api.DeleteSnapshot(t.Context(), k.SnapshotID), fault.SnapshotNotFound)
		_, err = r.api.GetSnapshot(t.Context(), k.SnapshotID)
		refused(t, err, fault.SnapshotNotFound)
		_, err = r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{SnapshotID: k.SnapshotID})
		refused(t, err, fault.SnapshotNotFound)
		if got := h.snapshots(); len(got) != 0 {
			t.Errorf("left on the host: %v", got)
		}
		must(t, r.api.DeleteTemplate(t.Context(), job.TemplateID))
	})
}

// An answer that is lost, a master that ends and a request that comes again make
// one snapshot.
func TestASnapshotIsMadeOnce(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	id := r.live()
	lost := once(errLostAnswer)
	h.set(func(h *fakeHost) { h.after = on("snapshot", lost) })
	q := client.SnapshotRequest{RequestID: "one", SandboxID: id}
	first, err := r.api.CreateSnapshot(t.Context(), q)
	if err != nil { // told that the answer was lost, it is asked again
		first, err = r.api.CreateSnapshot(t.Context(), q)
	}
	must(t, err)
	again, err := r.api.CreateSnapshot(t.Context(), q)
	must(t, err)
	if first.SnapshotID != again.SnapshotID || len(h.snapshots()) != 1 {
		t.Errorf("%s and %s; the host has %v", first.SnapshotID, again.SnapshotID, h.snapshots())
	}
	q.Name = "another"
	_, err = r.api.CreateSnapshot(t.Context(), q)
	refused(t, err, fault.SubmissionConflict)

	for _, step := range []string{"master.snapshot.after_commit", "master.snapshot.after_host"} {
		r.m.stop()
		crash, reached := crashAt(step)
		r.start(crash)
		q := client.SnapshotRequest{RequestID: step, SandboxID: id}
		_, _ = r.api.CreateSnapshot(t.Context(), q) // its answer is lost
		testkit.Receive(t, "the master ends at "+step, reached)
		r.crash()
		r.start()
		k, err := r.api.CreateSnapshot(t.Context(), q)
		must(t, err)
		if !slices.Contains(h.snapshots(), k.SnapshotID) {
			t.Errorf("%s: the host has %v, and not %s", step, h.snapshots(), k.SnapshotID)
		}
	}
	if got := h.snapshots(); len(got) != 3 {
		t.Errorf("the host has %v", got)
	}
}

// What a host refuses has failed, and says why; what it lost is told of as lost;
// what is in no book is removed; a delete reaches a host that was away.
func TestSnapshotsAreHeldAgainstTheirHost(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	id := r.live()
	h.set(func(h *fakeHost) {
		h.before = on("snapshot", func() error { return fault.New(fault.SnapshotFailed, "no room") })
	})
	_, err := r.api.CreateSnapshot(t.Context(), client.SnapshotRequest{SandboxID: id})
	refused(t, err, fault.SnapshotFailed)
	h.set(func(h *fakeHost) { h.before = nil })
	list, err := r.api.ListSnapshots(t.Context(), id)
	must(t, err)
	if len(list) != 1 || list[0].Status != "FAILED" || !strings.Contains(list[0].Error, "no room") {
		t.Errorf("list: %+v", list)
	}
	must(t, r.api.DeleteSnapshot(t.Context(), list[0].SnapshotID))

	lost, kept := r.snapshot(id), r.snapshot(id)
	h.set(func(h *fakeHost) {
		delete(h.Snapshots, lost.SnapshotID)
		h.Snapshots["snap-0123456789abcdef01234567"] = &fakehost.Snapshot{Snapshot: &hostpb.Snapshot{SnapshotId: "snap-0123456789abcdef01234567"}}
	})
	testkit.Eventually(t, "the loss is noted, and the orphan quarantined", func() bool {
		k, err := r.api.GetSnapshot(t.Context(), lost.SnapshotID)
		return err == nil && k.Status == "FAILED" && len(r.audited("snap-0123456789abcdef01234567")) > 0
	})
	_, err = r.api.DeleteQuarantined(t.Context(), string(h.id), kept.SnapshotID)
	refused(t, err, fault.NotFound)
	_, err = r.api.DeleteQuarantined(t.Context(), string(h.id), "snap-0123456789abcdef01234567")
	if err != nil || !slices.Equal(h.snapshots(), []string{kept.SnapshotID}) {
		t.Errorf("the host has %v: %v", h.snapshots(), err)
	}
	_, err = r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{SnapshotID: lost.SnapshotID})
	refused(t, err, fault.SnapshotNotReady)

	h.away()
	must(t, r.api.DeleteSnapshot(t.Context(), kept.SnapshotID)) // it goes on behind
	h.back()
	testkit.Eventually(t, "it is gone", func() bool { return len(h.snapshots()) == 0 })
}

// Clones begin as their sandbox is, all or none, and leave no snapshot.
func TestClonesBeginAsTheirSandboxIs(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	id := r.live()
	h.note(id, "now")
	a, err := r.api.CloneSandbox(t.Context(), client.CloneRequest{SandboxID: id, Count: 5})
	must(t, err)
	seen := map[string]bool{}
	for _, c := range a.Data {
		seen[c.SandboxID] = true
		if h.remembers(c.SandboxID) != "now" || r.info(c.SandboxID).Labels["of"] != "test" {
			t.Errorf("a clone remembers %q: %+v", h.remembers(c.SandboxID), r.info(c.SandboxID))
		}
	}
	if len(seen) != 5 || len(h.snapshots()) != 0 {
		t.Errorf("%d clones, and left %v", len(seen), h.snapshots())
	}
	h.Lock()
	if h.clones != 5 {
		t.Errorf("the host was told of %d clones", h.clones)
	}
	h.Unlock()
	// The same request again answers the same clones.
	q := client.CloneRequest{RequestID: "twins", SandboxID: id, Count: 2}
	first, err := r.api.CloneSandbox(t.Context(), q)
	must(t, err)
	if left := h.snapshots(); len(left) != 0 {
		t.Errorf("a clone with a request ID left %v", left)
	}
	refused(t, errOf(r.api.CloneSandbox(t.Context(), client.CloneRequest{RequestID: q.RequestID, SandboxID: id})), fault.SubmissionConflict)
	again, err := r.api.CloneSandbox(t.Context(), q)
	must(t, err)
	if first.Data[0].SandboxID != again.Data[0].SandboxID || len(h.live()) != 8 {
		t.Errorf("first %+v, again %+v, %d sandboxes", first.Data, again.Data, len(h.live()))
	}
	h.set(func(h *fakeHost) {
		h.refuse = func(string, int64) error { return fault.New(fault.RuntimeFailed, "it cannot begin with that") }
	})
	if _, err := r.api.CloneSandbox(t.Context(), client.CloneRequest{SandboxID: id, Count: 3}); err == nil {
		t.Error("clones that their host refuses are made")
	}
	testkit.Eventually(t, "nothing of them is left", func() bool { return len(h.live()) == 8 })
	for _, bad := range []client.CloneRequest{{SandboxID: "what"}, {SandboxID: id, Count: -1}, {SandboxID: id, Count: client.MaxBatch + 1}} {
		_, err := r.api.CloneSandbox(t.Context(), bad)
		refused(t, err, fault.InvalidInput)
	}
	_, err = r.api.CloneSandbox(t.Context(), client.CloneRequest{SandboxID: "i00000000000000000000000f"})
	refused(t, err, fault.SandboxNotFound)
}

// Snapshots whose time is up go by themselves, and with a host that is removed.
func TestSnapshotsEnd(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	id := r.live()
	r.m.stop()
	r.start(func(p *running) { p.CloneKept(time.Millisecond) })
	h.set(func(h *fakeHost) {
		h.before = on("delete_snapshot", once(fault.New(fault.HostUnreachable, "away")))
	})
	_, err := r.api.CloneSandbox(t.Context(), client.CloneRequest{RequestID: "kept", SandboxID: id})
	if err != nil && !errors.Is(err, fault.SnapshotNotFound) && !errors.Is(err, fault.SnapshotNotReady) {
		t.Fatal(err)
	}
	testkit.Eventually(t, "its time is up", func() bool { return len(h.snapshots()) == 0 })
	h.set(func(h *fakeHost) { h.before = nil })

	k := r.snapshot(id)
	for _, s := range r.sandboxes() {
		must(t, r.api.DeleteSandbox(t.Context(), string(s.ID)))
	}
	_, err = r.api.CordonHost(t.Context(), string(h.id))
	must(t, err)
	testkit.Eventually(t, "its snapshot alone keeps the host in the books", func() bool {
		err := r.api.RemoveHost(t.Context(), string(h.id), false)
		refused(t, err, fault.StateConflict)
		return strings.Contains(err.Error(), "1 snapshots")
	})
	r.silence(h)
	must(t, r.api.RemoveHost(t.Context(), string(h.id), true))
	_, err = r.api.GetSnapshot(t.Context(), k.SnapshotID)
	refused(t, err, fault.SnapshotNotFound)
}

// Many callers at once see one order of lives: nothing is lost, and the row and
// the host agree in the end.
func TestManyCallersOfOneLife(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := newRig(t, dsn)
		r.start()
		second := r.process()
		h := r.host(0, plenty)
		r.template(alias("box"))
		id := r.live()
		h.note(id, "kept")
		other := newFace(t)
		other.show(watched(t, second))
		api := client.New(other.URL, apiKey)
		var group sync.WaitGroup
		for n := range 16 {
			c := []*client.Client{r.api, api}[n%2]
			group.Go(func() {
				for range 3 {
					var err error
					if n%4 < 2 {
						_, err = c.PauseSandbox(t.Context(), client.PauseRequest{SandboxID: id})
					} else {
						_, err = c.ResumeSandbox(t.Context(), client.ResumeRequest{SandboxID: id})
					}
					if err != nil && !errors.Is(err, fault.SandboxNotReady) && !errors.Is(err, fault.StaleGeneration) {
						t.Error(err)
					}
				}
			})
		}
		group.Wait()
		must(t, r.resume(id))
		if got := r.stands(id, "RUNNING"); h.stateOf(id) != boxRunning || h.remembers(id) != "kept" || got.Generation < 2 {
			t.Errorf("in the end it is %+v, on its host %s", got, h.stateOf(id))
		}
	})
}

// What an update took from a sandbox, its clones and theirs do not get back.
func TestClonesHaveTheUpdatedNetwork(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	yes, no := true, false
	open := &client.NetworkConfig{AllowInternetAccess: &yes}
	a, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "box", Network: open})
	must(t, err)
	id := a.SandboxID
	_, err = r.api.UpdateSandbox(t.Context(), client.SandboxUpdateRequest{
		SandboxID: id, Network: &client.NetworkConfig{AllowInternetAccess: &no}, Ports: &[]int32{81},
	})
	must(t, err)
	has := func(id string, internet bool) {
		t.Helper()
		all := h.orders()
		o := all[slices.IndexFunc(all, func(o *hostpb.CreateSandboxRequest) bool { return o.GetSandboxId() == id })]
		if o.GetEgress().GetInternet() != internet || *r.info(id).Network.AllowInternetAccess != internet ||
			!slices.Equal(o.GetExposedPorts(), []int32{81, 49983}) {
			t.Errorf("egress %v, ports %v; want internet: %t", o.GetEgress(), o.GetExposedPorts(), internet)
		}
	}
	for range 2 {
		clones, err := r.api.CloneSandbox(t.Context(), client.CloneRequest{SandboxID: id, Count: 2})
		must(t, err)
		for _, c := range clones.Data {
			id = c.SandboxID
			has(id, false)
		}
	}
	a, err = r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{SnapshotID: r.snapshot(id).SnapshotID, Network: open})
	must(t, err)
	has(a.SandboxID, true)
}

func TestARollbackToTheOriginWorksAfterAnotherRollback(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := newRig(t, dsn)
		r.start()
		h := r.host(0, plenty)
		r.template(alias("box"))
		from := func(snapshot string) string {
			made, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{SnapshotID: snapshot})
			must(t, err)
			return made.SandboxID
		}
		rollBack := func(id, snapshot string) error {
			return errOf(r.api.RollbackSandbox(t.Context(), client.RollbackRequest{SandboxID: id, SnapshotID: snapshot}))
		}
		older := r.snapshot(r.live()).SnapshotID
		parent := from(older)
		h.note(parent, "origin")
		origin := r.snapshot(parent).SnapshotID
		id := from(origin)
		h.note(id, "own")
		must(t, rollBack(id, r.snapshot(id).SnapshotID))
		must(t, rollBack(id, origin))
		if got := h.remembers(id); got != "origin" {
			t.Errorf("the sandbox has the state %q", got)
		}
		refused(t, rollBack(id, older), fault.InvalidInput)
	})
}
