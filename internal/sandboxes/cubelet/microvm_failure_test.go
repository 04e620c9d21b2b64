package cubelet_test

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestMicroVMFailures(t *testing.T) {
	tier.Slice(t)
	t.Parallel()
	f := newVMFixture(t)
	check(t, errors.Join(os.MkdirAll(f.path(), 0o700), unix.Mount("tmpfs", f.path(), "tmpfs", 0, "size=4g")))
	t.Cleanup(func() {
		f.stop()
		check(t, unix.Unmount(f.path(), unix.MNT_DETACH))
	})
	f.open().withImage().sharingBoot(map[string]func(*testing.T, *fixture){"Crash": vmCrash, "DamagedImage": vmDamagedImage, "FullDisk": vmFullDisk})
}

func (f *fixture) createWithNote() string {
	id := f.create(tenantRequest("a", "")).GetSandboxId()
	f.t.Cleanup(func() { _, err := f.cube.Delete(context.Background(), id, "request"); check(f.t, err) })
	check(f.t, f.write(id, "/root/note", []byte("precious")))
	return id
}

func (f *fixture) mustResumeFromFiles(id string, generation int64) {
	f.t.Helper()
	testkit.Eventually(f.t, "it is paused", func() bool { s, _ := f.get(id); return s.GetKeptBytes() > 0 && s.GetIp() == "" })
	check(f.t, f.cube.Resume(f.ctx(), id, generation, true, false))
	f.mustHaveNote(id, "precious")
}

func vmCrash(t *testing.T, f *fixture) {
	id := f.createWithNote()
	pid := f.cube.KernelPID(id)
	f.cube.AfterDiff(id, func() { check(t, unix.Kill(pid, unix.SIGKILL)) })
	wantFault(t, "a crash during a pause", f.pause(id, 2, true), fault.MemoryImageDamaged)
	f.mustResumeFromFiles(id, 3)

	check(t, unix.Kill(f.cube.KernelPID(id), unix.SIGKILL))
	f.mustResumeFromFiles(id, 4)
}

func flipBit(t *testing.T, path string) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	check(t, err)
	size, err := file.Seek(0, io.SeekEnd)
	b := []byte{0}
	_, readErr := file.ReadAt(b, size/2)
	_, writeErr := file.WriteAt([]byte{b[0] ^ 1}, size/2)
	check(t, errors.Join(err, readErr, writeErr, file.Close()))
}

func vmDamagedImage(t *testing.T, f *fixture) {
	id, generation := f.createWithNote(), int64(2)
	check(t, f.pause(id, generation, true))
	snapshot := f.snapshot(id, true).GetSnapshotId() // links the same files
	defer f.dropSnapshot(snapshot)
	for _, name := range []string{"memory.img", "checkpoint.img", "disk.img", "machine.json", "checksums.json"} {
		flipBit(t, f.path("snapshots", snapshot, "memory", name))
		wantFault(t, "a clone with a damaged "+name, f.createError(tenantRequest("a", snapshot)), fault.MemoryImageDamaged)
		generation++
		wantFault(t, "a resume with a damaged "+name, f.resume(id, generation), fault.ResumeFailed)
		flipBit(t, f.path("snapshots", snapshot, "memory", name))
	}
	generation++
	check(t, f.resume(id, generation))
	target := f.snapshot(id, true).GetSnapshotId()
	defer f.dropSnapshot(target)
	for _, name := range []string{"memory/memory.img", "memory/disk.img", "layer.tar"} {
		flipBit(t, f.path("snapshots", target, name))
		generation++
		if err := f.rollback(id, target, generation); !errors.Is(err, fault.MemoryImageDamaged) {
			t.Errorf("a rollback with a damaged %s: %v", name, err)
		}
		flipBit(t, f.path("snapshots", target, name))
	}
	f.mustHaveNote(id, "precious")
}

func vmFullDisk(t *testing.T, f *fixture) {
	defer leaveFree(t, f.path(), 3<<30)
	id := f.createWithNote()
	check(t, errors.Join(f.pause(id, 2, true), f.resume(id, 3))) // on tmpfs, even reading a shared image's holes takes space
	leaveFree(t, f.path(), 100<<20)
	testkit.Eventually(t, "the booted template is evicted", func() bool { return len(f.glob("prepared", "*")) == 0 })
	leaveFree(t, f.path(), 3<<30)
	f.cube.AfterDiff(id, func() { leaveFree(t, f.path(), 8<<20) })
	wantFault(t, "a pause", f.pause(id, 4, true), fault.DiskFull)
	f.mustHaveNote(id, "precious")

	writer := f.start(t, id, "probe", "sync", "/root/large", "16")
	testkit.Eventually(t, "calls report the full disk", func() bool {
		_, err := f.cube.FindRunning(id)
		return fault.Of(err) == fault.DiskFull
	})
	wantFault(t, "a pause of the stopped sandbox", f.pause(id, 5, false), fault.DiskFull)
	leaveFree(t, f.path(), 3<<30)
	if result := writer.output(); !strings.Contains(result, "<nil>") {
		t.Errorf("fsync: %s", result)
	}
	testkit.Eventually(t, "calls work again", func() bool { return f.execError(id) == nil })
}

func TestMicroVMBootsWithoutUsableBootedTemplate(t *testing.T) {
	tier.Long(t)
	f := newVMFixture(t).open().withImage()
	f.delete(f.create(request()).GetSandboxId())
	flipBit(t, f.glob("prepared", "booted-*", "memory.img")[0])
	for _, restores := range []bool{false, true} {
		if id := f.createWithNote(); strings.Contains(f.qemuFile(id, "cmdline"), "-incoming") != restores {
			t.Errorf("restored: want %v", restores)
		}
	}
}
