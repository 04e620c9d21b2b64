package cubelet_test

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// withOneStandby leaves room in the pool for one warm sandbox and one standby.
func (f *fixture) withOneStandby() *fixture {
	f.cfg.Cubelet.Warm.MaxTotal = 2
	return f.withWarmPool(1)
}

func (f *fixture) awaitStandby() {
	f.t.Helper()
	testkit.Eventually(f.t, "a standby is ready", func() bool {
		f.cube.SkipWarmBackoff()
		return f.cube.Standbys() == 1
	})
}

func usedStandby(s *hostpb.Sandbox) bool {
	_, claimed := s.GetStepUs()["claim"]
	_, booted := s.GetStepUs()["rootfs"]
	return claimed && !booted
}

func (f *fixture) snapshotForClones(parent string) (snapshot string) {
	f.t.Helper()
	snapshot = id.New("snap-")
	_, err := f.host.CreateSnapshot(f.ctx(), &hostpb.CreateSnapshotRequest{SnapshotId: snapshot, SandboxId: parent, WithMemory: true, Clones: 1})
	check(f.t, fromGRPC(err))
	return snapshot
}

func cloneRequest(snapshot string) *hostpb.CreateSandboxRequest {
	r := request()
	r.SnapshotId, r.AccessToken, r.Generation = snapshot, "token of "+r.GetSandboxId(), 1
	return r
}

func TestRestoreIntoStandbyMatchesNewRuntime(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withOneStandby().open().withImage()
	parent := f.create(request()).GetSandboxId()
	check(t, f.write(parent, "/root/note", []byte("of the parent")))
	snapshot := f.snapshot(parent, true).GetSnapshotId()
	larger := func() *hostpb.CreateSandboxRequest {
		r := cloneRequest(snapshot)
		r.Resources.MemBytes, r.Resources.MilliCpu, r.ShmBytes = 384<<20, 2000, 16<<20
		r.Egress, r.Resolver = &hostpb.Egress{Internet: true}, &hostpb.Resolver{Servers: []string{"198.51.100.1"}}
		return r
	}
	describe := func(s *hostpb.Sandbox) string {
		box := s.GetSandboxId()
		text := f.exec(box, "probe", "size").out
		for _, file := range []string{"/root/note", "/etc/hosts", "/etc/resolv.conf", "/proc/sys/kernel/hostname", "/proc/mounts"} {
			text += file + ":\n" + f.exec(box, "probe", "cat", file).out
		}
		return strings.NewReplacer(box, "ID", s.GetIp(), "ADDRESS").Replace(text)
	}
	first := f.create(larger())
	f.awaitStandby()
	if got := f.cube.Usage(); got.GetSandboxes() != 2 || f.cube.Warm() != 1 {
		t.Errorf("the standby counts as a sandbox: %v, and %d warm ones", got, f.cube.Warm())
	}
	before := f.egressSet()
	second := f.create(larger())
	if usedStandby(first) || !usedStandby(second) {
		t.Fatalf("steps of the first restore: %v, and of the second: %v", first.GetStepUs(), second.GetStepUs())
	}
	if got, want := describe(second), describe(first); got != want || !strings.Contains(got, "of the parent") {
		t.Errorf("in a standby:\n%s\nin a new runtime:\n%s", got, want)
	}
	subnet := f.cfg.Cubelet.Subnet[:len("10.230.")]
	if after := f.egressSet(); strings.Count(before, subnet) != 1 || strings.Count(after, subnet) != 2 {
		t.Errorf("egress before the claim: %s\nand after it: %s", before, after)
	}
	testkit.Eventually(t, "both cgroups have the same limit", func() bool {
		return f.cube.Group(first.GetSandboxId()).MemoryLimit() == f.cube.Group(second.GetSandboxId()).MemoryLimit()
	})

	f.awaitStandby()
	other := cloneRequest(snapshot)
	other.OpenFiles = 4096
	if usedStandby(f.create(other)) {
		t.Error("a create of another shape got the standby")
	}
	for _, box := range []string{parent, first.GetSandboxId(), second.GetSandboxId(), other.GetSandboxId()} {
		f.delete(box)
	}
	f.dropSnapshot(snapshot)
	f.drainWarmPool()
}

func TestForkSavesFilesOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withOneStandby().open().withImage()
	parent := f.create(cloneRequest("")).GetSandboxId()
	check(t, f.write(parent, "/root/note", []byte("of the parent")))
	snapshot := f.snapshotForClones(parent)
	if _, err := os.Stat(f.path("snapshots", snapshot, savedstate.LayerFile)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the snapshot has a layer: %v", err)
	}
	for what, err := range map[string]error{"rollback": f.rollback(parent, snapshot, 2), "export": f.cube.ExportRoot(f.ctx(), "", snapshot, io.Discard)} {
		if !errors.Is(err, fault.Unsupported) {
			t.Errorf("%s: %v", what, err)
		}
	}
	f.awaitStandby() // before the first restore
	clone := f.create(cloneRequest(snapshot))
	if !usedStandby(clone) {
		t.Errorf("steps: %v", clone.GetStepUs())
	}
	f.dropSnapshot(snapshot)
	check(t, f.pause(clone.GetSandboxId(), 2, true))
	_, err := f.host.ResumeSandbox(f.ctx(), &hostpb.ResumeSandboxRequest{SandboxId: clone.GetSandboxId(), Generation: 3, FilesOnly: true})
	check(t, fromGRPC(err))
	for _, box := range []string{parent, clone.GetSandboxId()} {
		if got, err := f.read(box, "/root/note"); string(got) != "of the parent" {
			t.Errorf("%s has %q: %v", box, got, err)
		}
	}
	f.awaitStandby() // for the shutdown to remove
}

func TestParentSurvivesFailedFork(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	parent := f.create(request()).GetSandboxId()
	f.cube.FailCheckpoints(parent)
	_, err := f.host.CreateSnapshot(f.ctx(), &hostpb.CreateSnapshotRequest{SnapshotId: id.New("snap-"), SandboxId: parent, WithMemory: true, Clones: 1})
	if !errors.Is(fromGRPC(err), fault.SnapshotFailed) {
		t.Fatalf("the snapshot: %v", err)
	}
	check(t, f.write(parent, "/root/note", []byte("alive")))
}

func TestUnusableStandbyIsReplaced(t *testing.T) {
	f := newFixture(t).withOneStandby().open().withImage()
	parent := f.create(request()).GetSandboxId()
	check(t, f.write(parent, "/root/note", []byte("of the parent")))
	snapshot := f.snapshotForClones(parent)
	f.awaitStandby()
	defer fail.Arm("cubelet.claim.parts", "error")()
	clone := f.create(cloneRequest(snapshot))
	if got, err := f.read(clone.GetSandboxId(), "/root/note"); usedStandby(clone) || string(got) != "of the parent" {
		t.Errorf("steps %v, note %q: %v", clone.GetStepUs(), got, err)
	}
	f.dropSnapshot(snapshot)
}

// The cubelet is killed while a standby waits, during its claim, and when its sandbox is complete.
func TestCrashWithStandbyConverges(t *testing.T) {
	t.Parallel()
	for name, failpoint := range map[string]string{"waiting": "", "claimed": "cubelet.claim.parts=crash", "complete": "cubelet.create.confirm=crash@2"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			kill, died := f.openChild(failpoint, childWarmEnv+"=yes")
			parent := f.withImage().create(request()).GetSandboxId()
			r := cloneRequest(f.snapshotForClones(parent))
			testkit.Eventually(t, "a standby is ready", func() bool { _, err := os.Stat(f.path("stands-by")); return err == nil })
			if failpoint == "" {
				kill()
			} else if _, err := f.host.CreateSandbox(f.ctx(), r); err == nil {
				t.Fatal("the create did not crash")
			}
			<-died
			f.open()
			if s, err := f.get(r.GetSandboxId()); name != "complete" && !errors.Is(err, fault.SandboxNotFound) || name == "complete" && !usedStandby(s) {
				t.Fatalf("after the crash: %v, %v", s, err)
			}
			f.create(r) // the master's retry
			if got := f.exec(r.GetSandboxId(), "probe", "cat", "/proc/sys/kernel/hostname"); got.out != r.GetSandboxId()+"\n" {
				t.Errorf("hostname: %+v", got)
			}
			f.delete(r.GetSandboxId())
			f.delete(parent)
			f.dropSnapshot(r.GetSnapshotId())
			f.mustBeEmpty()
		})
	}
}
