package runs

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func servicesLastThroughCheck(t *testing.T, c *cluster.Cluster) {
	r := newSetupRepo(t, c, `echo FROM_SETUP=yes >>"$PADDOCK_ENV"`)
	// Each service answers a file with its user. The last line races with the end of sudo.
	r.commit(".paddock/start.sh", `serve='while sleep .05; do echo log; [ ! -e /tmp/ask$0 ] || id -u >/tmp/answer$0; done'
echo once >>/tmp/starts; echo generated >started.txt
echo "FROM_START=$FROM_SETUP" >>"$PADDOCK_ENV"
`+connectToMirror+` 2>/dev/null && echo online >>/tmp/starts
sh -c "$serve" a & sh -c "$serve" c &
sudo -u '#7' sh -c "$serve" b & sudo -u '#7' sh -c "$serve" d &`)
	ask := func(one, other string) string {
		return "for s in " + one + " " + other + "; do touch /tmp/ask$s; until grep . /tmp/answer$s 2>/dev/null; do sleep .05; done; done"
	}
	for _, status := range []string{"succeeded", "cached"} {
		id := r.want(status, ask("a", "b")+"; cat /tmp/starts; echo $FROM_START; command -v sudo; ls /.paddock/node/sudo; sleep 9876 >/dev/null 2>&1 &", "1000 7 once yes",
			"--setup-allow-out", mirrorAddress, "--deny-out", "203.0.113.99", "--check", ask("c", "d")+"; test $FROM_START = yes; ! grep -qw '987[6]' /proc/*/cmdline")
		run := c.WaitDone(id)
		if !run.CheckPassed() {
			t.Errorf("the check with the setup %s: %+v", status, run.CheckResult)
		}
		wantEqual(t, "the start script's files are delivered", revisionOf(t, run).Bundle != nil, false)
	}
	wantContains(t, c.Output(r.want("", "ls /tmp/starts", "", "--no-setup")), "skips .paddock/start.sh")
	r.want("", "cat /tmp/starts", "0", "--no-setup", "--start", "sudo id -u >/tmp/starts")
}

func startFails(t *testing.T, c *cluster.Cluster) {
	id := c.Detach("say started", "--setup", "true", "--start", "sleep 9876 & echo cause$((6*7)) >&2; (exit 3); true")
	run := wantFailure(t, c, id, "start_failed")
	wantContains(t, run.Error.Message, "status 3", "cause42")
	wantContains(t, c.Must("run", "logs", id), "cause42")
	wantEqual(t, "setup", run.SetupStatus == "failed", false)
	wantEqual(t, "the agent started", strings.Contains(c.Output(id), "started"), false)

	created, err := c.API.CreateRun(t.Context(), workspaces.RunRequest{
		Repository: c.Git.URL(cluster.Repo), Template: run.Template, MemoryBytes: run.MemoryBytes, Agent: run.Agent, Model: run.Model, Prompt: "run echo $(cat /tmp/order)",
		StartOptional: "echo optional >/tmp/order; echo cause$((6*7)); exit 4", Start: "echo required >>/tmp/order",
	})
	c.Check(err)
	wantEqual(t, "status", c.WaitDone(created.ID).Status, "completed")
	wantContains(t, c.Output(created.ID), "although the start command exited with status 4", "cause42", "optional required")
}

func startPrecedesResumedWork(t *testing.T, c *cluster.Cluster) {
	r := newSetupRepo(t, c, connectToMirror+"; cat app.lock >deps")
	r.commit(".paddock/start.sh", "cat code.txt >/tmp/seen; "+connectToMirror+" || echo offline >>/tmp/seen")
	id := r.want("succeeded", "echo edited >code.txt; echo v2 >app.lock; echo false >.paddock/start.sh", "", "--setup-allow-out", mirrorAddress, "--deny-out", "203.0.113.99")
	// Setup has its network before and after the start script.
	r.want("succeeded", "cat /tmp/seen code.txt deps; "+connectToMirror+" || echo offline", "first offline edited v2 offline", "--resume", id, "--no-setup-cache",
		"--setup-allow-out", mirrorAddress)
}

func TestAnOldGuestDoesNotSkipStartSilently(t *testing.T) {
	tier.Long(t)
	c := cluster.New(t, cluster.Options{})
	const release, warning = "released-a708f9d6", "without the repository's start command"
	r := newSetupRepo(t, c, "true")
	c.AddTemplate("old", c.Registry+"/git:latest", "--envd", service.Tool(release, "paddock-guest"))
	wantContains(t, wantFailure(t, c, c.Detach("say hello", "--template", "old", "--start", "true"), "guest_outdated").Error.Message, "start command")
	wantEqual(t, "a warning without a script", strings.Contains(c.Output(r.want("succeeded", "true", "", "--template", "old")), warning), false)
	r.run("succeeded", "true", "--template", "old") // its cache cannot be trusted
	r.commit(".paddock/start.sh", "echo started >/tmp/started")
	wantContains(t, c.Output(r.want("succeeded", "cat /tmp/started", "", "--template", "old")), warning)
	wantContains(t, c.Output(r.want("succeeded", "cat /tmp/started", "", "--template", "old")), warning)
}
