package master_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/test/testkit"
)

func (r *rig) addVolume(name string) {
	r.t.Helper()
	_, err := r.api.CreateVolume(r.t.Context(), client.VolumeCreateRequest{Name: name, SizeBytes: 1 << 30})
	must(r.t, err)
}

func (r *rig) volumeIs(name, status string) *client.NamedVolume {
	r.t.Helper()
	v, err := r.api.GetVolume(r.t.Context(), name)
	if err != nil || v.Status != status {
		r.t.Fatalf("volume %s: %+v, %v; want %s", name, v, err, status)
	}
	return v
}

func mounting(names ...string) client.SandboxCreateRequest {
	q := client.SandboxCreateRequest{TemplateID: "base"}
	for _, name := range names {
		q.NamedVolumes = append(q.NamedVolumes, client.NamedVolumeMount{Name: name, Path: "/mnt/" + name})
	}
	return q
}

func (r *rig) createError(q client.SandboxCreateRequest) error {
	_, err := r.api.CreateSandbox(r.t.Context(), q)
	return err
}

// mountOn creates a sandbox with a volume on h.
func (r *rig) mountOn(h *fakeHost, name string) string {
	r.t.Helper()
	q := mounting(name)
	q.Scope = []string{string(h.id)}
	created, err := r.api.CreateSandbox(r.t.Context(), q)
	must(r.t, err)
	return created.SandboxID
}

// volumeRows counts rows, including those of abandoned placements.
func (r *rig) volumeRows() (n int) {
	r.view(func(ctx context.Context, tx *store.Tx) error {
		list, err := sandboxdb.ListVolumes(ctx, tx, sandboxdb.VolumeFilter{})
		n = len(list)
		return err
	})
	return n
}

func TestVolumeLifecycle(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, ctx := newRig(t, dsn, patientCreates), t.Context()
		r.start()
		a, b := r.volumeHost(0), r.volumeHost(1)
		r.template(alias("base"))
		apis := r.masters(2) // after the hosts, because a running master sees new ones only at its next refresh
		r.addVolume("data")
		r.addVolume("data")
		_, err := r.api.CreateVolume(ctx, client.VolumeCreateRequest{Name: "data", SizeBytes: 2 << 30})
		refused(t, err, fault.AlreadyExists)

		// Of concurrent creates on two masters, one gets the volume.
		errs := make([]error, 4)
		var creates sync.WaitGroup
		for i := range errs {
			creates.Go(func() { _, errs[i] = apis[i%2].CreateSandbox(ctx, mounting("data")) })
		}
		creates.Wait()
		if failed := slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return err == nil || fault.Of(err) != fault.VolumeInUse }); len(failed) != 3 {
			t.Fatalf("concurrent creates: %v", errs)
		}
		v := r.volumeIs("data", client.VolumeInUse)
		if v.HostID == string(b.id) {
			a, b = b, a
		}
		if got := r.info(v.SandboxID).NamedVolumes; !slices.Equal(got, mounting("data").NamedVolumes) {
			t.Errorf("the sandbox lists the volumes %v", got)
		}

		_, err = r.api.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: v.SandboxID})
		refused(t, err, fault.Unsupported)
		_, err = r.api.CloneSandbox(ctx, client.CloneRequest{SandboxID: v.SandboxID})
		refused(t, err, fault.Unsupported)
		_, err = r.api.Commit(ctx, client.CommitRequest{SandboxID: v.SandboxID})
		refused(t, err, fault.Unsupported)
		must(t, r.pause(v.SandboxID))
		refused(t, r.api.DeleteVolume(ctx, "data"), fault.VolumeInUse)
		must(t, r.resume(v.SandboxID))

		// Only the host's confirmation frees it.
		a.set(func(h *fakeHost) { h.removal = func() error { return fault.New(fault.HostUnreachable, "not now") } })
		refused(t, r.api.DeleteSandbox(ctx, v.SandboxID), fault.HostUnreachable)
		refused(t, r.createError(mounting("data")), fault.VolumeInUse)
		a.set(func(h *fakeHost) { h.removal = nil })
		r.stands(v.SandboxID, client.SandboxTerminated)
		r.volumeIs("data", client.VolumeAvailable)

		// It pins later sandboxes.
		elsewhere := mounting("data")
		elsewhere.Scope = []string{string(b.id)}
		refused(t, r.createError(elsewhere), fault.NoHost)
		r.addVolume("other")
		must(t, r.api.DeleteSandbox(ctx, r.mountOn(b, "other")))
		refused(t, r.createError(mounting("data", "other")), fault.InvalidInput)
		r.addVolume("new")
		created, err := r.api.CreateSandbox(ctx, mounting("new", "data"))
		must(t, err)
		if created.HostID != v.HostID || r.volumeIs("data", client.VolumeInUse).VolumeID != v.VolumeID || len(a.storedVolumes()) != 2 {
			t.Errorf("the sandbox is on %s; the volume was %+v; its host has %v", created.HostID, v, a.storedVolumes())
		}
		must(t, r.api.DeleteSandbox(ctx, created.SandboxID))

		list, err := r.api.ListVolumes(ctx)
		if err != nil || len(list) != 3 || list[1].Name != "new" {
			t.Fatalf("list: %+v, %v", list, err)
		}
		for _, v := range list {
			must(t, r.api.DeleteVolume(ctx, v.Name))
		}
		refused(t, r.api.DeleteVolume(ctx, "data"), fault.VolumeNotFound)
		if left := slices.Concat(a.storedVolumes(), b.storedVolumes()); len(left) != 0 || r.volumeRows() != 0 || len(r.audited("data")) != 2 {
			t.Errorf("left on hosts: %v; rows: %d; audit entries: %+v", left, r.volumeRows(), r.audited("data"))
		}
	})
}

func TestVolumeRejections(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, sqlite(t), patientCreates), t.Context()
	r.start()
	old := r.host(0, plenty)
	r.template(alias("base"))
	for _, q := range []client.VolumeCreateRequest{{SizeBytes: 1 << 30}, {Name: ".x", SizeBytes: 1 << 30}, {Name: "a/b", SizeBytes: 1 << 30}, {Name: "a", SizeBytes: 1 << 20}, {Name: "a", SizeBytes: 1 << 50}} {
		_, err := r.api.CreateVolume(ctx, q)
		refused(t, err, fault.InvalidInput)
	}
	r.addVolume("data")
	refused(t, r.createError(mounting("data", "missing")), fault.VolumeNotFound)
	refused(t, r.createError(mounting("data", "data")), fault.InvalidInput)
	q := mounting("data")
	q.Containers = []client.Container{{VolumeMounts: []client.VolumeMount{{HostPath: "/srv", ContainerPath: "/mnt"}}}}
	refused(t, r.createError(q), fault.InvalidInput)
	q = mounting("data")
	q.TemplateID, q.SnapshotID = "", "snap-0123456789abcdef01234567"
	refused(t, r.createError(q), fault.Unsupported)
	for _, batch := range []client.SandboxBatchRequest{{SandboxCreateRequest: mounting("data"), Count: 1}, {Requests: []client.SandboxCreateRequest{mounting("data")}}} {
		_, err := r.api.CreateSandboxes(ctx, batch)
		refused(t, err, fault.Unsupported)
	}
	_, err := r.api.PreviewSandbox(ctx, mounting("missing"))
	refused(t, err, fault.VolumeNotFound)
	_, err = r.api.PreviewSandbox(ctx, mounting("data"))
	must(t, err)

	refused(t, r.createError(mounting("data")), fault.Unsupported) // the only cubelet is older
	r.volumeHost(1)
	r.template(alias("both"), spec(1))
	q = mounting("data")
	q.TemplateID, q.Driver = "both", "microvm"
	refused(t, r.createError(q), fault.Unsupported)
	_, err = r.api.CreateVolume(ctx, client.VolumeCreateRequest{Name: "huge", SizeBytes: 512 << 30})
	must(t, err)
	_, err = r.api.CreateVolume(ctx, client.VolumeCreateRequest{Name: "vast", SizeBytes: 512 << 30})
	must(t, err)
	q = mounting("huge", "vast")
	q.TemplateID = "both"
	refused(t, r.createError(q), fault.NoCapacity)
	if v := r.volumeIs("data", client.VolumeAvailable); v.HostID != "" || len(old.live()) != 0 {
		t.Errorf("volume %+v; the older host has %v", v, old.live())
	}
}

// A volume whose first sandbox does not start is placed again, and leaves nothing on the host.
func TestVolumeFollowsARescheduledCreate(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t), patientCreates)
	r.start()
	hosts := []*fakeHost{r.volumeHost(0), r.volumeHost(1)}
	r.template(alias("base"))
	r.addVolume("data")
	failures := make(chan error, 2)
	failures <- fault.New(fault.ProbeFailed, "the program is broken")
	failures <- fault.New(fault.RuntimeFailed, "this host is broken")
	close(failures)
	for _, h := range hosts {
		h.set(func(h *fakeHost) { h.made = func() error { return <-failures } })
	}
	refused(t, r.createError(mounting("data")), fault.ProbeFailed)
	testkit.Eventually(t, "the placement is undone", func() bool {
		v, err := r.api.GetVolume(t.Context(), "data")
		return err == nil && v.Status == client.VolumeAvailable && r.volumeRows() == 1
	})
	must(t, r.createError(mounting("data")))
	testkit.Eventually(t, "the first host's copy is removed", func() bool { return r.volumeRows() == 1 })
	if got, v := slices.Concat(hosts[0].storedVolumes(), hosts[1].storedVolumes()), r.volumeIs("data", client.VolumeInUse); !slices.Equal(got, []string{v.VolumeID}) {
		t.Errorf("the hosts have %v; the volume is %+v", got, v)
	}
}

func TestVolumeOfARemovedHost(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, sqlite(t), patientCreates), t.Context()
	r.start()
	h := r.volumeHost(0)
	r.volumeHost(1)
	r.template(alias("base"))
	r.addVolume("data")
	r.addVolume("given-up")
	must(t, r.api.DeleteSandbox(ctx, r.mountOn(h, "given-up")))
	holder, stored := r.mountOn(h, "data"), h.storedVolumes()

	_, err := r.api.DrainHost(ctx, string(h.id), client.HostDrainRequest{Force: true})
	must(t, err)
	r.stands(holder, client.SandboxTerminated)
	refused(t, r.createError(mounting("data")), fault.NoHost)
	testkit.Eventually(t, "the removal is refused because of the volumes", func() bool {
		err := r.api.RemoveHost(ctx, string(h.id), false)
		refused(t, err, fault.StateConflict)
		return strings.Contains(err.Error(), "has 2 volumes")
	})

	r.silence(h)
	must(t, r.api.RemoveHost(ctx, string(h.id), true))
	r.volumeIs("data", client.VolumeLost)
	refused(t, r.createError(mounting("data")), fault.VolumeLost)
	must(t, r.api.DeleteVolume(ctx, "given-up"))

	// The host returns. Reconciliation leaves its volumes alone, even one without a row.
	h.speak()
	lists := h.called("list")
	testkit.Eventually(t, "the host is reconciled", func() bool { return h.called("list") > lists+5 })
	if got := h.storedVolumes(); !slices.Equal(got, stored) {
		t.Errorf("the host has %v, want %v", got, stored)
	}
	r.template(alias("later"), spec(1))
	q := mounting("data")
	q.TemplateID = "later"
	created, err := r.api.CreateSandbox(ctx, q)
	must(t, err)
	must(t, r.api.DeleteSandbox(ctx, created.SandboxID))

	// Missing data is reported, not replaced.
	h.set(func(h *fakeHost) { clear(h.Volumes) })
	refused(t, r.createError(q), fault.VolumeLost)
}

func TestVolumeSurvivesCrashesOfTheMaster(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"master.create.after_host", "master.volume_delete.after_commit", "master.volume_delete.after_host"} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, sqlite(t), patientCreates)
			crash, reached := crashAt(step)
			r.start(crash)
			h := r.volumeHost(0)
			r.template(alias("base"))
			r.addVolume("data")
			rows := 1
			if created, err := r.api.CreateSandbox(t.Context(), mounting("data")); err == nil {
				must(t, r.api.DeleteSandbox(t.Context(), created.SandboxID))
				if rows = 0; r.api.DeleteVolume(t.Context(), "data") == nil {
					t.Fatal("the master did not crash")
				}
			}
			testkit.Receive(t, "the crash", reached)
			r.crash()
			r.ageCreates()
			r.update(func(ctx context.Context, tx *store.Tx) error { // as if the outbox had given up
				_, err := tx.Exec(ctx, `UPDATE outbox SET dead = 1 WHERE topic = 'volume_delete'`)
				return err
			})
			r.start()
			testkit.Eventually(t, "nothing is left", func() bool { return len(h.storedVolumes()) == 0 && r.volumeRows() == rows })
			r.addVolume("data")
			must(t, r.createError(mounting("data")))
		})
	}
}
