package cubelet_test

import (
	"errors"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/test/testkit"
)

// With on_stop set to kill, a sandbox is deleted only if it runs after its transition has been aborted.
func TestShutdownDuringATransition(t *testing.T) {
	for name, failpoint := range map[string]string{"resume": "cubelet.create.runtime", "rollback": "cubelet.rollback.journal", "pause": "cubelet.pause.kept"} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t).open().withImage()
			box, other := f.create(request()).GetSandboxId(), f.create(request()).GetSandboxId()
			snapshot := f.snapshot(box, false).GetSnapshotId()
			check(t, f.write(box, "/root/work", []byte("saved")))
			want := cubelet.StopReport{Deleted: 2}
			if name != "pause" {
				check(t, f.pause(box, 2, true))
				want = cubelet.StopReport{Deleted: 1, Paused: 1}
			}
			disarm := fail.Arm(failpoint, "hang")
			defer disarm()
			result := make(chan error, 1)
			go func() {
				switch name {
				case "resume":
					result <- f.cube.Resume(t.Context(), box, 3, false, false)
				case "rollback":
					result <- f.cube.Rollback(t.Context(), box, snapshot, 3, false)
				case "pause":
					result <- f.cube.Pause(t.Context(), box, 3, true, "")
				}
			}()
			testkit.Eventually(t, "the transition is in progress", func() bool { return fail.Visits(failpoint) > 0 })
			go f.stop()
			testkit.Eventually(t, "the running sandbox is deleted", func() bool {
				_, err := f.cube.Find(other)
				return errors.Is(err, fault.SandboxNotFound)
			})
			disarm()
			f.stop() // waits for the first call
			if err, got := <-result, f.cube.Stopped(); err == nil || got != want {
				t.Fatalf("the transition returned %v and the shutdown %+v, want an error and %+v", err, got, want)
			}

			f.open()
			if want.Paused > 0 {
				check(t, f.resume(box, 4))
				f.mustRead(box, "/root/work", "saved")
				f.delete(box)
			}
			f.dropSnapshot(snapshot)
			f.mustBeEmpty()
		})
	}
}

// A shutdown that cannot stop the processes of a transition says so, and keeps the saved state.
func TestShutdownCannotStopATransition(t *testing.T) {
	const killing = "cubelet.release.killing"
	for _, name := range []string{"resume", "rollback"} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t).open().withImage()
			box := f.create(request()).GetSandboxId()
			check(t, f.write(box, "/root/work", []byte("saved")))
			snapshot := f.snapshot(box, false).GetSnapshotId()
			transition := func() error { return f.cube.Rollback(t.Context(), box, snapshot, 3, false) }
			if name == "resume" {
				check(t, f.pause(box, 2, true))
				transition = func() error { return f.cube.Resume(t.Context(), box, 3, false, false) }
			}
			allowStart, allowKill := fail.Arm("cubelet.create.confirm", "error"), fail.Arm(killing, "error")
			defer allowStart()
			defer allowKill()
			result := make(chan error, 1)
			go func() { result <- transition() }()
			testkit.Eventually(t, "the cleanup fails", func() bool { return fail.Visits(killing) > 0 })
			f.stopWithError(fault.RuntimeFailed)
			if <-result == nil {
				t.Error("the transition succeeded")
			}
			allowStart()
			allowKill()

			f.open().stop()
			if got := f.cube.Stopped(); got != (cubelet.StopReport{Paused: 1}) {
				t.Fatalf("the next shutdown reported %+v, want one paused sandbox", got)
			}
			check(t, f.open().resume(box, 4))
			f.mustRead(box, "/root/work", "saved")
			f.delete(box)
			f.dropSnapshot(snapshot)
			f.mustBeEmpty()
		})
	}
}

func (f *fixture) stopWithError(want error) {
	f.stopErr = want
	f.stop()
	f.stopErr = nil
}
