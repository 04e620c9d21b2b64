package runtimetest

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/test/testkit"
)

// counting runs a first program that increments an in-memory counter.
var counting = Options{Args: []string{ProbePath, "count", "/root/count"}}

// readCount returns a sandbox's counter, or 0 if it has not started.
func (h Harness) readCount(t *testing.T, id string) int {
	t.Helper()
	status, out := h.exec(t, id, "cat", "/root/count")
	if status != 0 || out == "" {
		return 0
	}
	n, err := strconv.Atoi(out)
	must(t, err)
	return n
}

func (h Harness) waitCountAbove(t *testing.T, id string, n int) {
	t.Helper()
	testkit.Eventually(t, "the count exceeds "+strconv.Itoa(n), func() bool { return h.readCount(t, id) > n })
}

func freeze(t *testing.T, h Harness, d runtime.Driver) {
	s, p := h.start(t, counting)
	h.waitCountAbove(t, s.ID, 10)
	for range 2 {
		must(t, d.Freeze(testContext(t), s.ID))
	}
	if !p.Alive() {
		t.Error("the frozen sandbox exited")
	}
	for range 2 {
		must(t, d.Thaw(testContext(t), s.ID))
	}
	h.waitCountAbove(t, s.ID, h.readCount(t, s.ID))
	must(t, d.Freeze(testContext(t), s.ID))
	must(t, h.Driver.Delete(testContext(t), s.ID))
	if p.Alive() {
		t.Error("a frozen sandbox cannot be deleted")
	}
	if err := d.Freeze(testContext(t), s.ID); err == nil {
		t.Error("Freeze succeeded for a deleted sandbox")
	}
}

// diff checks the contents of an exported layer and starts new sandboxes from it.
func diff(t *testing.T, h Harness, d runtime.Driver) {
	s, _ := h.start(t, Options{})
	for _, args := range [][]string{{"change"}, {"fill", "/root/mine", "1"}} {
		if status, out := h.exec(t, s.ID, args...); status != 0 {
			t.Fatalf("%v: status %d, %s", args, status, out)
		}
	}
	dir := t.TempDir()
	layer := filepath.Join(dir, "layer.tar")
	must(t, d.Diff(testContext(t), s.ID, layer, 1<<30))
	want := []string{"etc/.wh.group", "root/pipe", "root/mine", "root/sub/", "root/sub/.wh..wh..opq", "root/sub/link", "root/sub/new"}
	has := map[string]*tar.Header{}
	for _, hdr := range headers(t, layer) {
		if has[hdr.Name] != nil {
			t.Errorf("%s appears twice", hdr.Name)
		}
		has[hdr.Name] = hdr
	}
	for _, name := range want {
		if has[name] == nil {
			t.Errorf("%s is not in the layer", name)
		}
	}
	for name := range has {
		if runtime.IsGenerated(filepath.Clean(name)) || name == "root/sub/old" {
			t.Errorf("%s is in the layer", name)
		}
	}
	if hdr := has["etc/passwd"]; hdr == nil || hdr.Mode != 0o600 || hdr.Uid != 1000 || hdr.Gid != 1000 {
		t.Errorf("a changed mode and owner: %+v", hdr)
	}
	left, err := os.ReadDir(dir)
	must(t, err)
	if len(left) != 1 {
		t.Errorf("Diff left %v, want only the layer", left)
	}
	must(t, h.Driver.Delete(testContext(t), s.ID))

	// The second generation's layer includes the changes of the first.
	n, _ := h.start(t, Options{Layer: layer})
	changed := func(id string) {
		t.Helper()
		for dir, want := range map[string]string{"/root": "mine\npipe\nsub", "/root/sub": "hard\nlink\nnew"} {
			if _, out := h.exec(t, id, "list", dir); out != want {
				t.Errorf("%s has %q, want %q", dir, out, want)
			}
		}
		if status, _ := h.exec(t, id, "cat", "/etc/group"); status == 0 {
			t.Error("a removed file is back")
		}
		if _, out := h.exec(t, id, "same", "/root/sub/new", "/root/sub/hard"); out != "true" {
			t.Error("a hard link has become a file of its own")
		}
		if _, out := h.exec(t, id, "cat", "/etc/hostname"); out == s.Hostname {
			t.Error("the sandbox has the previous generation's hostname")
		}
	}
	changed(n.ID)
	again := filepath.Join(dir, "again.tar")
	must(t, d.Diff(testContext(t), n.ID, again, 1<<30))
	third, _ := h.start(t, Options{Layer: again})
	changed(third.ID)

	if err := d.Diff(testContext(t), "i00000000000000000000000f", filepath.Join(dir, "none"), 1<<30); err == nil {
		t.Error("Diff succeeded for an unknown sandbox")
	}
	left, err = os.ReadDir(dir)
	must(t, err)
	if !slices.EqualFunc(left, []string{"again.tar", "layer.tar"}, func(e os.DirEntry, name string) bool { return e.Name() == name }) {
		t.Errorf("a failed Diff left %v", left)
	}
}

func headers(t *testing.T, path string) (list []*tar.Header) {
	t.Helper()
	f, err := os.Open(path)
	must(t, err)
	defer f.Close()
	for r := tar.NewReader(f); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return list
		}
		must(t, err)
		list = append(list, h)
	}
}

// checkpoint saves a sandbox that keeps running, restores it several times concurrently, and then saves one
// that stops.
func checkpoint(t *testing.T, h Harness, d runtime.Driver) {
	s, _ := h.start(t, counting)
	if status, out := h.exec(t, s.ID, "change"); status != 0 {
		t.Fatalf("status %d, %s", status, out)
	}
	h.waitCountAbove(t, s.ID, 20)
	dir := t.TempDir()
	saved := filepath.Join(dir, "saved")
	must(t, os.Mkdir(saved, 0o700))
	must(t, d.Checkpoint(testContext(t), s.ID, saved, true))
	must(t, d.Seal(testContext(t), saved))
	h.waitCountAbove(t, s.ID, h.readCount(t, s.ID))

	// Harness.New is not safe for concurrent use, so prepare the sandboxes first.
	clones := []runtime.Sandbox{h.New(t, counting), h.New(t, counting), h.New(t, counting)}
	var group sync.WaitGroup
	for _, c := range clones {
		group.Go(func() {
			p, err := d.Restore(testContext(t), c, saved)
			if err != nil {
				t.Error(err)
				return
			}
			if n := h.readCount(t, c.ID); n < 20 {
				t.Errorf("the restored count is %d, want at least 20", n)
			}
			h.waitCountAbove(t, c.ID, h.readCount(t, c.ID))
			if _, out := h.exec(t, c.ID, "list", "/root/sub"); out != "hard\nlink\nnew" {
				t.Errorf("the restored sandbox lost files: %q", out)
			}
			st, ok, err := h.Driver.Status(testContext(t), c.ID)
			if err != nil || !ok || !st.Running || st.Process != p {
				t.Errorf("status %+v, %v, %v; want process %+v running", st, ok, err, p)
			}
		})
	}
	group.Wait()
	if h.Processes(t, clones[0].ID) == 0 {
		t.Error("the restored sandbox is outside its cgroup")
	}

	// A restored sandbox can be checkpointed again, this time without leaving it running.
	again := filepath.Join(dir, "again")
	must(t, os.Mkdir(again, 0o700))
	p, _, err := h.Driver.Status(testContext(t), clones[0].ID)
	must(t, err)
	must(t, d.Checkpoint(testContext(t), clones[0].ID, again, false))
	must(t, d.Seal(testContext(t), again))
	if p.Process.Alive() {
		t.Error("the sandbox is still running after the checkpoint")
	}
	must(t, h.Driver.Delete(testContext(t), clones[0].ID))
	last := h.New(t, counting)
	_, err = d.Restore(testContext(t), last, again)
	must(t, err)
	h.waitCountAbove(t, last.ID, 20)

	// A frozen sandbox can be checkpointed and stays frozen.
	must(t, d.Freeze(testContext(t), last.ID))
	must(t, d.Diff(testContext(t), last.ID, filepath.Join(dir, "frozen.tar"), 1<<30))
	frozen := filepath.Join(dir, "frozen")
	must(t, os.Mkdir(frozen, 0o700))
	must(t, d.Checkpoint(testContext(t), last.ID, frozen, true))
	must(t, d.Seal(testContext(t), frozen))
	thawed := h.New(t, counting)
	_, err = d.Restore(testContext(t), thawed, frozen)
	must(t, err)
	h.waitCountAbove(t, thawed.ID, 20)
	if st, _, err := h.Driver.Status(testContext(t), last.ID); err != nil || st.Running {
		t.Errorf("Checkpoint thawed the sandbox: %+v, %v", st, err)
	}
	must(t, d.Thaw(testContext(t), last.ID))
	h.waitCountAbove(t, last.ID, h.readCount(t, last.ID))

	// A failed checkpoint leaves the sandbox running or exited, never suspended.
	must(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
	if err := d.Checkpoint(testContext(t), last.ID, filepath.Join(dir, "file", "deep"), true); err == nil {
		t.Error("Checkpoint succeeded with an invalid directory")
	}
	if st, _, err := h.Driver.Status(testContext(t), last.ID); err == nil && st.Process.Alive() {
		h.waitCountAbove(t, last.ID, h.readCount(t, last.ID))
	}
	broken := h.New(t, counting)
	must(t, os.Truncate(filepath.Join(again, "checkpoint.img"), 1000))
	if _, err := d.Restore(testContext(t), broken, again); err == nil {
		t.Error("a truncated checkpoint was restored")
	}
}
