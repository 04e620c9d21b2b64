package runs

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// shell runs a script as root in a sandbox, and returns its output.
func shell(t *testing.T, c *cluster.Cluster, sandboxID, script string) string {
	t.Helper()
	var out strings.Builder
	exit, err := c.Master.Exec(t.Context(), client.ExecRequest{SandboxID: sandboxID, Command: []string{"sh", "-c", script}, TimeoutMS: cluster.Patience.Milliseconds()}, &out, &out)
	if err != nil || exit.Code != 0 {
		t.Fatalf("%s: exit %d (%v): %s", script, exit.Code, err, &out)
	}
	return out.String()
}

// awaitController waits until the standalone controller at address reports a state.
func awaitController(c *cluster.Cluster, address, state string) {
	c.Eventually("the controller at "+address+" to be "+state, func() bool {
		resp, err := http.Get("http://" + address + "/healthz")
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		var health struct{ State string }
		return json.NewDecoder(resp.Body).Decode(&health) == nil && health.State == state
	})
}

func deletedSandboxFailsRun(t *testing.T, c *cluster.Cluster) {
	id := c.Detach("say ready\nhang")
	box := c.WaitOutput(id, "ready").SandboxID
	c.Must("sandbox", "delete", box)
	wantContains(t, wantFailure(t, c, id, "sandbox_gone").Error.Message, box)
}

func pausedSandboxContinues(t *testing.T, c *cluster.Cluster) {
	id := c.Detach("say ready\nawait /tmp/go\nmodel hello\nwrite after.txt resumed")
	box := c.WaitOutput(id, "ready").SandboxID
	c.Must("sandbox", "pause", box)
	c.Must("sandbox", "resume", box)
	shell(t, c, box, "touch /tmp/go")
	c.Must("run", "wait", id)
	wantContains(t, c.Delivered(id, cluster.Repo, "after.txt"), "resumed")
}

func killedNodeDelivers(t *testing.T, c *cluster.Cluster) {
	id := c.Detach("write kept.txt before the kill\nsay ready\nhang")
	box := c.WaitOutput(id, "ready").SandboxID
	shell(t, c, box, `for p in /proc/[0-9]*; do case "$(tr '\0' ' ' <$p/cmdline)" in *' node ') kill -9 ${p#/proc/} && exit; esac; done; exit 1`)
	wantEqual(t, "the end reason", wantFailure(t, c, id, "node_restarted").EndReason, "interrupted")
	wantContains(t, c.Delivered(id, cluster.Repo, "kept.txt"), "before the kill")
}

func runSizes(t *testing.T, c *cluster.Cluster) {
	id := c.Detach("say ready\nhang", "--cpu", "1500m", "--memory", "300Mi")
	box, err := c.Master.GetSandboxWithTokens(t.Context(), c.WaitOutput(id, "ready").SandboxID)
	if err != nil {
		t.Fatal(err)
	}
	if box.MilliCPU != 1500 || box.MemBytes != 300<<20 || box.Timeout != -1 || box.AccessToken == "" || box.Labels["paddock.dev/run"] != id {
		t.Errorf("the run's sandbox is %+v", box)
	}
	c.Must("run", "cancel", id)

	wantContains(t, wantFailure(t, c, c.Detach("say hello", "--cpu", "90000"), "invalid_input").Error.Message, "larger than every host")
}

var quotedCommand = regexp.MustCompile("`paddock ([^`]+)`")

func TestStandaloneControllers(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Roles: cluster.SplitRoles, Env: []string{"CLOUD_CONTROL_LEASE_TIME=4s"}})
	t.Run("outdated guest", func(t *testing.T) {
		tier.Long(t) // needs a build of 0.1.0
		outdatedGuestNamesItsFix(t, c.For(t))
	})
	t.Run("standby", func(t *testing.T) { standbyTakesOver(t, c.For(t)) })
	if !t.Failed() {
		c.CheckReleased()
	}
}

func outdatedGuestNamesItsFix(t *testing.T, c *cluster.Cluster) {
	restartCenter := func(env ...string) {
		c.Stop("templatecenter")
		c.Spawn("templatecenter", "templatecenter", env...)
		c.Eventually("the template center", func() bool {
			resp, err := http.Get("http://" + c.Getenv("CUBE_TEMPLATE_CENTER_LISTEN") + "/metrics")
			return err == nil && resp.Body.Close() == nil
		})
	}
	restartCenter("PADDOCK_GUEST_BINARY=" + service.Tool("released", "paddock-guest"))
	c.AddTemplate("old", c.Registry+"/git:latest")
	restartCenter()
	c.Must(c.RunArgs("say hello", "--template", "old")...) // with the host's guest

	c.AddTemplate("own", c.Registry+"/git:latest", "--envd", service.Tool("released", "paddock-guest"))
	message := wantFailure(t, c, c.Detach("say hello", "--template", "own"), "guest_outdated").Error.Message
	fix := quotedCommand.FindStringSubmatch(message)
	if fix == nil {
		t.Fatalf("the error names no command: %s", message)
	}
	c.Must(strings.Fields(fix[1])...)
	c.Must(c.RunArgs("say hello", "--template", "own")...)
}

// The holder freezes in mid-turn, so the standby must wait for the lease to expire and then replace
// links that are still open. The old holder thaws while the turn goes on.
func standbyTakesOver(t *testing.T, c *cluster.Cluster) {
	first, second := c.Getenv("PADDOCK_CONTROLLER_LISTEN"), service.FreeAddr(t)
	id := c.Detach("say ready\nawait /tmp/go\nemit 300\nmodel hello\nsay answered", "--keep-open")
	box := c.WaitOutput(id, "ready").SandboxID

	awaitController(c, first, "active")
	c.Process("controller").Signal(syscall.SIGSTOP)
	c.Spawn("standby", "controller", "PADDOCK_CONTROLLER_LISTEN="+second)
	shell(t, c, box, "touch /tmp/go")
	c.Must("run", "send", id, "write second.txt second turn")
	awaitController(c, second, "active")
	c.Process("controller").Signal(syscall.SIGCONT)
	c.WaitRun(id, "the end of both turns", func(r workspaces.Run) bool { return r.ThreadState == "idle" })

	c.Stop("standby")
	awaitController(c, first, "active")
	c.Must("run", "end", id)
	c.Must("run", "wait", id)
	wantContains(t, c.Delivered(id, cluster.Repo, "second.txt"), "second turn")

	output := c.Output(id)
	records := regexp.MustCompile(`record \d+`).FindAllString(output, -1)
	wantEqual(t, "the number of records", len(records), 300)
	for i, record := range records {
		wantEqual(t, "a record", record, fmt.Sprint("record ", i+1))
	}
	wantEqual(t, "the number of first turns", strings.Count(output, "answered"), 1)
}

func TestUpLeavesTheLeaseUntilAnAgentIsAdded(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Options{})
	c.Eventually("the controller to check for agents twice", func() bool { return metricOf(t, c, `GetDemand`) >= 2 })
	var acquired struct{ Lease struct{ Epoch json.Number } }
	if err := json.Unmarshal([]byte(c.Must("ctl", "acquire", "-o", "json")), &acquired); err != nil || acquired.Lease.Epoch != "1" {
		t.Fatalf("an outside controller got %+v (%v)", acquired, err)
	}
	c.Must("ctl", "release", "--epoch", "1")
	c.Must("agent", "add", "shell", "--dir", t.TempDir(), "--", "/bin/sh")
	c.Eventually("the built-in controller to take the lease", func() bool { return metricOf(t, c, `paddock_controller_lease_held`) == 1 })
}

// metricOf returns the largest value of the series of `paddock up` whose name and labels match a pattern.
func metricOf(t *testing.T, c *cluster.Cluster, pattern string) (largest int) {
	t.Helper()
	resp, err := http.Get(c.CloudURL + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`(?m)^[^#\n]*`+pattern+`\S* (\d+)$`).FindAllSubmatch(text, -1) {
		value, _ := strconv.Atoi(string(match[1]))
		largest = max(largest, value)
	}
	return largest
}
