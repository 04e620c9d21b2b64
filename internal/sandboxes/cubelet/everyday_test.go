package cubelet_test

import (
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
