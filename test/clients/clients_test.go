package clients

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// TestClients runs a short program with each client against one `paddock up`. Each program deletes its sandbox.
func TestClients(t *testing.T) {
	c := cluster.Start(t, cluster.Options{})
	rig.AddBase(t, c, "--memory", "128Mi", "--writable-layer-size", "32Mi")
	run := func(t *testing.T, cmd *exec.Cmd) {
		t.Helper()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		if left := c.For(t).Must("sandbox", "list", "-q"); left != "" {
			t.Errorf("sandboxes remain: %s", left)
		}
	}

	t.Run("Python SDK", func(t *testing.T) {
		source, err := filepath.Abs("../../sdk/python/src")
		testkit.Must(t, err)
		cmd := exec.CommandContext(t.Context(), service.Python(t), "-B", "testdata/with_paddock.py")
		cmd.Env = slices.Concat(c.Env, []string{"PYTHONPATH=" + source + ":" + service.Tool("sdk-python")})
		run(t, cmd)
	})
	t.Run("E2B's API", func(t *testing.T) {
		run(t, rig.Python(t, rig.Env(t, c.For(t)), "testdata/with_e2b.py"))
	})
	t.Run("Docker's API", func(t *testing.T) {
		cmd := c.CommandContext(t.Context(), "docker", "--", service.Python(t), "-B", "testdata/with_docker.py")
		cmd.Dir, cmd.Env = ".", append(cmd.Env, "PYTHONPATH="+service.Tool("docker-py"))
		run(t, cmd)
	})
}
