package runs

import (
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
)

// repairedRunDelivers hides a committed file from git, so that no bundle can be made.
func repairedRunDelivers(t *testing.T, c *cluster.Cluster) {
	const chmod = "find .git/objects -name $(git rev-parse HEAD:work.txt | sed s,..,,) -exec chmod "
	id := c.Detach("write work.txt half done\ncommit Work\nrun " + chmod + "0 {} +")
	c.Eventually("a failed attempt to deliver", func() bool {
		run, err := c.API.GetRun(t.Context(), id)
		if run.Settled() {
			t.Fatalf("the run ended: %+v", run)
		}
		return err == nil && run.Error != nil
	})
	c.Must("run", "shell", id, "--", "sh", "-c", chmod+"444 {} +")
	wantEqual(t, "status", c.WaitDone(id).Status, "completed")
	wantEqual(t, "work.txt", c.Delivered(id, cluster.Repo, "work.txt"), "half done")
}
