package cubelet_test

import (
	"path"
	"runtime"
	"strings"
	"testing"
)

// test/everyday runs the programs that make these calls.
func TestEverydaySystemCalls(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	id := f.create(request()).GetSandboxId()
	cases := map[string]string{
		"file-net-raw": "permitted 0x1", // CAP_CHOWN only
		"file-chroot":  "fork/exec /bin/capable: operation not permitted",
		"terminal":     `read "good\n", foreground true`,
		"scheduling":   "highest 99, set true, interval true; invalid argument; operation not permitted; no such process",
		"cgroup":       "read-only file system",
	}
	if runtime.GOARCH == "amd64" {
		cases["watchpoint"] = "<nil> operation not supported"
	}
	for name, want := range cases {
		if got := f.exec(id, "probe", "everyday", name); got.code != 0 || got.out != want+"\n" {
			t.Errorf("%s: %+v, want %s", name, got, want)
		}
	}
}

// test/linux compares many more permissions and attributes with those of Linux.
func TestDefaultACLReplacesTheUmask(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	id := f.create(request()).GetSandboxId()
	wantModes := func(when, dir, want string) {
		t.Helper()
		if got := f.exec(id, "probe", "new-modes", dir); got.code != 0 || got.out != want+"\n" {
			t.Errorf("new files in %s %s: %+v, want %s", dir, when, got, want)
		}
	}
	for _, dir := range []string{"/team", "/bin", "/dev/shm/team"} { // /bin is in the image
		f.mustSucceed(id, "default-acl", dir)
		wantModes("with a default ACL", dir, "[660 770 660]")
		wantModes("without a default ACL", path.Dir(dir), "[644 755 644]")
	}
	check(t, f.pause(id, 2, true))
	check(t, f.resume(id, 3))
	wantModes("after a resume with memory", "/team", "[660 770 660]")
	check(t, f.pause(id, 4, false))
	check(t, f.resume(id, 5))
	wantModes("after a resume from files", "/team", "[660 770 660]")
}

func TestFilesAreNamedWhenTheyFillTheMemory(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	id := f.create(size{1000, 128, 64}.apply(request())).GetSandboxId()
	if got := f.mustRunOutOfMemory(id, "killed", "hog", "shared", "512"); strings.Contains(got.reason, "files") {
		t.Errorf("without files: %+v", got)
	}
	if got := f.exec(id, "probe", "fill", "/dev/shm/big", "40"); got.code != 0 {
		t.Fatalf("%+v", got)
	}
	check(t, f.pause(id, 2, true))
	check(t, f.resume(id, 3))
	if got := f.mustRunOutOfMemory(id, "killed", "hog", "touch", "512"); !strings.Contains(got.reason, "tmpfs take 40 MiB") {
		t.Errorf("with a file in /dev/shm, after a resume: %+v", got)
	}
}
