package cubelet_test

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

const vmVolume = "vol-0123456789abcdef01234567"

func TestMicroVMState(t *testing.T) {
	tier.Slice(t)
	t.Parallel()
	newVMFixture(t).open().withImage().sharingBoot(map[string]func(*testing.T, *fixture){
		"CreatesRestore": vmCreatesRestore, "Identity": vmIdentity, "ClonesCannotAlterTheirImage": vmClonesAreIsolated, "Transitions": vmTransitions,
	})
}

func vmCreatesRestore(t *testing.T, f *fixture) {
	seen := map[string]bool{}
	for range 2 {
		s := f.create(request())
		id := s.GetSandboxId()
		if maps := f.qemuFile(id, "maps"); !regexp.MustCompile(`rw-p .*/booted-\w+/memory.img`).MatchString(maps) {
			t.Error("the sandbox does not map a booted template")
		}
		for _, path := range []string{"/proc/sys/kernel/random/uuid", "/proc/sys/kernel/random/boot_id", "/proc/sys/kernel/hostname", "/etc/hosts"} {
			if got := f.exec(id, "probe", "cat", path).out; got == "" || seen[got] {
				t.Errorf("%s has %q again", path, got)
			} else {
				seen[got] = true
			}
		}
		if held := f.cube.Usage().GetAllocated().GetMemBytes(); held <= s.GetResources().GetMemBytes() {
			t.Errorf("the host counts %d bytes, and so nothing for the kernel", held)
		}
		f.delete(id)
	}
}

func (f *fixture) qemuFile(id, name string) string {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", f.cube.KernelPID(id), name))
	check(f.t, err)
	return string(b)
}

// A program that ran in a clone before its identity was complete would count more rounds in some clones, or see
// the parent's values. The guest writes /etc/hostname after it has replaced its token.
func vmIdentity(t *testing.T, f *fixture) {
	r := tenantRequest("a", "")
	r.Command, r.AccessToken = []string{"/bin/probe", "witness", "/root/seen"}, "parent"
	parent := f.create(r).GetSandboxId()
	defer f.delete(parent)
	testkit.Eventually(t, "the witness runs", func() bool { _, err := f.read(parent, "/root/seen"); return err == nil })
	snapshot := f.snapshot(parent, true).GetSnapshotId()
	defer f.dropSnapshot(snapshot)
	var rounds, random [2]string
	for i := range rounds {
		r, began := tenantRequest("a", snapshot), time.Now()
		r.AccessToken, r.Hostname = fmt.Sprint("token", i), fmt.Sprint("clone", i)
		s := f.create(r)
		defer f.delete(s.GetSandboxId())
		var seen []byte
		testkit.Eventually(t, "the witness reports", func() bool { seen, _ = f.read(s.GetSandboxId(), "/root/seen"); return len(seen) > 0 })
		var now int64
		var name, file, mac, addresses string
		_, err := fmt.Sscan(string(seen), &rounds[i], &now, &random[i], &name, &file, &mac, &addresses)
		if err != nil || name != r.GetHostname() || file != name || addresses != "["+s.GetIp()+"/32]" || now < began.UnixNano() || now > time.Now().Add(time.Second).UnixNano() {
			t.Errorf("%s, at %s from %d, saw %s (%v)", r.GetHostname(), s.GetIp(), began.UnixNano(), seen, err)
		}
	}
	if rounds[0] != rounds[1] || random[0] == random[1] {
		t.Errorf("rounds %v, random values %v", rounds, random)
	}
}

func vmClonesAreIsolated(t *testing.T, f *fixture) {
	parent, original := f.startHeap(tenantRequest("a", ""), 8)
	large := strings.Repeat("original", 1<<20)
	check(t, errors.Join(f.write(parent, "/root/note", []byte("original")), f.write(parent, "/root/large", []byte(large))))
	f.mustSucceed(parent, "sync", "/root/synced", "8")
	snapshot := f.snapshot(parent, true).GetSnapshotId()
	f.delete(parent)
	sums := func() (list []uint32) {
		for _, path := range f.glob("snapshots", snapshot, "memory", "*") {
			b, err := os.ReadFile(path)
			check(t, err)
			list = append(list, crc32.ChecksumIEEE(b))
		}
		return list
	}
	before := sums()
	writer, sibling, stranger := f.create(tenantRequest("a", snapshot)).GetSandboxId(), f.create(tenantRequest("a", snapshot)).GetSandboxId(), f.create(tenantRequest("b", snapshot)).GetSandboxId()
	if shared := f.mustOnlyReadSharedFiles(writer); !slices.Contains(shared, "memory.img") || !slices.Contains(shared, writer) {
		t.Errorf("a clone shares only %v", shared)
	}
	if strings.Contains(f.qemuFile(stranger, "maps"), "memory.img") {
		t.Error("another tenant's sandbox shares the memory")
	}
	changed := f.changeHeap(writer, 8)
	check(t, f.write(writer, "/root/note", []byte("changed")))
	f.mustSucceed(writer, "sync", "/root/synced", "4")
	if got := f.exec(writer, "probe", "allocate", "512"); !strings.HasPrefix(got.reason, "oom") { // writes all memory, and evicts the cached files
		t.Errorf("512 MiB of 256: %+v", got)
	}
	if got := f.stats(writer); got.GetOomKills() != 1 || got.GetMemBytes() < 8<<20 || got.GetMemBytes() > 64<<20 || got.GetDiskBytes()>>20 != 12 {
		t.Errorf("the metrics are not those from inside: %v", got)
	}
	if changed == original || !slices.Equal(sums(), before) {
		t.Error("the heap did not change, or the image did")
	}
	larger := tenantRequest("a", snapshot)
	larger.Resources.MemBytes *= 2
	wantFault(t, "a larger clone", f.createError(larger), fault.Unsupported)

	f.dropSnapshot(snapshot) // a clone's own saved state must not depend on it
	check(t, errors.Join(f.pause(writer, 2, true), f.resume(writer, 3)))
	for id, want := range map[string][2]string{writer: {changed, "changed"}, sibling: {original, "original"}, stranger: {original, "original"}} {
		if got, err := f.read(id, "/root/large"); string(got) != large || f.changeHeap(id, 0) != want[0] {
			t.Errorf("%s: its memory or its large file differs (%v)", want[1], err)
		}
		f.mustHaveNote(id, want[1])
		f.delete(id)
	}
}

func (f *fixture) mustSucceed(id string, args ...string) {
	f.t.Helper()
	if got := f.exec(id, append([]string{"probe"}, args...)...); got.code != 0 {
		f.t.Errorf("%v: %+v", args, got)
	}
}

// mustOnlyReadSharedFiles checks that even a compromised QEMU could write none of the files outside its sandbox's
// directory, and returns their names.
func (f *fixture) mustOnlyReadSharedFiles(id string) (names []string) {
	fds, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", f.cube.KernelPID(id)))
	check(f.t, err)
	for _, fd := range fds {
		if to, _ := os.Readlink(fd); strings.HasPrefix(to, f.path()) && !strings.HasPrefix(to, f.path("sandboxes", id)) {
			var link, file unix.Stat_t // a link has its descriptor's access mode
			if check(f.t, errors.Join(unix.Lstat(fd, &link), unix.Stat(fd, &file))); link.Mode&0o200 != 0 || file.Uid != 0 || file.Mode&0o022 != 0 {
				f.t.Errorf("QEMU can write %s", to)
			}
			names = append(names, filepath.Base(to))
		}
	}
	return names
}

func vmTransitions(t *testing.T, f *fixture) {
	id, heap := f.startHeap(tenantRequest("a", ""), 1)
	defer f.delete(id)
	check(t, f.write(id, "/root/note", []byte("first")))
	snapshot := f.snapshot(id, true).GetSnapshotId()
	defer f.dropSnapshot(snapshot)
	f.changeHeap(id, 1)
	check(t, f.write(id, "/root/note", []byte("second")))
	if got := f.exportRoot(&hostpb.ExportRootRequest{SandboxId: id})["root/note"]; got != "second" {
		t.Errorf("the commit has %q", got)
	}
	check(t, f.rollback(id, snapshot, 2))
	if f.mustHaveNote(id, "first"); f.changeHeap(id, 0) != heap {
		t.Error("the rollback did not restore the memory")
	}
}

func TestMicroVMVolume(t *testing.T) {
	tier.Slice(t)
	f := newVMFixture(t)
	f.cfg.Cubelet.Drivers = append(f.cfg.Cubelet.Drivers, host.DriverRunsc)
	id := f.open().withImage().create(volumeRequest(host.DriverMicroVM, vmVolume, true)).GetSandboxId()
	check(t, f.write(id, "/work/space/a", []byte("before")))
	check(t, f.pause(id, 2, true))
	disarm := fail.Arm("cubelet.create.init", "error")
	wantFault(t, "a resume that fails late", f.resume(id, 3), fault.ResumeFailed)
	disarm()
	check(t, f.resume(id, 4))
	check(t, f.write(id, "/work/space/b", []byte("never synced")))
	for _, driver := range []string{host.DriverRunsc, host.DriverMicroVM} {
		f.delete(id)
		id = f.create(volumeRequest(driver, vmVolume, false)).GetSandboxId()
		f.mustRead(id, "/work/space/a", "before")
		f.mustRead(id, "/work/space/b", "never synced")
	}

	// Memory that caches another state of the volume would corrupt it.
	image := f.path("volumes", vmVolume+".ext4")
	older, err := os.ReadFile(image)
	check(t, errors.Join(err, f.pause(id, 2, true), os.WriteFile(image, older, 0o600)))
	if err := f.resume(id, 3); err == nil || !strings.Contains(err.Error(), "has changed since") {
		t.Errorf("a resume with a replaced volume: %v", err)
	}
	f.delete(id)
	check(t, f.deleteVolume(vmVolume))
	f.mustHaveNoVolumes()
	f.mustBeEmpty()
}

// A guest that is saved while it starts a command must still answer after the restore.
func TestMicroVMPausesAmidCommands(t *testing.T) {
	tier.Long(t)
	f := newVMFixture(t).open().withImage()
	id := f.createWithNote()
	for generation := int64(2); generation < 26; generation += 2 {
		var commands sync.WaitGroup
		for range 6 {
			commands.Go(func() {
				for f.execError(id) == nil {
				}
			})
		}
		check(t, errors.Join(f.execError(id), f.pause(id, generation, true)))
		commands.Wait()
		check(t, f.resume(id, generation+1))
	}
	f.mustHaveNote(id, "precious")
}

func TestMicroVMClosesOutsideConnections(t *testing.T) {
	tier.Long(t)
	f := newVMFixture(t).open().withImage()
	r := request()
	r.ExposedPorts, r.Command = []int32{8080}, []string{"/bin/probe", "mirror", ":8080"}
	id := f.create(r).GetSandboxId()
	connected := func() bool {
		return regexp.MustCompile(`:1F90 \S+ 01 `).MatchString(f.exec(id, "probe", "cat", "/proc/net/tcp6").out)
	}
	testkit.Eventually(t, "a connection is open", func() bool { _, err := f.forward(f.ctx(), id, 8080, 0); return err == nil && connected() })
	if check(t, errors.Join(f.pause(id, 2, true), f.resume(id, 3))); connected() {
		t.Error("a connection without a peer is still established")
	}
}
