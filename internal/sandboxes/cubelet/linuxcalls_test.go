package cubelet_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// unnamedFilesOnLinux is what `probe unnamed DIR` prints on Linux.
const unnamedFilesOnLinux = `opened: mode 644, links 0, "text"
new entries: 0
shown as deleted: true
linked: mode 644, links 1, "text"
second lock: resource temporarily unavailable
changed and linked again: mode 600, links 2, "text and more"
link to a name in use: file exists
linked by descriptor and closed: mode 644, links 1, "other"
link with O_EXCL: no such file or directory
link after its names are removed: no such file or directory
space is freed
without permission: permission denied
in a setgid directory: mode 644, owner 1000:5000
with a default ACL: mode 660, owner 1000:5000
`

// dataLimitOnLinux is what `probe data-limit` prints on Linux.
const dataLimitOnLinux = `private: cannot allocate memory
read-only: <nil>
shared: <nil>
stack: <nil>
brk: cannot allocate memory
mprotect of data: <nil>
mprotect of a page: <nil>
mprotect: cannot allocate memory
mremap: cannot allocate memory
private with a soft limit of 0: <nil>
private after munmap: <nil>
brk after munmap: <nil>
`

// wantProbeOutput runs the probe, which must succeed and print want.
func (f *fixture) wantProbeOutput(id, want string, args ...string) {
	f.t.Helper()
	if got := f.exec(id, append([]string{"probe"}, args...)...); got.code != 0 || got.out != want {
		f.t.Errorf("probe %v: %+v\nwant:\n%s", args, got, want)
	}
}

func TestUnnamedFiles(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	id := f.create(request()).GetSandboxId()
	for _, dir := range []string{"/tmp", "/", "/root/sub/deep", "/dev/shm"} { // /root/sub/deep is only in the image
		f.wantProbeOutput(id, unnamedFilesOnLinux, "unnamed", dir)
	}
	f.wantProbeOutput(id, "open: operation not supported\n", "unnamed", "/proc")
}

func TestUnnamedFilesOutsideTheWritableLayer(t *testing.T) {
	t.Parallel()
	f, dir := newFixture(t), t.TempDir()
	f.cfg.Cubelet.HostMounts = []string{dir + ":rw"}
	f.open().withImage()

	r := request()
	r.Mounts = []*hostpb.HostMount{{Source: dir, Target: "/data"}}
	id := f.create(r).GetSandboxId()
	f.wantProbeOutput(id, "open: operation not supported\n", "unnamed", "/data")

	// A read-only root is no overlay, and the path to its tmpfs leads through a file system that has no unnamed files.
	r = request()
	r.Privileges = &hostpb.Privileges{ReadOnlyRoot: true}
	id = f.create(r).GetSandboxId()
	f.wantProbeOutput(id, unnamedFilesOnLinux, "unnamed", "/tmp")
	f.wantProbeOutput(id, "open: read-only file system\n", "unnamed", "/root")
}

func TestUnnamedFilesSurviveAPause(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	id := f.create(request()).GetSandboxId()
	hold := func(args ...string) (link string) {
		t.Helper()
		got := f.exec(id, append([]string{"probe", "hold-unnamed"}, args...)...)
		if got.code != 0 {
			t.Fatalf("open an unnamed file in %v: %+v", args, got)
		}
		return strings.TrimSpace(got.out)
	}
	linkable, exclusive := map[string]string{}, map[string]string{}
	for _, dir := range []string{"/tmp", "/dev/shm"} {
		linkable[dir], exclusive[dir] = hold(dir), hold(dir, "exclusive")
	}
	f.mustSucceed(id, "link-through-proc", hold("/tmp"), "/root/early")

	check(t, f.pause(id, 2, true))
	check(t, f.resume(id, 3))
	for dir := range linkable {
		f.mustSucceed(id, "link-through-proc", linkable[dir], dir+"/late")
		f.wantProbeOutput(id, "held", "cat", dir+"/late")
		f.wantProbeOutput(id, "held", "cat", exclusive[dir])
		if got := f.exec(id, "probe", "link-through-proc", exclusive[dir], dir+"/exclusive"); got.code == 0 {
			t.Errorf("a file that was opened in %s with O_EXCL can be linked after a resume", dir)
		}
	}

	check(t, f.pause(id, 4, false))
	check(t, f.resume(id, 5))
	f.wantProbeOutput(id, "late\n", "list", "/tmp")
	f.wantProbeOutput(id, "held", "cat", "/tmp/late")
	f.wantProbeOutput(id, "held", "cat", "/root/early")
}

func TestDataLimitIsEnforced(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	f.wantProbeOutput(f.create(request()).GetSandboxId(), dataLimitOnLinux, "data-limit")
}
