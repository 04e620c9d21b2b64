package dockerapi

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerrig"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/testkit"
)

// started is a command whose first line has been read.
type started struct {
	*exec.Cmd
	input  io.WriteCloser
	output *bufio.Reader
	stderr *strings.Builder
	first  string
}

func start(t *testing.T, cmd *exec.Cmd) started {
	t.Helper()
	s := started{Cmd: cmd, stderr: new(strings.Builder)}
	cmd.Stderr = s.stderr
	out, err := cmd.StdoutPipe()
	testkit.Must(t, err)
	s.input, err = cmd.StdinPipe()
	testkit.Must(t, err)
	testkit.Must(t, cmd.Start())
	s.output = bufio.NewReader(out)
	if s.first, err = s.output.ReadString('\n'); err != nil {
		t.Fatalf("%v: %v\n%s", cmd, cmd.Wait(), s.stderr)
	}
	return s
}

// finish ends the command's input, and returns its further output and its status.
func (s started) finish(t *testing.T) (string, int) {
	t.Helper()
	testkit.Must(t, s.input.Close())
	rest, err := io.ReadAll(s.output)
	testkit.Must(t, err)
	_ = s.Wait() // the status says how it ended
	return string(rest), s.ProcessState.ExitCode()
}

func (w world) sandboxOf(t *testing.T, container string) client.Sandbox {
	t.Helper()
	list, err := w.Master.ListSandboxes(t.Context(), client.SandboxQuery{Labels: map[string]string{"paddock.docker.name": container}})
	if err != nil || len(list) != 1 {
		t.Fatalf("sandboxes of %s: %v, %v", container, list, err)
	}
	return list[0]
}

func TestSessions(t *testing.T) {
	shared := newWorld(t, cluster.Options{Roles: cluster.SandboxRoles, Env: []string{"PADDOCK_TENANT_REGISTRIES=127.0.0.1:*"}})
	for name, test := range map[string]func(*testing.T, world){
		"a lost sandbox":               testLostSandbox,
		"a crash":                      testCrash,
		"two servers":                  testTwoServers,
		"restarts":                     testRestarts,
		"a full quota":                 testFullQuota,
		"a client gives up":            testClientGivesUp,
		"renewal":                      testRenewal,
		"the command's end":            testCommandsEnd,
		"a half-created container":     testHalfCreated,
		"a shared failure":             testSharedFailure,
		"early failures":               testEarlyFailures,
		"an abandoned removal":         testAbandonedRemoval,
		"the status after a removal":   testStatusAfterRemoval,
		"an exec during the exit":      testExecDuringExit,
		"a removal during a read":      testRemovalDuringRead,
		"refusals":                     testRefusals,
		"a stale socket":               testStaleSocket,
		"a stopped container":          testStoppedContainer,
		"an abandoned container":       testAbandonedContainer,
		"a watcher":                    testWatcherRemovesNothing,
		"an image in use":              testImageInUse,
		"a conflict in a mount":        testMountConflict,
		"a crash with a mount":         testMountAfterCrash,
		"the mounts of another server": testMountsOfAnotherServer,
		"the socket's permissions":     testSocketIsPrivateAtOnce,
	} {
		t.Run(name, func(t *testing.T) {
			w := shared
			w.Cluster = w.For(t)
			test(t, w)
		})
	}
}

// A harness that ignores the errors must still not end with status 0.
func testLostSandbox(t *testing.T, w world) {
	harness := start(t, dockerrig.Wrap(t, w.Cluster, small, "sh", "-c", `
		docker run -d --name victim "$0" sleep 1000 >/dev/null
		docker exec victim sh -c 'echo began; sleep 1000' || echo cut
		for call in 'exec victim true' 'inspect victim' 'logs victim' 'wait victim' 'cp victim:/etc -' 'start victim'; do
			docker $call 2>&1 | grep -q 'Paddock failed container victim' || echo "$call did not fail"
		done
		docker ps -aq
		docker rm victim
		docker run --rm --name victim "$0" echo again`, w.image))
	w.Check(w.Master.DeleteSandbox(t.Context(), w.sandboxOf(t, "victim").SandboxID))
	out, status := harness.finish(t)
	_, report, _ := strings.Cut(harness.stderr.String(), "Paddock failed these containers")
	if out != "cut\nvictim\nagain\n" || status != 125 || !strings.Contains(report, "victim: ") {
		t.Errorf("status %d, output %q, errors:\n%s", status, out, harness.stderr)
	}
}

func testCrash(t *testing.T, w world) {
	for _, removes := range []bool{false, true} {
		name := fmt.Sprint("crash-", removes)
		harness := start(t, dockerrig.Wrap(t, w.Cluster, small, "sh", "-c", `
			docker run --rm=$2 --name $1 "$0" sh -c 'echo work >/file; busybox sync; echo began; sleep 1000' || echo cut`, w.image, name, fmt.Sprint(removes)))
		id := w.sandboxOf(t, name).SandboxID
		_, e := hostdisk.Of(t, w.Cluster).Sandbox(id)
		if e.Throwaway != removes {
			t.Errorf("%s: throwaway is %t", name, e.Throwaway)
		}
		clone := strings.TrimSpace(w.Must("sandbox", "clone", id))
		if s, err := w.Master.GetSandbox(t.Context(), clone); err != nil || s.Timeout == 600 {
			t.Errorf("%s: its clone has its timeout: %v", name, err)
		}
		w.Must("sandbox", "delete", clone)
		w.Check(e.Kernel.Kill())
		if out, status := harness.finish(t); out != "cut\n" || status != 125 || !strings.Contains(harness.stderr.String(), "ended unexpectedly") && !removes {
			t.Errorf("%s: status %d, output %q, errors:\n%s", name, status, out, harness.stderr)
		}
		if !removes {
			w.Must("sandbox", "resume", id)
			if got := w.Must("sandbox", "exec", id, "--", "busybox", "cat", "/file"); got != "work\n" {
				t.Errorf("the file has %q", got)
			}
			w.Must("sandbox", "delete", id)
		}
	}
}

// A removal through one server is no failure for the other.
func testTwoServers(t *testing.T, w world) {
	first, second := dockerrig.Serve(t, w.Cluster, small...), dockerrig.Serve(t, w.Cluster, small...)
	attached := start(t, first.Docker("run", "--name", "shared", "-e", "A=1", w.image, "sh", "-c", "echo began; sleep 1000"))
	if got := second.Must("ps", "--format", "{{.Names}}") + second.Must("logs", "shared") + second.Must("exec", "shared", "sh", "-c", "echo $A"); got != "shared\nbegan\n1\n" {
		t.Errorf("the second server shows %q", got)
	}
	if out, _ := second.Docker("create", "--name", "shared", w.image).CombinedOutput(); !strings.Contains(string(out), "Conflict") {
		t.Errorf("a create with the same name printed %q", out)
	}
	if s := w.sandboxOf(t, "shared"); s.Timeout != 600 || !*s.Network.AllowInternetAccess || *s.Network.AllowPublicTraffic {
		t.Errorf("the sandbox has the timeout %d and the policy %+v", s.Timeout, s.Network)
	}
	second.Must("rm", "--force", "shared")
	if _, status := attached.finish(t); status != 137 {
		t.Errorf("status %d: %s", status, attached.stderr)
	}
	if out, _ := first.Docker("logs", "shared").CombinedOutput(); !strings.Contains(string(out), "No such container") {
		t.Errorf("after the removal, the first server printed %q", out)
	}
}

// Streams that are blocked on their clients go on after a crash of the master or of the cubelet.
func testRestarts(t *testing.T, w world) {
	const lines = 2_000_000 // more than any buffer holds
	var want strings.Builder
	for n := 2; n <= lines; n++ {
		want.WriteString(strconv.Itoa(n) + "\n")
	}
	count := "seq " + strconv.Itoa(lines)
	d := dockerrig.Serve(t, w.Cluster, small...)
	d.Must("run", "-d", "--name", "steady", w.image, "sleep", "1000")
	d.Must("exec", "steady", "sh", "-c", count+" >/work/numbers")
	for _, role := range []string{"master", "cubelet"} {
		streams := []started{
			start(t, d.Docker("run", "--rm", "-i", w.image, "sh", "-c", count+"; cat; exit 3")),
			start(t, d.Docker("exec", "-i", "steady", "sh", "-c", count+"; cat; exit 3")),
			start(t, d.Command("sh", "-c", "docker cp steady:/work/numbers - | tar xO; cat; exit 3")),
		}
		w.Process(role).Kill()
		late := d.Docker("exec", "steady", "true")
		testkit.Must(t, late.Start())
		w.Launch(role)
		for _, s := range streams {
			_, err := io.WriteString(s.input, "input\n")
			testkit.Must(t, err)
			if out, status := s.finish(t); out != want.String()+"input\n" || status != 3 {
				t.Errorf("after a crash of the %s, %v: status %d, %d bytes of output: %s", role, s.Args, status, len(out), s.stderr)
			}
		}
		testkit.Must(t, late.Wait())
		w.WaitReady()
	}
	d.Must("rm", "--force", "steady")
}

// A tenant's create waits for its quota, and the operator does not see the tenant's containers.
func testFullQuota(t *testing.T, w world) {
	w.Must("tenant", "create", "acme", "--max-sandboxes", "1")
	d := dockerrig.Serve(t, w.Cluster, append([]string{"--as-tenant", "acme", "--allow-internet-access=false"}, small...)...)
	d.Must("create", "--name", "first", w.image)
	if got := dockerrig.Serve(t, w.Cluster).Must("ps", "-aq"); got != "" {
		t.Errorf("the operator's server lists %q", got)
	}
	// A client that gives up while it waits for capacity has seen no failure of Paddock, so the server's status stays 0.
	if err := d.Command("timeout", "-s", "KILL", "2", "docker", "create", w.image).Run(); err == nil {
		t.Error("a create exceeded the quota")
	}
	w.Eventually("no waiting create", func() bool {
		list, err := w.Master.ListWaitingCreates(t.Context())
		return err == nil && len(list) == 0
	})
	waiting := d.Docker("run", "--rm", w.image, "true")
	testkit.Must(t, waiting.Start())
	w.Eventually("a waiting create", func() bool {
		list, err := w.Master.ListWaitingCreates(t.Context())
		return err == nil && len(list) == 1
	})
	d.Must("rm", "first")
	testkit.Must(t, waiting.Wait())
}

// The command's status is passed on, and a stop that it starts as it exits is still served.
func testCommandsEnd(t *testing.T, w world) {
	const script = `id=$(docker run -d --rm "$0" sleep 1000); docker stop $id >/dev/null 2>&1 & exit 5`
	cmd := dockerrig.Wrap(t, w.Cluster, append([]string{"--pull", w.image}, small...), "sh", "-c", script, w.image)
	if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 5 || !strings.Contains(string(out), "[1/1] "+w.image+" is ready") {
		t.Errorf("%v: %s", cmd.ProcessState, out)
	}
	// The master may still be finishing the delete of an earlier test's container.
	list, err := w.Master.ListSandboxes(t.Context(), client.SandboxQuery{})
	if err != nil || slices.ContainsFunc(list, func(s client.Sandbox) bool { return s.Status != client.SandboxTerminating }) {
		t.Errorf("sandboxes remain: %v, %v", list, err)
	}
}

// A container outlives the server that started it, and a later server postpones its expiry.
func testRenewal(t *testing.T, w world) {
	if out, err := dockerrig.Wrap(t, w.Cluster, small, "docker", "run", "-d", "--name", "kept", w.image, "sleep", "1000").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	before := w.sandboxOf(t, "kept").EndAt
	later := dockerrig.Serve(t, w.Cluster)
	w.Eventually("a later expiry", func() bool { return w.sandboxOf(t, "kept").EndAt > before })
	later.Must("exec", "kept", "true")
	later.Must("rm", "--force", "kept")
}

// A harness that times out during an outage would otherwise blame its own command.
func testClientGivesUp(t *testing.T, w world) {
	harness := start(t, dockerrig.Wrap(t, w.Cluster, small, "sh", "-c", `
		for name in hasty midway; do docker run -d --name $name "$0" sleep 1000 >/dev/null; done
		docker exec midway sh -c 'echo began; sleep 1000' &
		read -r outage
		timeout -s KILL 5 docker exec hasty true
		kill -9 $! && sleep 3
		echo timed out
		read -r recovered
		for name in hasty midway; do docker exec $name true || docker rm $name; done`, w.image))
	w.Process("master").Kill()
	_, err := io.WriteString(harness.input, "\n")
	testkit.Must(t, err)
	_, err = harness.output.ReadString('\n')
	testkit.Must(t, err)
	w.WaitStarted(w.Launch("master"))
	w.WaitReady()
	if out, status := harness.finish(t); out != "hasty\nmidway\n" || status != 125 {
		t.Errorf("status %d, output %q, errors:\n%s", status, out, harness.stderr)
	}
}
