package starters_test

import (
	"os/exec"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// Building the starter takes minutes, so this test runs its server on packages that are only
// unpacked. TestStarters makes the same calls against the starter itself.
func TestCodeInterpreterFromPython(t *testing.T) {
	dir := t.TempDir()
	unpack := exec.CommandContext(t.Context(), service.Python(t), "unpack.py", service.Downloaded(t, "debian-mirror.sh"), dir)
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c := cluster.Start(t, cluster.Options{})
	shell(t, c, "paddock tpl build '"+dir+"' --alias code-interpreter-v1 --memory 1Gi")
	checkFromPython(t, c)
}

func checkFromPython(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for _, cmd := range []*exec.Cmd{
		rig.Python(t, rig.Env(t, c), "interpreter_test.py", "--verbose"),
		rig.CubePython(t, rig.Env(t, c, "--cubesandbox"), "cubesandbox_test.py", "--verbose"),
	} {
		cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
		if err := cmd.Run(); err != nil {
			t.Error(err)
		}
	}
}
