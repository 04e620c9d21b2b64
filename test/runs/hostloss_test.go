package runs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/leftovers"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// A run starts on the host "spare", moves to "doomed", is lost with that, and is resumed on "spare".
func TestRunOutlivesItsHosts(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Roles: cluster.SplitRoles, Env: []string{
		"PADDOCK_NODE_ID=doomed", "PADDOCK_HOST_TOKEN=" + strings.Repeat("h", 32), "PADDOCK_CONTROLLER_AUTOSAVE_INTERVAL=1h",
		"PADDOCK_HOST_STALE_AFTER=2m", // a host that is only slow must not fail the drain
	}})
	spareDir := filepath.Join(c.Dir, "b")
	c.Spawn("spare", "cubelet", "PADDOCK_NODE_ID=spare", "PADDOCK_DATA_DIR="+spareDir, "PADDOCK_SANDBOX_SUBNET=10.253.0.0/22",
		"PADDOCK_CUBELET_LISTEN="+service.FreeAddr(t), "PADDOCK_CUBELET_METRICS_LISTEN="+service.FreeAddr(t))
	t.Cleanup(func() {
		c.Stop("spare")
		if ofSandboxes, ofHost, err := leftovers.Find(spareDir); err != nil || len(ofSandboxes)+len(ofHost) > 0 {
			t.Errorf("left behind: %q %q (%v)", ofSandboxes, ofHost, err)
		}
	})
	c.Eventually("the second host", func() bool {
		host, err := c.Master.GetHost(t.Context(), "spare")
		return err == nil && host.Health == "healthy"
	})

	c.Must("host", "cordon", "doomed")
	id := c.Detach("write first.txt one\ncommit First\nsay ready\nawait /tmp/go\nmodel hello", "--keep-open", "--setup", "echo installed >~/tool")
	box := c.WaitOutput(id, "ready").SandboxID
	c.Must("host", "uncordon", "doomed")
	c.Must("host", "drain", "spare", "--move", "--wait", "--timeout", "3m")
	c.Must("host", "uncordon", "spare")

	var savedAt string
	awaitAutosave := func() {
		savedAt = c.WaitRun(id, "an autosave", func(r workspaces.Run) bool { return r.Delivery.AutosavedAt != savedAt }).Delivery.AutosavedAt
	}
	shell(t, c, box, "touch /tmp/go")
	awaitAutosave()
	c.Must("run", "send", id, "write second.txt two")
	awaitAutosave()
	c.Must("run", "send", id, "write third.txt lost\nrun echo unsaved$((1))\nhang")
	c.WaitOutput(id, "unsaved1")

	c.Process("cubelet").Kill()
	c.Spawn("master", "master", "PADDOCK_HOST_STALE_AFTER=10s")
	c.Eventually("the removal of the host", func() bool { return c.Master.RemoveHost(t.Context(), "doomed", true) == nil })
	ended := c.Try("run", "wait", id)
	wantContains(t, ended.Stdout+ended.Stderr, "sandbox_gone", "its work as of "+savedAt+" is saved", "second.txt", "--resume")
	wantEqual(t, "wait succeeds", ended.Code == 0, false)
	stored, err := os.ReadDir(filepath.Join(c.DataDir, "objects", filepath.Dir(revisionOf(t, c.WaitDone(id)).History.Key)))
	c.Check(err)
	wantEqual(t, "the objects of autosaves", len(stored), 2)

	resumed := c.Try("run", "--resume", id, "run echo $(cat ~/tool *.txt) >result\nlog prompt.json")
	wantContains(t, resumed.Stderr, "autosave with the work as of "+savedAt)
	id = followedRun(t, resumed.Stdout)
	wantEqual(t, "the resumed work", c.Delivered(id, cluster.Repo, "result"), "installed one two")
	wantContains(t, c.Delivered(id, cluster.Repo, "prompt.json"), "write first.txt one", "write second.txt two", "the Revision is an autosave")
	wantEqual(t, "its setup", c.WaitDone(id).SetupStatus, "cached")
	c.CheckReleased()
}
