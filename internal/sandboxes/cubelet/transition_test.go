package cubelet_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/leftovers"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// counterRequest returns a request for a sandbox that increments a counter in memory and writes it to a
// file.
func counterRequest() *hostpb.CreateSandboxRequest {
	r := request()
	r.Command = []string{"/bin/probe", "count", "/root/count"}
	r.AccessToken, r.Generation = "token of "+r.GetSandboxId(), 1
	return r
}

func (f *fixture) readCounter(id string) int {
	f.t.Helper()
	got := f.exec(id, "probe", "cat", "/root/count")
	n, err := strconv.Atoi(got.out)
	if got.code != 0 || err != nil {
		return 0
	}
	return n
}

func (f *fixture) awaitCounterAbove(id string, n int) {
	f.t.Helper()
	testkit.Eventually(f.t, fmt.Sprintf("%s counts beyond %d", id, n), func() bool { return f.readCounter(id) > n })
}

func (f *fixture) pause(id string, generation int64, withMemory bool) error {
	_, err := f.host.PauseSandbox(f.ctx(), &hostpb.PauseSandboxRequest{SandboxId: id, Generation: generation, WithMemory: withMemory, Reason: "request"})
	return serve.FromGRPC(err)
}

func (f *fixture) resume(id string, generation int64) error {
	_, err := f.host.ResumeSandbox(f.ctx(), &hostpb.ResumeSandboxRequest{SandboxId: id, Generation: generation})
	return serve.FromGRPC(err)
}

func (f *fixture) rollback(id, snapshot string, generation int64) error {
	_, err := f.host.RollbackSandbox(f.ctx(), &hostpb.RollbackSandboxRequest{SandboxId: id, SnapshotId: snapshot, Generation: generation})
	return serve.FromGRPC(err)
}

func (f *fixture) snapshot(sandboxID string, withMemory bool) *hostpb.Snapshot {
	f.t.Helper()
	resp, err := f.host.CreateSnapshot(f.ctx(), &hostpb.CreateSnapshotRequest{SnapshotId: id.New("snap-"), SandboxId: sandboxID, WithMemory: withMemory})
	if err != nil {
		f.t.Fatal(serve.FromGRPC(err))
	}
	return resp.GetSnapshot()
}

func (f *fixture) dropSnapshot(id string) {
	f.t.Helper()
	_, err := f.host.DeleteSnapshot(f.ctx(), &hostpb.DeleteSnapshotRequest{SnapshotId: id})
	check(f.t, err)
}

func (f *fixture) state(id string) hostpb.SandboxState {
	f.t.Helper()
	s, err := f.get(id)
	check(f.t, err)
	return s.GetState()
}

const (
	isRunning = hostpb.SandboxState_SANDBOX_STATE_RUNNING
	isPaused  = hostpb.SandboxState_SANDBOX_STATE_PAUSED
	isExited  = hostpb.SandboxState_SANDBOX_STATE_EXITED
)

// A paused sandbox uses only disk space, and resumes where it stopped.
func TestPauseAndResume(t *testing.T) {
	t.Parallel()
	for _, withMemory := range []bool{true, false} {
		t.Run(fmt.Sprintf("memory=%v", withMemory), func(t *testing.T) {
			t.Parallel()
			f := newFixture(t).open().withImage()
			r := counterRequest()
			f.create(r)
			sandboxID := r.GetSandboxId()
			f.awaitCounterAbove(sandboxID, 10)
			if got := f.exec(sandboxID, "probe", "fill", "/root/mine", "3"); got.code != 0 {
				t.Fatalf("%+v", got)
			}
			generation := int64(1)
			for range 2 {
				generation++
				check(t, f.pause(sandboxID, generation, withMemory))
				check(t, f.pause(sandboxID, generation, withMemory)) // retry, as after a lost response
				s, err := f.get(sandboxID)
				check(t, err)
				if s.GetState() != isPaused || s.GetKeptBytes() == 0 || s.GetWithMemory() != withMemory || s.GetIp() != "" || s.GetGeneration() != generation {
					t.Errorf("paused: %v", s)
				}
				usage := f.cube.Usage()
				if a := usage.GetAllocated(); a.GetMemBytes() != 0 || a.GetMilliCpu() != 0 || a.GetSlots() != 0 || a.GetDiskBytes() < r.GetResources().GetDiskBytes() || usage.GetSandboxes() != 0 {
					t.Errorf("usage while paused: %v", usage)
				}
				f.mustHoldFilesOnly(sandboxID)
				if _, err := f.host.RemoveArtifact(f.ctx(), &hostpb.RemoveArtifactRequest{ArtifactId: artifactID}); !errors.Is(serve.FromGRPC(err), fault.TemplateInUse) {
					t.Errorf("its template could be removed: %v", err)
				}
				if got := f.execError(sandboxID); !errors.Is(got, fault.SandboxNotReady) {
					t.Errorf("exec while paused: %v", got)
				}
				generation++
				check(t, f.resume(sandboxID, generation))
				check(t, f.resume(sandboxID, generation))
				before := f.readCounter(sandboxID)
				if withMemory && before < 10 {
					t.Errorf("the counter resumed at %d: its memory is gone", before)
				}
				f.awaitCounterAbove(sandboxID, before)
				if got := f.exec(sandboxID, "probe", "list", "/root"); !strings.Contains(got.out, "mine") {
					t.Errorf("its files: %+v", got)
				}
				s, err = f.get(sandboxID)
				check(t, err)
				for _, file := range []string{"/etc/hosts", "/etc/hostname"} {
					if got := f.exec(sandboxID, "probe", "cat", file); !strings.Contains(got.out, sandboxID) {
						t.Errorf("%s: %+v", file, got)
					}
				}
				if got := f.exec(sandboxID, "probe", "cat", "/etc/hosts"); !strings.Contains(got.out, s.GetIp()) {
					t.Errorf("its address is %s: %+v", s.GetIp(), got)
				}
				if s.GetKeptBytes() != 0 || s.GetGeneration() != generation {
					t.Errorf("resumed: %v", s)
				}
			}
			for _, old := range []error{f.pause(sandboxID, 2, true), f.resume(sandboxID, 3), f.rollback(sandboxID, "", 1)} {
				if !errors.Is(old, fault.StaleGeneration) {
					t.Errorf("a command for an earlier generation: %v", old)
				}
			}
			check(t, f.pause(sandboxID, 20, withMemory))
			f.delete(sandboxID)
			f.mustBeEmpty()
			if err := f.resume(sandboxID, 21); !errors.Is(err, fault.SandboxNotFound) {
				t.Errorf("a resume after the delete: %v", err)
			}
		})
	}
}

// mustHoldFilesOnly checks that a sandbox holds no host resources other than its files.
func (f *fixture) mustHoldFilesOnly(id string) {
	f.t.Helper()
	testkit.Eventually(f.t, id+" has only files", func() bool {
		list, _, err := leftovers.Find(f.cfg.DataDir)
		check(f.t, err)
		return len(list) == 1 && strings.HasSuffix(list[0], filepath.Join("sandboxes", id))
	})
}

// A sandbox can roll back to its snapshots, and they outlive it. Each clone gets its own hostname, address
// and token.
func TestSnapshotRollbackAndClone(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	r := counterRequest()
	f.create(r)
	sandboxID := r.GetSandboxId()
	f.awaitCounterAbove(sandboxID, 10)
	memory, disk := f.snapshot(sandboxID, true), f.snapshot(sandboxID, false)
	then := f.readCounter(sandboxID)
	f.awaitCounterAbove(sandboxID, then)
	if got := f.exec(sandboxID, "probe", "fill", "/root/later", "1"); got.code != 0 {
		t.Fatalf("%+v", got)
	}
	// Roll back with and without memory.
	for n, snap := range []*hostpb.Snapshot{memory, disk} {
		check(t, f.rollback(sandboxID, snap.GetSnapshotId(), int64(10+n)))
		check(t, f.rollback(sandboxID, snap.GetSnapshotId(), int64(10+n)))
		if got := f.exec(sandboxID, "probe", "list", "/root"); strings.Contains(got.out, "later") {
			t.Errorf("after the rollback: %+v", got)
		}
		f.awaitCounterAbove(sandboxID, f.readCounter(sandboxID))
	}
	// Snapshot and roll back a paused sandbox.
	check(t, f.pause(sandboxID, 20, true))
	third := f.snapshot(sandboxID, true)
	check(t, f.rollback(sandboxID, memory.GetSnapshotId(), 21))
	f.awaitCounterAbove(sandboxID, f.readCounter(sandboxID))
	f.delete(sandboxID)
	if _, err := f.host.RemoveArtifact(f.ctx(), &hostpb.RemoveArtifactRequest{ArtifactId: artifactID}); !errors.Is(serve.FromGRPC(err), fault.TemplateInUse) {
		t.Errorf("the template of snapshots could be removed: %v", err)
	}
	f.stop()
	f.open()
	list, err := f.host.ListSnapshots(f.ctx(), &hostpb.ListSnapshotsRequest{})
	check(t, err)
	if len(list.GetSnapshots()) != 3 {
		t.Errorf("after a restart: %v", list)
	}
	if a := f.cube.Usage().GetAllocated(); a.GetDiskBytes() != memory.GetSizeBytes()+disk.GetSizeBytes()+third.GetSizeBytes() {
		t.Errorf("snapshots of %v are charged as %v", list, a)
	}
	var clones []*hostpb.CreateSandboxRequest
	for n := range 9 {
		c := counterRequest()
		c.SnapshotId = []*hostpb.Snapshot{memory, disk, third}[n%3].GetSnapshotId()
		clones = append(clones, c)
	}
	var group sync.WaitGroup
	for n, c := range clones {
		group.Go(func() {
			if _, err := f.host.CreateSandbox(f.ctx(), c); err != nil {
				t.Error(serve.FromGRPC(err))
				return
			}
			before := f.readCounter(c.GetSandboxId())
			if n%3 != 1 && before < 10 {
				t.Errorf("a clone counts from %d", before)
			}
			f.awaitCounterAbove(c.GetSandboxId(), before)
			for _, file := range []string{"/etc/hosts", "/etc/hostname"} {
				if got := f.exec(c.GetSandboxId(), "probe", "cat", file); !strings.Contains(got.out, c.GetSandboxId()) || strings.Contains(got.out, sandboxID) {
					t.Errorf("%s of a clone: %+v", file, got)
				}
			}
		})
	}
	// The memory snapshot is deleted below, and the others when the test ends.
	for _, snap := range []*hostpb.Snapshot{memory, disk, third} {
		if snap == memory {
			continue
		}
		defer f.dropSnapshot(snap.GetSnapshotId())
	}
	group.Wait()
	f.dropSnapshot(memory.GetSnapshotId())
	again := counterRequest()
	again.SnapshotId = memory.GetSnapshotId()
	if _, err := f.host.CreateSandbox(f.ctx(), again); !errors.Is(serve.FromGRPC(err), fault.SnapshotNotFound) {
		t.Errorf("a create from a deleted snapshot: %v", err)
	}
	for _, c := range clones {
		f.delete(c.GetSandboxId())
	}
	f.mustBeEmpty()
}

// A sandbox is listed as paused before its pause has released its resources.
func TestResumeAsSoonAsListedAsPaused(t *testing.T) {
	f := newFixture(t).open().withImage()
	id := f.create(counterRequest()).GetSandboxId()
	pause := make(chan error, 1)
	go func() { pause <- f.pause(id, 2, true) }()
	for listed := false; !listed && len(pause) == 0; {
		listed = f.state(id) == hostpb.SandboxState_SANDBOX_STATE_PAUSED
	}
	check(t, errors.Join(f.resume(id, 3), <-pause))
	f.delete(id)
}

// A failed transition leaves the sandbox usable, and a retry of the same generation returns the same error.
func TestFailedTransitionPreservesSandbox(t *testing.T) {
	f := newFixture(t).open().withImage()
	r := counterRequest()
	f.create(r)
	sandboxID := r.GetSandboxId()
	f.awaitCounterAbove(sandboxID, 10)
	snap := f.snapshot(sandboxID, true)
	generation := int64(1)
	failAt := func(failpoint string, code *fault.Code, act func(generation int64) error, want hostpb.SandboxState) {
		t.Helper()
		generation++
		disarm := fail.Arm(failpoint, "error")
		err := act(generation)
		disarm()
		if !errors.Is(err, code) {
			t.Fatalf("%s: %v", failpoint, err)
		}
		if again := act(generation); !errors.Is(again, code) {
			t.Errorf("%s: retry: %v", failpoint, again)
		}
		if got := f.state(sandboxID); got != want {
			t.Fatalf("%s: the state is %s", failpoint, got)
		}
		if want == isRunning {
			f.awaitCounterAbove(sandboxID, f.readCounter(sandboxID))
		}
	}
	pause := func(g int64) error { return f.pause(sandboxID, g, true) }
	resume := func(g int64) error { return f.resume(sandboxID, g) }
	rollback := func(g int64) error { return f.rollback(sandboxID, snap.GetSnapshotId(), g) }
	failAt("cubelet.pause.journal", fault.PauseFailed, pause, isRunning)
	failAt("cubelet.pause.kept", fault.PauseFailed, pause, isRunning)
	failAt("cubelet.rollback.journal", fault.RollbackFailed, rollback, isRunning)
	failAt("cubelet.rollback.kept", fault.RollbackFailed, rollback, isRunning)
	generation++
	check(t, f.pause(sandboxID, generation, true))
	for _, failpoint := range []string{"cubelet.create.journal", "cubelet.create.parts", "cubelet.create.runtime", "cubelet.create.init", "cubelet.create.confirm"} {
		failAt(failpoint, fault.ResumeFailed, resume, isPaused)
		f.mustHoldFilesOnly(sandboxID)
	}
	failAt("cubelet.rollback.kept", fault.RollbackFailed, rollback, isPaused)
	generation++
	check(t, f.resume(sandboxID, generation))
	f.awaitCounterAbove(sandboxID, 10)
	failAt("cubelet.rollback.given", fault.RollbackFailed, rollback, isPaused)
	f.mustHoldFilesOnly(sandboxID)
	generation++
	check(t, f.resume(sandboxID, generation))
	for _, failpoint := range []string{"cubelet.snapshot.kept", "cubelet.snapshot.confirm"} {
		disarm := fail.Arm(failpoint, "error")
		_, err := f.host.CreateSnapshot(f.ctx(), &hostpb.CreateSnapshotRequest{SnapshotId: id.New("snap-"), SandboxId: sandboxID, WithMemory: true})
		disarm()
		if !errors.Is(serve.FromGRPC(err), fault.SnapshotFailed) {
			t.Errorf("%s: %v", failpoint, err)
		}
		f.awaitCounterAbove(sandboxID, f.readCounter(sandboxID))
	}
	names, err := os.ReadDir(f.path("snapshots"))
	check(t, err)
	if len(names) != 1 {
		t.Errorf("snapshots that failed leave %v", names)
	}
	f.dropSnapshot(snap.GetSnapshotId())
	f.delete(sandboxID)
	f.mustBeEmpty()
}

// The cubelet crashes at each step of a transition. After a restart the sandbox is running or paused, and
// still works.
func TestCrashDuringTransitionConverges(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		step string
		want hostpb.SandboxState
	}{
		{"pause.journal", isRunning},
		{"pause.kept", isRunning},
		{"pause.releasing", isPaused},
		{"pause.released", isPaused},
		{"create.journal@2", isPaused},
		{"create.runtime@2", isPaused},
		{"create.init@2", isPaused},
		{"create.confirm@2", isRunning},
		{"snapshot.kept", isRunning},
		{"snapshot.confirm", isRunning},
		{"rollback.journal", isRunning},
		{"rollback.kept", isRunning},
		{"rollback.given", isPaused},
	} {
		t.Run(c.step, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			step, visit, _ := strings.Cut(c.step, "@")
			arm := "cubelet." + step + "=crash"
			if visit != "" {
				arm += "@" + visit
			}
			_, died := f.openChild(arm)
			f.withImage()
			r := counterRequest()
			f.create(r)
			sandboxID := r.GetSandboxId()
			f.awaitCounterAbove(sandboxID, 10)
			switch {
			case strings.HasPrefix(step, "pause"):
				_ = f.pause(sandboxID, 2, true)
			case strings.HasPrefix(step, "create"):
				check(t, f.pause(sandboxID, 2, true))
				_ = f.resume(sandboxID, 3)
			default:
				snap := id.New("snap-")
				_, err := f.host.CreateSnapshot(f.ctx(), &hostpb.CreateSnapshotRequest{SnapshotId: snap, SandboxId: sandboxID, WithMemory: true})
				if strings.HasPrefix(step, "rollback") {
					check(t, err)
					_ = f.rollback(sandboxID, snap, 2)
				}
			}
			<-died
			f.open()
			if got := f.state(sandboxID); got != c.want {
				t.Fatalf("the state is %s", got)
			}
			if c.want == isPaused {
				f.mustHoldFilesOnly(sandboxID)
				check(t, f.resume(sandboxID, 10))
			}
			before := f.readCounter(sandboxID)
			if before < 10 {
				t.Errorf("the counter resumed at %d", before)
			}
			f.awaitCounterAbove(sandboxID, before)
			check(t, f.pause(sandboxID, 11, true))
			check(t, f.resume(sandboxID, 12))
			f.awaitCounterAbove(sandboxID, before)
			f.delete(sandboxID)
			list, err := f.host.ListSnapshots(f.ctx(), &hostpb.ListSnapshotsRequest{})
			check(t, err)
			for _, snap := range list.GetSnapshots() {
				f.dropSnapshot(snap.GetSnapshotId())
			}
			f.mustBeEmpty()
		})
	}
}

// A delete takes precedence over any transition in progress.
func TestDeleteDuringTransition(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	snap := ""
	for n, act := range []func(sandboxID string){
		func(sandboxID string) { _ = f.pause(sandboxID, 2, true) },
		func(sandboxID string) { check(t, f.pause(sandboxID, 2, true)); _ = f.resume(sandboxID, 3) },
		func(sandboxID string) { _ = f.rollback(sandboxID, snap, 2) },
		func(sandboxID string) {
			_, _ = f.host.CreateSnapshot(f.ctx(), &hostpb.CreateSnapshotRequest{SnapshotId: id.New("snap-"), SandboxId: sandboxID, WithMemory: true})
		},
	} {
		r := counterRequest()
		f.create(r)
		sandboxID := r.GetSandboxId()
		if snap == "" {
			snap = f.snapshot(sandboxID, true).GetSnapshotId()
		}
		var group sync.WaitGroup
		group.Go(func() { act(sandboxID) })
		testkit.Eventually(t, "the transition has started", func() bool {
			s, err := f.get(sandboxID)
			return err != nil || s.GetGeneration() > int64(1+n%2) || n == 3
		})
		for range 3 {
			group.Go(func() { f.delete(sandboxID) })
		}
		group.Wait()
		if _, err := f.get(sandboxID); !errors.Is(err, fault.SandboxNotFound) {
			t.Errorf("act %d: after the delete: %v", n, err)
		}
		f.delete(sandboxID)
	}
	list, err := f.host.ListSnapshots(f.ctx(), &hostpb.ListSnapshotsRequest{})
	check(t, err)
	for _, snap := range list.GetSnapshots() {
		f.dropSnapshot(snap.GetSnapshotId())
	}
	f.mustBeEmpty()
}

// execError runs a trivial command in a sandbox and returns the error.
func (f *fixture) execError(id string) error {
	f.t.Helper()
	_, err := f.run(&hostpb.ExecStart{SandboxId: id, Command: []string{"probe", "env"}}, nil)
	return err
}
