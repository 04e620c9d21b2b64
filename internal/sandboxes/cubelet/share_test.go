package cubelet_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

const heapWord = "a word to repeat"

func tenantRequest(tenant, snapshot string) *hostpb.CreateSandboxRequest {
	r := request()
	r.Tenant, r.SnapshotId, r.Generation = tenant, snapshot, 1
	return r
}

// startHeap starts a sandbox that holds memory, and returns it with the memory's checksum.
func (f *fixture) startHeap(r *hostpb.CreateSandboxRequest, mib int) (id, sum string) {
	f.t.Helper()
	r.Command = []string{"/bin/probe", "heap", heapWord, strconv.Itoa(mib)}
	id = f.create(r).GetSandboxId()
	testkit.Eventually(f.t, "the heap is filled", func() bool {
		sum = f.changeHeap(id, 0)
		return sum != ""
	})
	return id, sum
}

// changeHeap returns the new checksum, or "" if the heap's process does not run.
func (f *fixture) changeHeap(id string, mib int) string {
	f.t.Helper()
	return f.exec(id, "probe", "change-heap", strconv.Itoa(mib)).out
}

// openMiB returns what the host has allocated for the files with this name that a sandbox's kernel holds.
func (f *fixture) openMiB(id, name string) (mib int64) {
	f.t.Helper()
	fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", f.cube.KernelPID(id)))
	check(f.t, err)
	for _, fd := range fds {
		var st unix.Stat_t
		if to, _ := os.Readlink(fd); strings.Contains(to, name) && unix.Stat(fd, &st) == nil { // it may have been closed
			mib = max(mib, st.Blocks*512>>20)
		}
	}
	return mib
}

func TestClonesShareMemoryUntilTheyWrite(t *testing.T) {
	t.Parallel()
	const heap, file = 48, 4 // MiB
	f := newFixture(t).open().withImage()
	parent, original := f.startHeap(tenantRequest("a", ""), heap)
	text := strings.Repeat("contents", file<<20/8)
	check(t, f.write(parent, "/root/file", []byte(text)))
	snapshot := f.snapshot(parent, true).GetSnapshotId()
	mustHold := func(what, id, sum string, shared bool) {
		t.Helper()
		if got := f.changeHeap(id, 0); got != sum {
			t.Errorf("%s: checksum %q, want %s", what, got, sum)
		}
		if own := f.openMiB(id, "runsc-memory"); (own < heap) != shared {
			t.Errorf("%s has %d MiB of its own for a heap of %d", what, own, heap)
		}
	}
	clone := func(tenant string) string { return f.create(tenantRequest(tenant, snapshot)).GetSandboxId() }

	reader, writer := clone("a"), clone("a")
	mustHold("a clone", writer, original, true)
	changed := f.changeHeap(parent, heap)
	f.changeHeap(writer, heap)
	mustHold("a clone that wrote", writer, changed, false)
	mustHold("another tenant's clone", clone("b"), original, false)
	check(t, f.rollback(parent, snapshot, 2))
	mustHold("a sandbox after a rollback", parent, original, true)

	f.dropSnapshot(snapshot)
	snapshot = f.snapshot(reader, true).GetSnapshotId()
	mustHold("a clone that was saved", reader, original, true)
	if got, err := f.read(reader, "/root/file"); err != nil || string(got) != text {
		t.Errorf("the file has %d other bytes: %v", len(got), err)
	}
	if own := f.cube.WrittenBytes(reader) >> 20; own >= file {
		t.Errorf("a clone that only read has written %d MiB", own)
	}
	testkit.Eventually(t, "the statistics include what is shared, but not the deleted image", func() bool {
		s := f.stats(reader)
		return s.GetMemBytes()>>20 >= heap && s.GetDiskBytes()>>20 >= file && s.GetDiskBytes()>>20 < 2*file
	})
	mustHold("a clone of a clone", clone("a"), original, true)
	check(t, f.pause(reader, 2, true))
	check(t, f.resume(reader, 3))
	mustHold("a resumed clone", reader, original, true)

	f.stop()
	f.cfg.Cubelet.ShareMemory = false
	f.open()
	parent, _ = f.startHeap(tenantRequest("a", ""), heap)
	f.dropSnapshot(snapshot)
	snapshot = f.snapshot(parent, true).GetSnapshotId()
	mustHold("a clone without share_memory", clone("a"), original, false)
	f.dropSnapshot(snapshot)
}

func TestSharedMemoryCountsAgainstTheLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	parent, _ := f.startHeap(tenantRequest("a", ""), 150)
	r := tenantRequest("a", f.snapshot(parent, true).GetSnapshotId())
	defer f.dropSnapshot(r.GetSnapshotId())
	if got, want := f.usageAfterCreate(r).GetAllocated().GetMemBytes(), 2*r.GetResources().GetMemBytes(); got != want {
		t.Errorf("%d bytes are reserved, want %d", got, want)
	}
	// The largest process is killed, although it has touched none of its pages.
	f.mustRunOutOfMemory(r.GetSandboxId(), "", "allocate", "120")
	if f.changeHeap(r.GetSandboxId(), 0) != "" {
		t.Error("the heap has survived")
	}

	id := f.create(tenantRequest("a", r.GetSnapshotId())).GetSandboxId()
	if f.changeHeap(id, 150) == "" {
		t.Error("pages that were copied count twice")
	}
}

// rot changes a byte in each block of the heap, but not the image's modification time.
func rot(t *testing.T, pages string) {
	t.Helper()
	file, err := os.OpenFile(pages, os.O_RDWR, 0)
	check(t, err)
	defer file.Close()
	info, err := file.Stat()
	check(t, err)
	word := []byte(strings.ToUpper(heapWord))
	for at, got := int64(0), make([]byte, len(word)); at < info.Size(); at += 64 << 10 {
		if _, err := file.ReadAt(got, at); err == nil && bytes.Equal(got, word) {
			_, err = file.WriteAt([]byte("?"), at)
			check(t, err)
		}
	}
	check(t, os.Chtimes(pages, time.Time{}, info.ModTime()))
}

func TestADamagedImageIsNeverUsed(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withFlatImages().open().withImage() // packs_test.go damages packs
	parent, _ := f.startHeap(tenantRequest("a", ""), 32)
	snapshot := f.snapshot(parent, true).GetSnapshotId()
	defer f.dropSnapshot(snapshot)
	reader, saver := f.create(tenantRequest("a", snapshot)).GetSandboxId(), f.create(tenantRequest("a", snapshot)).GetSandboxId()
	f.changeHeap(saver, 0)
	check(t, f.write(saver, "/root/work", []byte("work")))
	rot(t, f.path("snapshots", snapshot, "memory", "pages.img"))

	if got, _ := f.run(&hostpb.ExecStart{SandboxId: reader, Command: []string{"probe", "change-heap", "0"}}, nil); got.out != "" { // it ends with the sandbox
		t.Errorf("the damaged heap was read: %+v", got)
	}
	testkit.Eventually(t, "the reader is paused", func() bool { return f.state(reader) == isPaused })
	if s, err := f.get(reader); err != nil || !strings.HasPrefix(s.GetReason(), "memory_image_damaged: ") {
		t.Errorf("the reader is %v: %v", s, err)
	}
	f.delete(reader)
	wantFault(t, "a later clone", f.createError(tenantRequest("a", snapshot)), fault.MemoryImageDamaged)
	if err := f.pause(saver, 2, true); !errors.Is(err, fault.MemoryImageDamaged) {
		t.Errorf("the pause of a clone returned %v", err)
	}
	check(t, f.resume(saver, 3))
	if got, err := f.read(saver, "/root/work"); string(got) != "work" {
		t.Errorf("the clone's file has %q: %v", got, err)
	}

	check(t, f.pause(parent, 2, true))
	rot(t, f.path("sandboxes", parent, "kept-2", "memory", "pages.img"))
	if err := f.resume(parent, 3); !errors.Is(err, fault.ResumeFailed) || !strings.Contains(err.Error(), "wrong checksum") || f.state(parent) != isPaused {
		t.Errorf("after the resume of a damaged image it is %v: %v", f.state(parent), err)
	}
	f.delete(parent)
}
