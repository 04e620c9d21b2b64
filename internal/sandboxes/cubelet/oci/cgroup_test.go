package oci_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/oci"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
)

// If runc is killed during startup, it leaves cgroups that no state file lists. A process may still be
// exiting inside.
func TestCgroupsWithoutStateAreRemoved(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var state struct {
		Cgroups map[string]string `json:"cgroup_paths"`
	}
	t.Cleanup(func() { // runs after the harness has deleted the sandbox
		for _, dir := range state.Cgroups {
			if _, err := os.Stat(dir); err == nil {
				t.Errorf("%s is left (removing it: %v)", dir, os.Remove(dir))
			}
		}
	})
	var root string
	w := runtimetest.NewHarness(t, "10.228.0.0/24", func(dir string) (runtime.Driver, error) {
		root = dir
		return oci.Open("runc", dir)
	})
	s := w.New(t, runtimetest.Options{Args: []string{runtimetest.ProbePath, "sleep", "3600"}})
	p, err := w.Driver.Start(t.Context(), s)
	must(err)
	file := filepath.Join(root, "state", s.ID, "state.json")
	b, err := os.ReadFile(file)
	must(err)
	must(json.Unmarshal(b, &state))
	must(p.Kill())
	must(p.Wait(t.Context()))
	must(os.Remove(file))
	left := exec.Command("sh", "-c", "cat; sleep 0.5")
	stdin, err := left.StdinPipe()
	must(err)
	must(left.Start())
	for _, dir := range state.Cgroups {
		must(os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(left.Process.Pid)), 0))
	}
	must(stdin.Close())
	if err := w.Driver.Delete(t.Context(), s.ID); err != nil {
		t.Error(err)
	}
	must(left.Wait())
}
