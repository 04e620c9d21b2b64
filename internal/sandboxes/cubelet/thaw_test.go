package cubelet_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

// afterCapture runs do while save has read the sandbox's state, but has not sealed or synced it.
func (f *fixture) afterCapture(save func() error, do func()) {
	f.t.Helper()
	const captured = "cubelet.save.captured"
	release, done := fail.Arm(captured, "hang"), make(chan error, 1)
	defer release()
	go func() { done <- save() }()
	testkit.Eventually(f.t, "the state has been read", func() bool { return fail.Visits(captured) > 0 || len(done) > 0 })
	if do(); len(done) > 0 {
		f.t.Fatalf("the save returned before its state was safe: %v", <-done)
	}
	release()
	check(f.t, <-done)
}

func runsWhileSaveIsSealed(t *testing.T, f *fixture) {
	box, snapshot := f.open().withImage().createWithNote(), id.New("snap-")
	dir := f.path("sandboxes", box)
	f.afterCapture(func() error { return f.cube.Autosave(f.ctx(), box) }, func() {
		f.mustHaveNote(box, "precious")
		if _, err := os.Stat(savedstate.Autosave(dir)); err == nil {
			t.Error("the autosave is published before it is synced")
		}
	})
	_, err := os.Stat(savedstate.Autosave(dir))
	check(t, err)

	sealed := func() bool {
		found, _ := filepath.Glob(f.path("snapshots", "*", savedstate.MemoryDir, "checksums.json")) // the pattern is valid
		return len(found) > 0
	}
	f.afterCapture(func() error { _, err := f.cube.Snapshot(f.ctx(), snapshot, box, true, 0, nil); return err }, func() {
		if check(t, f.write(box, "/root/note", []byte("later"))); sealed() {
			t.Error("the checksums were computed before the thaw")
		}
	})
	defer f.dropSnapshot(snapshot)
	if !sealed() {
		t.Error("the snapshot has no checksums")
	}
	check(t, f.rollback(box, snapshot, 2))
	f.mustHaveNote(box, "precious")
}

func TestSandboxRunsWhileItsSaveIsSealed(t *testing.T) { runsWhileSaveIsSealed(t, newFixture(t)) }

func TestMicroVMRunsWhileItsSaveIsSealed(t *testing.T) {
	tier.Long(t)
	runsWhileSaveIsSealed(t, newVMFixture(t))
}
