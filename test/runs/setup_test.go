package runs

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// connectToMirror is a command that succeeds if the sandbox can reach [listenAsMirror]'s address.
const (
	mirrorAddress   = "203.0.113.34"
	connectToMirror = "bash -c ': </dev/tcp/" + mirrorAddress + "/80'"
)

// listenAsMirror listens in a network namespace of its own, which is linked to the test's.
func listenAsMirror(t *testing.T) {
	t.Helper()
	thread, linked, ready := make(chan int), make(chan error), make(chan error)
	go func() {
		// The thread must survive, because Pdeathsig would kill the servers that it has started.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		home, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		err = errors.Join(err, unix.Unshare(unix.CLONE_NEWNET))
		thread <- unix.Gettid()
		err = errors.Join(err, <-linked, exec.Command("sh", "-ec", "ip addr add "+mirrorAddress+"/30 dev setup1; ip link set setup1 up; ip route add default via 203.0.113.33").Run())
		listener, listenErr := net.Listen("tcp", mirrorAddress+":80")
		if listenErr == nil {
			t.Cleanup(func() { _ = listener.Close() })
		}
		ready <- errors.Join(err, listenErr, unix.Setns(home, unix.CLONE_NEWNET), unix.Close(home))
	}()
	linked <- exec.Command("sh", "-ec", fmt.Sprintf("ip link add setup0 type veth peer name setup1 netns %d; ip addr add 203.0.113.33/30 dev setup0; ip link set setup0 up", <-thread)).Run()
	if err := <-ready; err != nil {
		t.Fatal(err)
	}
}

func TestSetup(t *testing.T) {
	internet := rig.NewInternet(t)
	c := cluster.New(t, cluster.Options{Roles: cluster.SplitRoles, Env: internet.Env})
	listenAsMirror(t)
	setupOutlivesController(t, c)
	scenarios{
		"cache": setupIsCached, "sources": cachedSetupFollowsItsSources, "own commit": cachedSetupKeepsCommit, "resume": resumedSetup, "failure": setupFails,
		"sudo": setupHasSudo, "cancel": setupIsCancelled, "bad input": badSetups, "blocked": blockedSetupRunsAgain,
		"services": servicesLastThroughCheck, "start failure": startFails, "resumed start": startPrecedesResumedWork,
		"denials": resumedRunKeepsDenials, "inject": injectedSecrets(internet), "mcp": agentGetsMCPServers,
		"dev container": devcontainerIsBuiltOnce, "dev container by URL": devcontainerFromURL,
	}.runOn(t, c)
}

// setupRepo is a local repository.
type setupRepo struct {
	t   *testing.T
	c   *cluster.Cluster
	dir string
}

func newSetupRepo(t *testing.T, c *cluster.Cluster, script string) setupRepo {
	r := setupRepo{t, c, t.TempDir()}
	service.Git(t, r.dir, "init", "--quiet", "--initial-branch=main")
	c.Check(os.Mkdir(filepath.Join(r.dir, ".paddock"), 0o755))
	r.commit(".paddock/setup.sh", script, ".gitignore", "deps\n", "app.lock", "v1\n", "code.txt", "first\n")
	return r
}

func (r setupRepo) commit(namesAndTexts ...string) {
	for i := 0; i < len(namesAndTexts); i += 2 {
		r.c.Check(os.MkdirAll(filepath.Dir(filepath.Join(r.dir, namesAndTexts[i])), 0o755))
		r.c.Check(os.WriteFile(filepath.Join(r.dir, namesAndTexts[i]), []byte(namesAndTexts[i+1]), 0o644))
	}
	service.Git(r.t, r.dir, "add", "--all")
	service.Git(r.t, r.dir, "commit", "--quiet", "-m", "Change")
}

// run has the agent run a command, and checks the status of its setup. It returns the run and the
// command's output.
func (r setupRepo) run(status, command string, flags ...string) (id, said string) {
	r.t.Helper()
	id = r.c.Detach("run echo said$((1))= $("+command+") =$((2))", append([]string{"--repo", r.dir}, flags...)...)
	if run := r.c.WaitDone(id); run.Status != "completed" || run.SetupStatus != status {
		r.t.Fatalf("the run is %s and its setup %q, want %q: %+v\n%s", run.Status, run.SetupStatus, status, run.Error, r.c.Output(id))
	}
	_, said, _ = strings.Cut(r.c.Output(id), "said1=")
	said, _, _ = strings.Cut(said, "=2")
	return id, strings.TrimSpace(said)
}

func (r setupRepo) want(status, command, output string, flags ...string) (id string) {
	r.t.Helper()
	id, said := r.run(status, command, flags...)
	wantEqual(r.t, "the output of "+command, said, output)
	return id
}

func setupIsCached(t *testing.T, c *cluster.Cluster) {
	r := newSetupRepo(t, c, `mkdir -p deps/bin ~/.local/bin
echo $SRANDOM >deps/stamp; ln deps/stamp deps/link; echo generated >generated.txt
echo 'echo local' >~/.local/bin/one; echo 'echo exported' >deps/bin/two; chmod +x ~/.local/bin/one deps/bin/two
sudo sh -c 'echo system >/etc/installed; rm /usr/bin/uname'
echo "PATH=$PWD/deps/bin:$PATH" >>"$PADDOCK_ENV"; echo 'GREETING=a b' >>"$PADDOCK_ENV"`)
	const look = "one; bash -lc two; echo $GREETING; command -v uname sudo; cat /etc/installed deps/link"
	id, first := r.run("succeeded", look+"; echo poison >deps/stamp")
	wantContains(t, first, "local exported a b system ")
	wantEqual(t, "setup's files are delivered", revisionOf(t, c.WaitDone(id)).Bundle != nil, false)

	r.commit("code.txt", "second\n")
	r.want("cached", look+" code.txt", first+" second")
	_, replaced := r.run("succeeded", look, "--no-setup-cache")
	wantEqual(t, "the bypass ran the script", replaced != first, true)
	r.want("cached", look, replaced)
	r.commit("app.lock", "v2\n")
	r.run("succeeded", look)
	r.want("", "ls", "app.lock code.txt", "--no-setup")
	c.AddTemplate("second", service.GitImage(t, c.Registry), "--env", "A=b")
	r.run("succeeded", look, "--template", "second")
}

func cachedSetupKeepsCommit(t *testing.T, c *cluster.Cluster) {
	r := newSetupRepo(t, c, "\ufeffcd ${BASH_SOURCE%/*}/..\r\nsed -i s/$/+/ co''de.txt\r\nname=new; [ -e $name.txt ] || echo made >$name.txt\r\n")
	r.want("succeeded", "cat code.txt new.txt", "first+ made")
	r.commit("code.txt", "second\n")
	r.want("succeeded", "cat code.txt new.txt", "second+ made")
	r.commit("new.txt", "committed\n")
	r.want("succeeded", "cat code.txt new.txt", "second+ committed")
	r.want("cached", "cat code.txt new.txt", "second+ committed")
}

// The script names none of the files that it reads.
func cachedSetupFollowsItsSources(t *testing.T, c *cluster.Cluster) {
	r := newSetupRepo(t, c, `find sch?ma -type f | while read -r f; do cat "$f"; done >deps
git config core.hooksPath hooks; echo 192.0.2.1 db | sudo sh -c 'cat >>/etc/hosts'; echo 'export LOST=1' >>~/.bashrc`)
	r.commit("schema/one", "a\n")
	const look = "cat deps; git config core.hooksPath; grep -cw db /etc/hosts; test deps -nt schema/one && git diff-files --quiet && echo fresh"
	r.want("succeeded", look, "a hooks 1 fresh")
	r.commit("code.txt", "second\n")
	wantContains(t, c.Output(r.want("cached", look, "a hooks 1 fresh")), "LOST in /workspace/home/.bashrc", "PADDOCK_ENV")
	r.commit("schema/one", "broken\n")
	r.want("succeeded", look, "broken hooks 1 fresh")
}

func resumedSetup(t *testing.T, c *cluster.Cluster) {
	r := newSetupRepo(t, c, connectToMirror+"; cat app.lock co''de.txt >deps")
	id := r.want("succeeded", "echo edited >code.txt; "+connectToMirror+" || echo offline", "offline", "--setup-internet", "--deny-out", "0.0.0.0/0")
	// The cache is filled from the base commit, also by a resumed run.
	id = r.want("succeeded", "cat deps code.txt; echo v2 >app.lock", "v1 first edited", "--resume", id, "--no-setup-cache")
	wantContains(t, c.Output(r.want("cached", "cat deps", "v1 first", "--resume", id)), "pass --setup-internet")
	id = r.want("succeeded", "cat deps; echo false >.paddock/setup.sh", "v2 edited", "--resume", id, "--setup-allow-out", mirrorAddress)
	r.want("cached", "cat deps", "v1 first", "--resume", id) // the agent's script needs consent
	locked := r.want("cached", "echo v3 >app.lock", "", "--setup-allow-out", mirrorAddress)
	r.want("cached", "cat deps", "v1 first", "--resume", locked) // So do its lock files, whose hooks would reach the mirror.
	r.want("failed", "cat deps", "v1 first", "--resume", id, "--setup-internet")
	r.want("cached", "cat deps", "v1 first")
	r.commit("app.lock", "v2\n")
	r.want("succeeded", "cat deps", "v2 first", "--setup-internet")
}

func resumedRunKeepsDenials(t *testing.T, c *cluster.Cluster) {
	const probe, network = connectToMirror + " 2>/dev/null && echo online || echo offline", "203.0.113.0/24"
	r := newSetupRepo(t, c, "true")
	id := r.want("", probe, "offline", "--no-setup", "--deny-out", mirrorAddress)
	r.want("", probe, "offline", "--resume", id, "--allow-out", network)
	r.want("", probe, "online", "--resume", id, "--allow-out", network, "--deny-out", "203.0.113.99")
}

func blockedSetupRunsAgain(t *testing.T, c *cluster.Cluster) {
	r := newSetupRepo(t, c, "("+connectToMirror+" && echo installed) | cat >deps")
	wantContains(t, c.Output(r.want("succeeded", "cat deps", "")), "--setup-internet")
	r.want("succeeded", "cat deps", "installed", "--setup-internet")
	r.want("cached", "cat deps", "installed")
}

func setupFails(t *testing.T, c *cluster.Cluster) {
	prior := c.WaitDone(c.Detach("write work.txt kept")).ID
	id := c.Detach("say started", "--resume", prior, "--setup", "echo junk >junk; ls /usr/bin; echo cause$((6*7)) >/dev/stderr; (exit 3); true")
	run := wantFailure(t, c, id, "setup_failed")
	wantContains(t, run.Error.Message, "status 3", "cause42")
	wantContains(t, c.Must("run", "logs", id), "cause42", "failed")
	wantEqual(t, "setup", run.SetupStatus, "failed")
	wantEqual(t, "the agent started", strings.Contains(c.Output(id), "started"), false)
	wantContains(t, c.Delivered(id, cluster.Repo, "work.txt"), "kept")

	run = wantFailure(t, c, c.Detach("say started", "--setup", connectToMirror, "--setup-allow-out", "203.0.113.99"), "setup_needs_network")
	wantContains(t, run.Error.Remedy, "--setup-allow-out", "--setup-internet")
	run = wantFailure(t, c, c.Detach("say started", "--disk", "64Mi", "--setup", "dd if=/dev/zero of=big bs=1M count=100"), "setup_failed")
	wantContains(t, run.Error.Message, "--disk")
}

func setupHasSudo(t *testing.T, c *cluster.Cluster) {
	r := newSetupRepo(t, c, `exec >deps
id -u; bash -lc 'sudo -n id -u'; sudo -Hu '#7' id -u; sudo --user=8 -- id -u; sudo -v
echo piped | sudo A=b -E sh -c 'cat; echo $A $HOME $PWD'; sudo sh -c 'echo $HOME; exit 5' || echo $?
sudo missing || echo $?; sudo --bad true || echo $?; env | grep -c MODEL || true
sudo sh -c '(sleep 9876 &) >/dev/null'; sleep 9876 &`)
	r.want("succeeded", "cat deps; grep -lw '987[6]' /proc/*/cmdline; ls /.paddock/node/sudo", "1000 0 7 8 piped b /workspace/home /workspace/repo /root 5 127 1 0")
}

func setupIsCancelled(t *testing.T, c *cluster.Cluster) {
	id := c.Detach("say started", "--setup", "echo waiting$((1)); sudo sleep 9999")
	wantEqual(t, "setup", c.WaitOutput(id, "waiting1").SetupStatus, "running")
	c.Must("run", "cancel", id)
	wantEqual(t, "status", c.WaitDone(id).Status, "cancelled")
}

// A new controller closes the network that its predecessor opened.
func setupOutlivesController(t *testing.T, c *cluster.Cluster) {
	id := c.Detach("model @@say online@@\nrun "+connectToMirror+" || echo offline$((1))", "--keep-open", "--allow-out", "203.0.113.99", "--setup-allow-out", mirrorAddress,
		"--setup", connectToMirror+"; echo A=b >$PADDOCK_ENV; echo waiting$((1)); until [ -e /tmp/go ]; do sleep .1; done",
		"--check", "touch /tmp/checking; until [ -e /tmp/checked ]; do sleep .1; done; ! "+connectToMirror)
	box := c.WaitOutput(id, "waiting1").SandboxID
	c.Process("controller").Kill()
	c.Must("sandbox", "exec", box, "--", "touch", "/tmp/go")
	c.Spawn("controller", "controller")
	c.WaitOutput(id, "offline1")
	info, err := c.Master.GetSandbox(t.Context(), box)
	c.Check(err)
	wantEqual(t, "the agent's policy", fmt.Sprint(info.Network.AllowOut), "[203.0.113.99/32]")
	wantEqual(t, "the shell's variables", c.Must("run", "shell", id, "--", "sh", "-c", "echo $A $HOME"), "b /workspace/home\n")
	c.Must("run", "end", id)
	// So does the check, which lacks the network of setup.
	c.Must("sandbox", "exec", box, "--", "sh", "-c", "until [ -e /tmp/checking ]; do sleep .1; done")
	c.Process("controller").Kill()
	c.Must("sandbox", "exec", box, "--", "touch", "/tmp/checked")
	c.Spawn("controller", "controller")
	run := c.WaitDone(id)
	wantEqual(t, "status", run.Status, "completed")
	wantEqual(t, "the check passed", run.CheckPassed(), true)
}

func badSetups(t *testing.T, c *cluster.Cluster) {
	for _, flags := range [][]string{
		{"--setup", ""}, {"--start", ""}, {"--start", strings.Repeat("x", 17<<10)}, {"--setup", "true", "--no-setup"}, {"--setup-allow-out", "not a host"}, {"--disk", "1Ki"}, {"--disk", "0"}, {"--silence-timeout", "-1s"},
	} {
		wantContains(t, c.Try(c.RunArgs("say hello", flags...)...).Stderr, "invalid_input")
	}
	_, err := c.API.CreateRun(t.Context(), workspaces.RunRequest{
		Repository: c.Git.URL(cluster.Repo), Prompt: "say hello", Setup: &workspaces.RunSetup{Command: "a\x00b", Network: &client.NetworkConfig{}},
	})
	wantContains(t, fmt.Sprint(err), "NUL")
	run := wantFailure(t, c, c.Detach("say hello", "--setup", "echo nonsense >$PADDOCK_ENV"), "setup_failed")
	wantContains(t, run.Error.Message, "NAME=VALUE")
}
