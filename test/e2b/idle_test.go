package e2b

import (
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
)

func idlePause(t *testing.T, c *cluster.Cluster, vars map[string]string) {
	cmd := rig.Python(t, vars, "main.py", "idle_pause")
	cmd.Dir, cmd.Env = "python", append(cmd.Env, "E2B_TEST_FLAVOR=sync", "E2B_TEST_MASTER=http://"+c.Getenv("PADDOCK_MASTER_LISTEN"))
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	check(t, err)
}
