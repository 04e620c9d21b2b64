// Package linux_test runs the same programs under gVisor and under the oci driver, which has the host's Linux kernel,
// and fails on each difference that docs/reference/gvisor-tools.md does not list.
package linux_test

import (
	"compress/gzip"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
)

// modules are CPython's tests of the operating system. Debian 12's package has none for tty, termios or sqlite3.
var modules = strings.Fields(`os posix shutil tempfile pathlib glob fcntl mmap resource select poll epoll selectors pty ioctl openpty
	signal subprocess threading time fork1 wait3 wait4 socketserver stat tarfile fileio largefile faulthandler socket`)

const (
	// passed is what cpython.py prints for a test that neither failed nor was skipped.
	passed = "passed"
	// reruns is how often a difference must repeat before it counts. Many of CPython's tests have short deadlines,
	// which a busy machine misses.
	reruns = 5
)

func TestProgramsSeeLinux(t *testing.T) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs the image with CPython's tests: run make test-all TESTS=test/linux")
	}
	c := cluster.Start(t, cluster.Options{Driver: "oci"})
	image := c.Registry + "/cpython:latest"
	config := v1.Config{Env: []string{"PATH=/usr/sbin:/usr/bin", "LANG=C.UTF-8"}}
	c.Check(ociimage.Push(t.Context(), image, ociimage.File(service.Downloaded(t, "linux-image.sh")), gzip.NoCompression, config))
	c.MustSlowly(c.Dir, "tpl", "create-from-image", "--image", image, "--alias", "cpython", "--writable-layer-size", "1Gi")
	for _, driver := range []string{"runsc", "oci"} {
		c.Must("volume", "create", driver, "--size", "64Mi")
		c.Must("sandbox", "create", "cpython", "--name", driver, "--driver", driver, "--cpu", "1", "--memory", "1Gi", "--volume", driver+":/volume")
		for _, script := range []string{"cpython.py", "files.py"} {
			path, err := filepath.Abs(filepath.Join("testdata", script))
			c.Check(err)
			c.Must("sandbox", "cp", path, driver+":/opt/"+script)
		}
	}
	t.Run("files", func(t *testing.T) { compareFiles(t, c.For(t)) })
	for _, module := range modules {
		t.Run(module, func(t *testing.T) { compareModule(t, c.For(t), "test.test_"+module) })
	}
}

// compareFiles compares permissions and attributes on each kind of file system, and again after each kind of pause.
func compareFiles(t *testing.T, c *cluster.Cluster) {
	compare := func(args ...string) {
		gvisor, linux := runUnderBoth(t, c, "files.py", args...)
		differing := linux.namesWhere(func(name string) bool { return gvisor[name] != linux[name] })
		// Before Linux 6.6, a tmpfs had no user attributes, so such a host has nothing to compare with.
		if linux["/dev/shm/attributes"] == "ENOTSUP" {
			differing = slices.DeleteFunc(differing, func(name string) bool { return name == "/dev/shm/attributes" })
		}
		t.Logf("%s: %d observations, of which %d differ", args[0], len(linux), len(differing))
		reportUnlisted(t, differing, gvisor, linux)
		reportOutdated(t, linux.namesWhere(func(name string) bool { return gvisor[name] == linux[name] }))
	}
	compare("fresh", "/srv", "/tmp", "/volume", "/dev/shm")
	for _, memory := range []string{"--memory=true", "--memory=false"} {
		c.Must("sandbox", "pause", "runsc", memory)
		c.Must("sandbox", "resume", "runsc")
		compare("resumed", "/srv", "/tmp", "/volume")
	}
}

// compareModule looks for the tests of a module that pass on Linux, but fail or are skipped under gVisor.
func compareModule(t *testing.T, c *cluster.Cluster, module string) {
	gvisor, linux := runUnderBoth(t, c, "cpython.py", module)
	differs := func(name string) bool { return linux[name] == passed && gvisor[name] != passed }
	passing := len(linux.namesWhere(func(name string) bool { return linux[name] == passed }))
	if passing == 0 {
		t.Fatalf("no test passed under oci, so nothing was compared: %v", linux)
	}
	differing := linux.namesWhere(differs)
	t.Logf("%d tests, of which %d pass under oci, and %d only there", len(linux), passing, len(differing))
	reportOutdated(t, gvisor.namesWhere(func(name string) bool { return gvisor[name] == passed }))

	suspects := slices.DeleteFunc(differing, isListed)
	for i := 0; i < reruns && len(suspects) > 0; i++ {
		t.Logf("running these again: %v", suspects)
		gvisor, linux = runUnderBoth(t, c, "cpython.py", suspects...)
		suspects = linux.namesWhere(differs)
	}
	reportUnlisted(t, suspects, gvisor, linux)
}

// results has the result of each test or observation by its name.
type results map[string]string

func (r results) namesWhere(keep func(name string) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r)), func(name string) bool { return !keep(name) })
}

// runUnderBoth runs a script of testdata in both sandboxes at the same time. If the script crashes under gVisor, its
// missing results count as differences.
func runUnderBoth(t *testing.T, c *cluster.Cluster, script string, args ...string) (gvisor, linux results) {
	t.Helper()
	run := func(sandbox string) cluster.Result {
		return c.Exec(c.SlowCommand(c.Dir, append([]string{"sandbox", "exec", "--timeout", "15m", sandbox, "--", "python3", "/opt/" + script}, args...)...))
	}
	var underGVisor cluster.Result
	var wg sync.WaitGroup
	wg.Go(func() { underGVisor = run("runsc") })
	underOCI := run("oci")
	wg.Wait()
	if underOCI.Code != 0 {
		t.Fatalf("%s exited with status %d under oci:\n%s", script, underOCI.Code, underOCI.Stderr)
	}
	if underGVisor.Code != 0 {
		t.Logf("%s exited with status %d under gVisor:\n%s", script, underGVisor.Code, underGVisor.Stderr)
	}
	return parse(t, underGVisor.Stdout), parse(t, underOCI.Stdout)
}

func parse(t *testing.T, output string) results {
	t.Helper()
	parsed := results{}
	for line := range strings.Lines(output) {
		var entry struct{ Name, Result string }
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			t.Fatalf("read the result %q: %v", line, err)
		}
		parsed[entry.Name] = entry.Result
	}
	return parsed
}
