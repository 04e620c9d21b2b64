package cubelet_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/internal/fault"
)

// gVisor holds whole files in memory when it writes a layer, and when it reads one.
func TestAFileLargerThanMemorySurvivesAPause(t *testing.T) {
	w := newWorld(t).open().hold()
	r := request()
	r.Resources.MemBytes, r.Resources.DiskBytes, r.WritableBytes = 96<<20, 128<<20, 128<<20
	id := w.create(r).GetSandboxId()
	if got := w.exec(id, "probe", "fill", "/root/large", "100"); got.code != 0 {
		t.Fatalf("%+v", got)
	}
	release := w.cube.TakeHeadroom()
	if err := w.pause(id, 2, false); !errors.Is(err, fault.HostFull) {
		t.Fatalf("pause on a host without spare memory: %v, want %v", err, fault.HostFull)
	}
	release()
	w.dropSnapshot(w.snapshot(id, false).GetSnapshotId())
	if got := w.cube.Group(id).MemoryLimit(); got > (96+128)<<20 {
		t.Errorf("after a snapshot its limit is %d MiB, more than the runtime's buffer explains", got>>20)
	}
	check(t, w.pause(id, 3, false))
	check(t, w.resume(id, 4))
	if got := w.exec(id, "probe", "list", "/root"); !strings.Contains(got.out, "large") {
		t.Errorf("after the resume: %+v", got)
	}
	w.delete(id)
	w.mustBeEmpty()
}

func TestHeadroomIsTakenBackAfterARestart(t *testing.T) {
	w := newWorld(t)
	w.cfg.Cubelet.OnStop = "keep"
	id := w.open().hold().create(request()).GetSandboxId()
	group := w.cube.Group(id)
	check(t, group.LimitMemory(1<<30))
	w.stop()
	w.open()
	runtimetest.Eventually(t, "the limit is lowered", func() bool { return group.MemoryLimit() < 320<<20 })
	w.delete(id)
}
