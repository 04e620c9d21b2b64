package cubelet_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// stateStore is the master's side of transfers.
type stateStore struct {
	*transfer.Service
	t   *testing.T
	dir string
}

func newStateStore(t *testing.T) stateStore {
	return newStateStoreIn(t, config.ArtifactStore{StateDir: t.TempDir()})
}

func newStateStoreIn(t *testing.T, store config.ArtifactStore) stateStore {
	pool := hostconn.NewPool(nil, "token", nil)
	t.Cleanup(func() { check(t, pool.Close()) })
	keys := func(_ context.Context, purpose, tenant string) ([]config.Secret, error) {
		return []config.Secret{config.Secret(purpose + tenant)}, nil
	}
	c := transfer.Config{Store: store, Hosts: pool, Keys: keys, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	return stateStore{transfer.New(c), t, store.StateDir}
}

// record gives each start of a cubelet its own ID, and so its own connection: it may reuse a port.
func (f *fixture) record() host.Record {
	port := netip.MustParseAddrPort(f.address).Port()
	return host.Record{Registration: host.Registration{ID: host.ID(fmt.Sprintf("%p", f.host)), IP: "127.0.0.1", GRPCPort: int(port), Restore: &host.Restore{Areas: true}}}
}

func (s stateStore) tryUpload(f *fixture, kind transfer.Kind, id string, generation int64) (transfer.Copy, error) {
	return s.Upload(f.ctx(), f.record(), transfer.Upload{Tenant: "one", Name: transfer.NewName(), Kind: kind, ID: id, Family: "all", Generation: generation})
}

func (s stateStore) upload(f *fixture, kind transfer.Kind, id string, generation int64) transfer.Copy {
	s.t.Helper()
	c, err := s.tryUpload(f, kind, id, generation)
	check(s.t, err)
	return c
}

// install gives the sandbox and the volumes the same generation.
func (s stateStore) install(f *fixture, c transfer.Copy, generation int64) error {
	volumes := map[string]int64{c.ID: generation}
	for _, v := range c.Volumes {
		volumes[v.ID] = generation
	}
	_, err := s.Install(f.ctx(), f.record(), transfer.Install{Tenant: "one", Family: "all", Name: c.Name, Generation: generation, VolumeGenerations: volumes, FilesOnly: !c.WithMemory})
	return err
}

func (s stateStore) drop(f *fixture, id string, generation int64) error {
	_, err := s.Drop(f.ctx(), f.record(), id, generation)
	return err
}

func (s stateStore) chunks() []string {
	files, err := filepath.Glob(filepath.Join(s.dir, "chunks", "*", "*"))
	check(s.t, err)
	packs, err := filepath.Glob(filepath.Join(s.dir, "packs", "data", "*", "*.pack"))
	check(s.t, err)
	return append(files, packs...)
}

// link opens a transfer that the test drives itself.
func (f *fixture) link(first *hostpb.StateFrame) *statelink.Link {
	ctx := f.ctx()
	stream, err := f.host.TransferState(ctx)
	check(f.t, err)
	link, _ := statelink.New(ctx, stream)
	link.Send(first)
	return link
}

// stalledUpload returns an upload that has sent its index, and a function that waits for its failure.
func (f *fixture) stalledUpload(kind hostpb.StateKind, id string, generation int64) (statelink.State, func() error) {
	f.t.Helper()
	link := f.link(&hostpb.StateFrame{Message: &hostpb.StateFrame_Export{Export: &hostpb.StateExport{Kind: kind, Id: id, Generation: generation, NamingKey: "key"}}})
	state, err := link.Accept()
	check(f.t, err)
	return state, func() error {
		_, err := link.Next()
		return fromGRPC(err)
	}
}

func TestSandboxMovesWithItsVolumeAndReturns(t *testing.T) {
	t.Parallel()
	a, b, store, volume := newFixture(t).open().withImage(), newFixture(t).open(), newStateStore(t), id.New(sandbox.VolumePrefix)
	r := counterRequest()
	r.Volumes, r.ExposedPorts = volumeRequest("runsc", volume, true).GetVolumes(), []int32{8080}
	box := a.create(r).GetSandboxId()
	check(t, a.write(box, "/work/space/note", []byte("on a")))
	check(t, a.write(box, "/dev/shm/note", []byte("in memory")))
	_, err := store.tryUpload(a, transfer.Sandbox, box, 1)
	wantFault(t, "an upload of a running sandbox", err, fault.StateConflict)
	check(t, a.pause(box, 2, true))
	check(t, os.WriteFile(a.path("sandboxes", box, "log"), []byte("output on a"), 0o600))
	first := store.upload(a, transfer.Sandbox, box, 2)
	if !first.WithMemory || first.Needs.Runtime == "" || len(first.Needs.CPUFeatures) == 0 || len(first.Volumes) != 1 || first.SentBytes >= first.Bytes {
		t.Fatalf("%+v", first)
	}

	wantFault(t, "an install without the template", store.install(b, first, 2), fault.ArtifactNotFound)
	check(t, store.install(b.withImage(), first, 2))
	check(t, store.install(b, first, 2))
	if log, err := os.ReadFile(b.path("sandboxes", box, "log")); string(log) != "output on a" {
		t.Errorf("its log: %q, %v", log, err)
	}
	var image syscall.Stat_t
	if check(t, syscall.Stat(b.path("volumes", volume+".ext4"), &image)); image.Size != volumeBytes || image.Blocks*512 > volumeBytes/2 {
		t.Errorf("the volume has %d bytes in %d blocks", image.Size, image.Blocks)
	}
	check(t, b.resume(box, 3))
	b.mustRead(box, "/work/space/note", "on a")
	b.mustRead(box, "/dev/shm/note", "in memory")
	if got, err := b.cube.Record(box); err != nil || got.GetAccessToken() != r.GetAccessToken() || !slices.Equal(got.GetExposedPorts(), r.GetExposedPorts()) {
		t.Errorf("%v, %v", got, err)
	}
	wantFault(t, "a late install", store.install(b, first, 2), fault.StaleGeneration)
	wantFault(t, "a late drop", store.drop(b, box, 2), fault.StaleGeneration)
	check(t, b.write(box, "/work/space/note", []byte("on b")))
	check(t, b.pause(box, 4, false))
	second := store.upload(b, transfer.Sandbox, box, 4)

	_, failure := a.stalledUpload(hostpb.StateKind_STATE_KIND_SANDBOX, box, 2)
	check(t, a.resume(box, 3))
	wantFault(t, "an upload during a resume", failure(), fault.StaleGeneration)
	check(t, store.install(a, second, 4)) // over the running, older copy
	check(t, a.resume(box, 5))
	a.mustRead(box, "/work/space/note", "on b")

	wantFault(t, "a drop of a held volume", store.drop(b, volume, 2), fault.VolumeInUse)
	check(t, store.drop(b, box, 4))
	wantFault(t, "a late drop of the volume", store.drop(b, volume, 1), fault.StaleGeneration)
	check(t, store.drop(b, volume, 2))
	b.mustHaveNoVolumes()

	// The volume's copy outlives that of its sandbox.
	check(t, store.Delete(t.Context(), first.Name))
	_, err = store.Collect(t.Context())
	check(t, err)
	check(t, store.install(b, first.Volumes[0], 6))
	_, failure = b.stalledUpload(hostpb.StateKind_STATE_KIND_VOLUME, volume, 0)
	other := b.create(volumeRequest("oci", volume, false)).GetSandboxId()
	wantFault(t, "an upload during a mount", failure(), fault.StaleGeneration)
	check(t, store.install(b, second.Volumes[0], 6)) // it has that generation already
	wantFault(t, "an install over a mounted volume", store.install(b, second.Volumes[0], 7), fault.VolumeInUse)
	b.mustRead(other, "/work/space/note", "on a")

	check(t, store.List(t.Context(), func(name string, _ time.Time) error { return store.Delete(t.Context(), name) }))
	if _, err := store.Collect(t.Context()); err != nil || len(store.chunks()) > 0 {
		t.Errorf("%v; left in the store: %v", err, store.chunks())
	}
}

func TestAutosaveIncludesVolumesAndSurvivesFailedInstalls(t *testing.T) {
	t.Parallel()
	a, b, store, volume := newFixture(t), newFixture(t), newStateStore(t), id.New(sandbox.VolumePrefix)
	box := a.open().withImage().create(volumeRequest("runsc", volume, true)).GetSandboxId()
	check(t, a.pause(box, 2, false))
	check(t, a.resume(box, 3))
	check(t, a.write(box, "/root/note", []byte("saved")))
	check(t, a.write(box, "/work/space/note", []byte("saved")))
	saved := store.upload(a, transfer.Autosave, box, 3)
	autosave := savedstate.Autosave(a.path("sandboxes", box))
	check(t, a.write(box, "/work/space/note", []byte("later")))

	chunk := store.chunks()[0]
	intact, err := os.ReadFile(chunk)
	check(t, err)
	check(t, os.WriteFile(chunk, intact[1:], 0o600))
	wantFault(t, "an altered chunk", store.install(a, saved, 3), fault.DurableCopyDamaged)
	_, err = store.Describe(t.Context(), "one", saved.Name)
	wantFault(t, "a truncated pack", err, fault.DurableCopyDamaged)
	check(t, os.WriteFile(chunk, intact, 0o600))
	check(t, os.Rename(store.dir, store.dir+".away"))
	_, err = store.tryUpload(a, transfer.Autosave, box, 3)
	wantFault(t, "an upload without the store", err, fault.StoreUnavailable)
	if now := savedstate.Autosave(a.path("sandboxes", box)); now != autosave {
		t.Errorf("the sandbox was frozen in vain for %s", now)
	}
	check(t, os.Rename(store.dir+".away", store.dir))
	a.mustRead(box, "/work/space/note", "later")

	for _, step := range []string{"received", "volumes"} {
		_, died := b.openChild("cubelet.install." + step + "=crash")
		if err := store.install(b.withImage(), saved, 3); fault.Of(err) != fault.HostUnreachable {
			t.Fatalf("a crash at %s: %v", step, err)
		}
		<-died
	}
	b.open().mustBeEmpty()
	check(t, store.install(b, saved, 3))
	b.stop()
	check(t, b.open().resume(box, 4))
	b.mustRead(box, "/root/note", "saved")
	b.mustRead(box, "/work/space/note", "saved")
	b.delete(box)
	check(t, b.deleteVolume(volume))
	b.mustHaveNoVolumes()
}

// The autosave lacks the latest misses, so the list must not pass for a clean one. For another host, the master notes the loss.
func TestAReturnToAnAutosaveIsAnIncident(t *testing.T) {
	t.Parallel()
	a, store := newFixture(t), newStateStore(t)
	a.cfg.Cubelet.OnStop = "keep"
	r := volumeRequest("runsc", id.New(sandbox.VolumePrefix), true)
	r.Volumes[0].Target, r.Downloads = "", &hostpb.Downloads{Task: "task"}
	box := a.open().withImage().create(r).GetSandboxId()
	incidents := func() []*hostpb.Incident {
		found, err := a.host.GetIncidents(a.ctx(), &hostpb.GetIncidentsRequest{SandboxId: box})
		check(t, err)
		return found.GetIncidents().GetList()
	}
	check(t, a.pause(box, 2, false))
	check(t, a.resume(box, 3))
	if got := incidents(); len(got) > 0 {
		t.Errorf("after a pause, the incidents are %v", got)
	}
	store.upload(a, transfer.Autosave, box, 3)
	a.losePower(box)
	a.open()
	if got := incidents(); len(got) != 1 || got[0].GetKind() != string(sandbox.IncidentCrash) {
		t.Errorf("after a power loss, the incidents are %v", got)
	}
	a.delete(box)
}

func TestSandboxMovesToAHostThatRejectedItsCreate(t *testing.T) {
	t.Parallel()
	a, b, store, r := newFixture(t).open().withImage(), newFixture(t).open().withImage(), newStateStore(t), request()
	box := a.create(r).GetSandboxId()
	remove := func(reason string) {
		_, err := b.host.DeleteSandbox(b.ctx(), &hostpb.DeleteSandboxRequest{SandboxId: box, Reason: reason, Fence: true})
		check(t, err)
	}
	remove(sandbox.ReasonRescheduled)
	_, err := b.host.CreateSandbox(b.ctx(), r)
	wantFault(t, "the late create", fromGRPC(err), fault.SandboxNotReady)

	check(t, a.write(box, "/root/note", []byte("on a")))
	check(t, a.pause(box, 2, false))
	saved := store.upload(a, transfer.Sandbox, box, 2)
	a.delete(box)
	check(t, store.install(b, saved, 2))
	remove(sandbox.ReasonRescheduled) // a delayed repeat
	check(t, b.resume(box, 3))
	if got, err := b.read(box, "/root/note"); string(got) != "on a" {
		t.Errorf("the file has %q: %v", got, err)
	}

	remove(sandbox.ReasonRequest)
	wantFault(t, "an install after the user's delete", store.install(b, saved, 4), fault.StateConflict)
}

func TestSnapshotIsInstalledAndUnsuitableStateIsRefused(t *testing.T) {
	t.Parallel()
	f, store := newFixture(t).open().withImage(), newStateStore(t)
	box := f.create(request()).GetSandboxId()
	check(t, f.write(box, "/dev/shm/note", []byte("in memory")))
	check(t, f.write(box, "/root/note", []byte("on disk")))
	check(t, f.pause(box, 2, true))
	paused, snapshot := store.upload(f, transfer.Sandbox, box, 2), store.upload(f, transfer.Snapshot, f.snapshot(box, true).GetSnapshotId(), 0)
	if snapshot.SentBytes != 0 {
		t.Errorf("%d bytes were sent again", snapshot.SentBytes)
	}
	state, failure := f.stalledUpload(hostpb.StateKind_STATE_KIND_SANDBOX, box, 2)
	f.delete(box)
	wantFault(t, "an upload during a delete", failure(), fault.StaleGeneration)
	f.dropSnapshot(snapshot.ID)

	inRecord := func(old, replacement string) func(*hostpb.SavedState) {
		return func(s *hostpb.SavedState) {
			s.Record = bytes.Replace(s.GetRecord(), []byte(old), []byte(replacement), 1)
		}
	}
	for what, c := range map[string]struct {
		change func(*hostpb.SavedState)
		want   *fault.Code
	}{
		"another CPU":          {func(s *hostpb.SavedState) { s.CpuFeatures = []string{"future"} }, fault.MemoryIncompatible},
		"another runtime":      {func(s *hostpb.SavedState) { s.Runtime = "future" }, fault.MemoryIncompatible},
		"another artifact":     {func(s *hostpb.SavedState) { s.ArtifactSha256 = "other" }, fault.MemoryIncompatible},
		"another architecture": {func(s *hostpb.SavedState) { s.Arch = "other" }, fault.Unsupported},
		"a foreign path":       {func(s *hostpb.SavedState) { s.Files[0].Path = "memory/../../file" }, fault.InvalidInput},
		"a wrong index":        {func(s *hostpb.SavedState) { s.Files[0].Chunks++ }, fault.InvalidInput},
		"an unknown field":     {inRecord(`{`, `{"future":1,`), fault.Unsupported},
		"a host mount":         {inRecord(`{`, `{"host_mounts":[{"source":"/srv/data","target":"/data"}],`), fault.MountDenied},
		"too little disk":      {inRecord(`"disk_bytes":`, `"disk_bytes":1000000000`), fault.InsufficientCapacity},
		"a delete meanwhile":   {func(*hostpb.SavedState) {}, fault.StateConflict},
	} {
		changed := statelink.State{SavedState: proto.CloneOf(state.SavedState), Index: state.Index}
		c.change(changed.SavedState)
		link := f.link(&hostpb.StateFrame{Message: &hostpb.StateFrame_Install{Install: &hostpb.StateInstall{Name: "copy", Generation: 2}}})
		remove := sync.OnceFunc(func() { _, _ = f.cube.Delete(t.Context(), box, "request") })
		_, err := link.Offer(changed, statelink.Sender{Readers: 1, Read: func(int, func([]byte) error) error { remove(); return nil }})
		remove() // waits for the first call
		wantFault(t, what, fromGRPC(err), c.want)
	}
	f.mustBeEmpty()
	f.mustHaveNoVolumes()

	var installs errgroup.Group
	for range 3 {
		installs.Go(func() error { return store.install(f, snapshot, 0) })
	}
	check(t, installs.Wait())
	fork := request()
	fork.SnapshotId = snapshot.ID
	f.mustRead(f.create(fork).GetSandboxId(), "/dev/shm/note", "in memory")
	f.dropSnapshot(snapshot.ID)

	paused.WithMemory = false
	check(t, store.install(f, paused, 2))
	check(t, f.resume(box, 3))
	f.mustRead(box, "/root/note", "on disk")
	if _, err := f.read(box, "/dev/shm/note"); err == nil {
		t.Error("an install of only the files restored the memory")
	}
}
