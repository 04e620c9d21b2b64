package cubelet_test

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/test/testkit"
)

// usesCores checks how many cores each thread of a sandbox's kernel and of its stubs may use.
func usesCores(kernel, want int) error {
	checked := map[string]bool{} // by process
	for pids := []string{strconv.Itoa(kernel)}; len(pids) > 0; pids = pids[1:] {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%s/task/*", pids[0]))
		for _, thread := range threads {
			children, _ := os.ReadFile(thread + "/children") // the thread may have ended
			pids = append(pids, strings.Fields(string(children))...)
			tid, _ := strconv.Atoi(filepath.Base(thread))
			var cores unix.CPUSet
			if unix.SchedGetaffinity(tid, &cores) != nil {
				continue // it has ended
			}
			checked[pids[0]] = true
			if cores.Count() != want {
				return fmt.Errorf("%s may use %d cores, want %d", thread, cores.Count(), want)
			}
		}
	}
	if len(checked) < 2 {
		return fmt.Errorf("found %d processes, want a kernel and its stubs", len(checked))
	}
	return nil
}

func (f *fixture) mustUseCores(what, id string, want int) {
	f.t.Helper()
	if err := usesCores(f.cube.KernelPID(id), want); err != nil {
		f.t.Errorf("%s sandbox: %v", what, err)
	}
}

// awaitCores keeps some programs busy until the sandbox has that many cores.
func (f *fixture) awaitCores(what, id string, programs, want int) {
	f.t.Helper()
	kernel := f.kernelPID
	if f.cube != nil { // A claimed warm sandbox has its journal under another name.
		kernel = f.cube.KernelPID
	}
	var busy []*process
	for range programs {
		busy = append(busy, f.start(f.t, id, "probe", "busy"))
	}
	testkit.EventuallySucceeds(f.t, "the cores of "+what+" sandbox", func() error { return usesCores(kernel(id), want) })
	for _, p := range busy {
		check(f.t, f.signal(id, p.pid, int32(unix.SIGKILL)))
		p.wait()
	}
}

func TestALargeSandboxIsPinnedOnlyForSerialWork(t *testing.T) {
	t.Parallel()
	f, all := newFixture(t), runtime.NumCPU()
	kill, died := f.openChild("")
	id := f.withImage().create(size{2000, 128, 8}.apply(request())).GetSandboxId()
	f.awaitCores("a serial", id, 1, 1)
	f.awaitCores("a parallel", id, 2, all)
	f.awaitCores("a serial", id, 1, 1)

	kill()
	<-died
	f.cfg.Cubelet.OnStop = "keep"
	f.open()
	f.awaitCores("an adopted parallel", id, 2, all)
	f.awaitCores("an adopted serial", id, 1, 1)

	kernel := f.kernelPID(id)
	f.stop()
	if err := usesCores(kernel, all); err != nil {
		t.Errorf("a cubelet that stops must unpin the sandbox: %v", err)
	}
	f.cfg.Cubelet.OnStop = "kill"
	f.open()
	snapshot := f.snapshot(id, true).GetSnapshotId()
	check(t, f.rollback(id, snapshot, 2))
	f.awaitCores("a restored serial", id, 1, 1)
	f.awaitCores("a restored parallel", id, 2, all)
	f.dropSnapshot(snapshot)

	grown := f.create(size{500, 128, 8}.apply(request())).GetSandboxId()
	_, err := f.grow(grown, size{1500, 128, 8})
	check(t, err)
	f.awaitCores("a resized parallel", grown, 2, all)
	f.awaitCores("a resized serial", grown, 1, 1)
}

func TestPinningCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.PinSmallSandboxes = false
	id := f.open().withImage().create(size{500, 96, 8}.apply(request())).GetSandboxId()
	f.mustUseCores("a small", id, runtime.NumCPU())
}
