package smoke

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/scriptagent"
	"github.com/paddock-dev/paddock/test/service"
)

// TestAllLayers builds a template from an image in a real registry. Sandboxes and an agent run then
// start from that template. When the test ends, the cluster checks that the host has left nothing behind.
func TestAllLayers(t *testing.T) {
	c := cluster.Start(t, cluster.Options{})
	image := service.GitImage(t, c.Registry, service.File{Name: "etc/greeting", Body: "from the image\n"})
	c.AddTemplate(cluster.Template, image)

	t.Run("sandbox", func(t *testing.T) { runPauseAndFork(t, c.For(t)) })
	t.Run("agent run", func(t *testing.T) { deliverRevision(t, c.For(t)) })
	if !t.Failed() {
		c.CheckReleased()
	}
}

// startHolder starts a process that outlives its command, and whose only copy of the word "remembered"
// is in its memory. It writes that word to the file /tmp/answer once the file /tmp/ask exists.
const startHolder = `(word=remembered; until [ -e /tmp/ask ]; do sleep 0.05; done; echo $word >/tmp/answer) >/dev/null 2>&1 &`

const askHolder = `touch /tmp/ask; until [ -s /tmp/answer ]; do sleep 0.05; done; cat /tmp/answer`

func runPauseAndFork(t *testing.T, c *cluster.Cluster) {
	wantOutput := func(id, script, want string) {
		t.Helper()
		if got := c.Must("sandbox", "exec", id, "--", "sh", "-c", script); got != want {
			t.Fatalf("%s printed %q, want %q", script, got, want)
		}
	}

	id := strings.TrimSpace(c.Must("sandbox", "create", cluster.Template))
	hosts, err := c.Master.ListHosts(t.Context())
	c.Check(err)
	if decision := c.Must("schedule", "show", id); !strings.Contains(decision, hosts[0].NodeID) {
		t.Errorf("the scheduler's decision does not name the host %s:\n%s", hosts[0].NodeID, decision)
	}
	wantOutput(id, "cat /etc/greeting", "from the image\n")
	if failed := c.Try("sandbox", "exec", id, "--", "sh", "-c", "echo oops >&2; exit 3"); failed.Code != 3 || failed.Stderr != "oops\n" {
		t.Errorf("a failing command gave %+v, want its status 3 and its message", failed)
	}
	wantOutput(id, "echo original >/root/note; "+startHolder, "")

	c.Must("sandbox", "pause", id)
	if paused := c.Must("sandbox", "list", "--state", "PAUSED", "-q"); paused != id+"\n" {
		t.Errorf("the paused sandboxes are %q, want %s", paused, id)
	}
	c.Must("sandbox", "resume", id)

	// The fork has the files and the running process of the original, and its writes stay its own.
	fork := strings.TrimSpace(c.Must("sandbox", "clone", id))
	wantOutput(fork, askHolder+"; cat /root/note; echo fork >/root/note", "remembered\noriginal\n")
	wantOutput(id, "test ! -e /tmp/answer && cat /root/note", "original\n")
	wantOutput(id, askHolder, "remembered\n")

	c.Must("sandbox", "delete", id, fork)
}

func deliverRevision(t *testing.T, c *cluster.Cluster) {
	c.Must("agent", "add", cluster.Agent, "--dir", scriptagent.Build(t), "--", scriptagent.Command)
	c.AddModel(cluster.Model, "openai", c.ModelURL, c.ModelKey)
	c.Git.Create(t, cluster.Repo, map[string]string{"README.md": "# App\n"})

	id := c.Detach("model @@say the model has answered@@\nwrite fix.txt fixed\ncommit Add the fix")
	if run := c.WaitDone(id); run.Status != "completed" {
		t.Fatalf("the run ended as %s: %+v", run.Status, run.Error)
	}
	if held := c.Metric(c.Getenv("CLOUD_CONTROL_HTTP_ADDR"), "paddock_controller_lease_held"); held != 1 {
		t.Errorf("the metric of the controller's lease is %v, want 1", held)
	}
	if thread := c.Output(id); !strings.Contains(thread, "the model has answered") {
		t.Errorf("the thread lacks the model's answer:\n%s", thread)
	}
	if got := c.Delivered(id, cluster.Repo, "fix.txt"); got != "fixed" {
		t.Errorf("fix.txt of the Revision is %q, want the agent's text", got)
	}
}
