package cubelet_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// filesWith returns the contents of the files that match a pattern and contain a word.
func (f *fixture) filesWith(word string, pattern ...string) map[string][]byte {
	found := map[string][]byte{}
	paths, err := filepath.Glob(f.path(pattern...))
	check(f.t, err)
	for _, path := range paths {
		if b, _ := os.ReadFile(path); bytes.Contains(b, []byte(word)) { // a directory has nothing
			found[path] = b
		}
	}
	return found
}

// rotPacks changes each page of an area that is full of a word, but no modification time.
func (f *fixture) rotPacks(word string, area ...string) {
	f.t.Helper()
	word = strings.Repeat(word, 4096/len(word))
	found := f.filesWith(word, append(area, "*.pack")...)
	if len(found) == 0 {
		f.t.Fatalf("no pack of %v has the word", area)
	}
	for path, b := range found {
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		check(f.t, err)
		info, err := file.Stat()
		check(f.t, err)
		_, err = file.Write(bytes.ReplaceAll(b, []byte(word), []byte("?"+word[1:])))
		check(f.t, err)
		check(f.t, file.Close())
		check(f.t, os.Chtimes(path, time.Time{}, info.ModTime()))
	}
}

func (f *fixture) mustHaveHeap(id, want string) {
	f.t.Helper()
	if got := f.changeHeap(id, 0); got != want {
		f.t.Errorf("the heap has the checksum %q, want %s", got, want)
	}
}

func TestASaveWritesOnlyWhatChanged(t *testing.T) {
	t.Parallel()
	const heap, file = 64, 8 // MiB
	f := newFixture(t).open().withImage()
	box, _ := f.startHeap(tenantRequest("a", ""), heap)
	text := strings.Repeat("contents", file<<20/8)
	check(t, f.write(box, "/root/file", []byte(text)))
	before := f.cube.Usage().GetAllocated().GetDiskBytes()
	first := f.snapshot(box, true)
	small := func(what string, withMemory bool) *hostpb.Snapshot {
		s, limit := f.snapshot(box, withMemory), int64(file<<20/4)
		if withMemory {
			limit = heap << 20 / 4
		}
		if s.GetSizeBytes() > limit {
			t.Errorf("%s takes %d KiB", what, s.GetSizeBytes()>>10)
		}
		return s
	}
	sum := f.changeHeap(box, 1)
	second := small("a later snapshot", true)
	if got := f.cube.Usage().GetAllocated().GetDiskBytes() - before; got != first.GetSizeBytes()+second.GetSizeBytes() {
		t.Errorf("%d bytes are allocated for snapshots of %d and %d", got, first.GetSizeBytes(), second.GetSizeBytes())
	}
	f.dropSnapshot(first.GetSnapshotId())
	if got := f.cube.Snapshots()[0].GetSizeBytes() >> 20; got < heap+file {
		t.Errorf("the only snapshot counts %d MiB", got)
	}
	check(t, f.pause(box, 2, true))
	check(t, f.resume(box, 3))
	check(t, f.cube.Autosave(f.ctx(), box))
	files, third := small("a snapshot of files after an autosave", false), small("a snapshot after a resume", true)
	f.dropSnapshot(second.GetSnapshotId())
	f.delete(box)

	f.mustRead(f.create(tenantRequest("a", files.GetSnapshotId())).GetSandboxId(), "/root/file", text)
	for tenant, holdsPacks := range map[string]bool{"a": true, "b": false} {
		clone := f.create(tenantRequest(tenant, third.GetSnapshotId())).GetSandboxId()
		f.mustHaveHeap(clone, sum)
		f.mustRead(clone, "/root/file", text)
		if got := f.openMiB(clone, ".pack"); got > 0 != holdsPacks {
			t.Errorf("a clone of tenant %s has a pack of %d MiB open", tenant, got)
		}
	}
}

func TestFlatImagesAndPacksFollowEachOther(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withFlatImages().open().withImage()
	box, sum := f.startHeap(tenantRequest("a", ""), 16)
	check(t, f.write(box, "/root/file", []byte("text")))
	flat := f.snapshot(box, true).GetSnapshotId()
	check(t, f.rollback(box, flat, 2))
	f.flat.Store(false)
	check(t, f.pause(box, 3, true)) // most of its pages are only in the flat image
	if savedstate.IsPacked(f.path("snapshots", flat)) || !savedstate.IsPacked(f.path("sandboxes", box, "kept-3")) {
		t.Error("the formats do not follow the runtime")
	}
	check(t, f.resume(box, 4))
	f.flat.Store(true)
	check(t, f.pause(box, 5, true))
	check(t, f.resume(box, 6))
	f.mustHaveHeap(box, sum)
	f.mustRead(box, "/root/file", "text")

	f.flat.Store(false)
	check(t, f.rollback(box, flat, 7))
	rot(t, f.path("snapshots", flat, "memory", "pages.img"))
	wantFault(t, "a pause with a damaged flat image", f.pause(box, 8, true), fault.MemoryImageDamaged)
	check(t, f.resume(box, 9))
	f.mustRead(box, "/root/file", "text")
}

func TestAnUploadHasOnlyLivePages(t *testing.T) {
	t.Parallel()
	a, b, store := newFixture(t).open().withImage(), newFixture(t).open().withImage(), newStateStore(t)
	box, sum := a.startHeap(tenantRequest("a", ""), 1)
	secret := strings.Repeat("a secret", 1<<20/8) // longer than any buffer of the guest
	check(t, a.write(box, "/root/secret", []byte(secret)))
	check(t, a.write(box, "/root/other", bytes.Repeat([]byte("x"), 4<<20)))
	a.snapshot(box, true)
	check(t, a.write(box, "/root/secret", []byte("gone")))
	snapshot := a.snapshot(box, true).GetSnapshotId()
	check(t, store.install(b, store.upload(a, transfer.Snapshot, snapshot, 0), 1))
	here := len(a.filesWith(secret, "snapshots", snapshot, "*", "*"))
	if there := len(b.filesWith(secret, "snapshots", snapshot, "*", "*")) + len(b.filesWith(secret, "snapshots", snapshot, "*")); here == 0 || there > 0 {
		t.Errorf("%d files have the deleted data, and %d after the transfer", here, there)
	}
	b.mustHaveHeap(b.create(tenantRequest("a", snapshot)).GetSandboxId(), sum)
	if got := b.exportRoot(&hostpb.ExportRootRequest{SnapshotId: snapshot})["root/secret"]; got != "gone" {
		t.Errorf("the layer has %.20q", got)
	}
}

func TestLateDamageLeavesTheSandboxPaused(t *testing.T) {
	t.Parallel()
	f, store := newFixture(t).open().withImage(), newStateStore(t)
	for finder, want := range map[string]string{"verification": "after the resume", "snapshot": "after the resume", "program": "before the pause"} {
		box, _ := f.startHeap(tenantRequest("a", ""), 16)
		check(t, f.write(box, "/root/work", []byte("before the pause")))
		check(t, f.pause(box, 2, true))
		release := f.cube.HoldVerification()
		t.Cleanup(release)
		check(t, f.resume(box, 3))
		check(t, f.write(box, "/root/work", []byte("after the resume")))
		f.rotMiddle(box)
		switch finder {
		case "verification":
			release()
		case "snapshot":
			_, err := f.host.CreateSnapshot(f.ctx(), &hostpb.CreateSnapshotRequest{SnapshotId: id.New("snap-"), SandboxId: box, WithMemory: true})
			wantFault(t, "a snapshot of lost pages", fromGRPC(err), fault.MemoryImageDamaged)
		default:
			if got, _ := f.run(&hostpb.ExecStart{SandboxId: box, Command: []string{"probe", "change-heap", "0"}}, nil); got.out != "" { // it ends with the sandbox
				t.Errorf("the damaged heap was read: %+v", got)
			}
		}
		testkit.Eventually(t, "the sandbox is paused", func() bool {
			s, err := f.get(box)
			return err == nil && s.GetState() == isPaused && s.GetIp() == "" && strings.HasPrefix(s.GetReason(), "memory_image_damaged: ")
		})
		release()
		_, err := store.tryUpload(f, transfer.Sandbox, box, 3)
		wantFault(t, "an upload that would replace the durable copy", err, fault.MemoryImageDamaged)
		if err := f.resume(box, 4); err == nil || !strings.Contains(err.Error(), "wrong checksum") {
			t.Fatalf("the resume returned %v", err)
		}
		check(t, f.resumeWithHostGuest(box, 5, true))
		f.mustRead(box, "/root/work", want)
	}
}

// The cleanup of a pause kills the sandbox's processes and writes its journal entry, so it must not overlap a start.
func TestAStartWaitsForTheCleanupOfAPause(t *testing.T) {
	f := newFixture(t).open().withImage()
	box, _ := f.startHeap(tenantRequest("a", ""), 16)
	check(t, f.write(box, "/root/work", []byte("saved")))
	snapshot := f.snapshot(box, false).GetSnapshotId()
	check(t, f.pause(box, 2, true))
	defer f.cube.HoldVerification()()
	check(t, f.resume(box, 3))
	const failpoint = "cubelet.pause.released"
	disarm := fail.Arm(failpoint, "error")
	defer disarm()
	f.rotMiddle(box)
	_, _ = f.run(&hostpb.ExecStart{SandboxId: box, Command: []string{"probe", "change-heap", "0"}}, nil) // ends with the sandbox
	testkit.Eventually(t, "the cleanup is retried", func() bool { return fail.Visits(failpoint) > 1 })

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	wantFault(t, "a resume that cannot wait", f.cube.Resume(canceled, box, 4, true, true), fault.SandboxNotReady)
	wantFault(t, "a rollback that cannot wait", f.cube.Rollback(canceled, box, snapshot, 4, true), fault.SandboxNotReady)
	disarm()
	check(t, f.resumeWithHostGuest(box, 4, true))
	f.mustRead(box, "/root/work", "saved")
}

func TestAShutdownKeepsAPausedSandboxWhoseCleanupFails(t *testing.T) {
	f := newFixture(t).open().withImage() // on_stop is kill
	box, _ := f.startHeap(tenantRequest("a", ""), 16)
	check(t, f.write(box, "/root/work", []byte("saved")))
	check(t, f.pause(box, 2, true))
	verify := f.cube.HoldVerification()
	defer verify()
	check(t, f.resume(box, 3))
	const failpoint = "cubelet.pause.releasing"
	disarm := fail.Arm(failpoint, "error")
	defer disarm()
	f.rotMiddle(box)
	verify() // finds the damage, and pauses the sandbox
	testkit.Eventually(t, "the cleanup is retried", func() bool { return fail.Visits(failpoint) > 1 })

	f.stopWithError(fault.RuntimeFailed)
	disarm()
	check(t, f.open().resumeWithHostGuest(box, 4, true))
	f.mustRead(box, "/root/work", "saved")
}

// rotMiddle damages one page of the heap in a sandbox's origin, far from those that its process uses when idle.
func (f *fixture) rotMiddle(box string) {
	// The heap may be stored in pieces, so take the longest. A search for a long repetition would take quadratic time.
	word := []byte(strings.ToUpper(heapWord))
	var pack string
	var longest, middle int
	for path, b := range f.filesWith(string(word), "sandboxes", box, "origin", "memory", "*.pack") {
		for end := 0; ; {
			gap := bytes.Index(b[end:], word)
			if gap < 0 {
				break
			}
			start := end + gap
			for end = start; bytes.HasPrefix(b[end:], word); {
				end += len(word)
			}
			if end-start > longest {
				pack, longest, middle = path, end-start, (start+end)/2
			}
		}
	}
	if longest < 1<<20 {
		f.t.Fatal("the origin does not have the heap")
	}
	file, err := os.OpenFile(pack, os.O_WRONLY, 0)
	check(f.t, err)
	_, err = file.WriteAt([]byte("?"), int64(middle))
	check(f.t, err)
	check(f.t, file.Close())
}

func TestRecoveryReturnsTheIntactFiles(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	box, text := f.create(tenantRequest("a", "")).GetSandboxId(), strings.Repeat("contents", 1024)
	check(t, f.write(box, "/root/lost", []byte(text)))
	check(t, f.write(box, "/root/intact", []byte("intact")))
	damaged := f.snapshot(box, true).GetSnapshotId()
	f.rotPacks("contents", "snapshots", damaged, "files")
	wantFault(t, "a full copy", f.createError(tenantRequest("b", damaged)), fault.MemoryImageDamaged)
	check(t, os.RemoveAll(f.path("snapshots", damaged, "memory")))
	const report = "\"/root/lost\"\n"
	root := f.exportRoot(&hostpb.ExportRootRequest{SnapshotId: damaged})
	if _, has := root["root/lost"]; has || root["root/intact"] != "intact" || root["paddock-damaged-files.txt"] != report {
		t.Errorf("the commit has the damaged file: %t, and %q, %q", has, root["root/intact"], root["paddock-damaged-files.txt"])
	}

	check(t, f.pause(box, 2, false))
	check(t, f.resume(box, 3))
	f.mustRead(box, "/root/lost", text) // the damage has not spread

	check(t, f.pause(box, 4, false))
	f.rotPacks("contents", "sandboxes", box, "kept-4", "files")
	if err := f.resume(box, 5); err == nil || !strings.Contains(err.Error(), "/root/lost") {
		t.Fatalf("the resume returned %v", err)
	}
	check(t, f.resumeWithHostGuest(box, 6, true))
	f.mustRead(box, "/root/intact", "intact")
	f.mustRead(box, "/paddock-damaged-files.txt", report)
	if s, err := f.get(box); err != nil || !strings.Contains(s.GetReason(), "/root/lost") {
		t.Errorf("its reason is %q: %v", s.GetReason(), err)
	}
}

func TestARuntimeWithoutPacksRestoresThem(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	box, sum := f.startHeap(tenantRequest("a", ""), 1)
	snapshot := f.snapshot(box, true).GetSnapshotId()
	f.stop()
	wrapper := filepath.Join(t.TempDir(), "runsc")
	script := strings.ReplaceAll("#!/bin/sh\ncase $* in\n--version) RUNSC $1 | grep -v packs ;;\n*-packs=*) exit 1 ;;\n*) exec RUNSC \"$@\" ;;\nesac\n", "RUNSC", f.cfg.Cubelet.Runsc)
	syscall.ForkLock.RLock() // a child would inherit the open file, which could then not be run
	err := os.WriteFile(wrapper, []byte(script), 0o700)
	syscall.ForkLock.RUnlock()
	check(t, err)
	f.cfg.Cubelet.Runsc = wrapper
	f.mustHaveHeap(f.open().create(tenantRequest("a", snapshot)).GetSandboxId(), sum)
}
