package dockerapi

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/dockerrig"
	"github.com/paddock-dev/paddock/test/testkit"
)

// proceed lets a harness go on after a `read`.
func (s started) proceed(t *testing.T) {
	t.Helper()
	_, err := io.WriteString(s.input, "\n")
	testkit.Must(t, err)
}

// A server that is killed during a create leaves a sandbox without a container, which must be left to expire.
func testHalfCreated(t *testing.T, w world) {
	g := w.newGate(t)
	dying := start(t, dockerrig.Wrap(t, w.Cluster, g.flags, "sh", "-c", `
		docker run -d --name whole "$0" sleep 1000 >/dev/null; echo began; read -r next; docker create --name half "$0" 2>/dev/null`, w.image))
	g.refuse("/cube/sandbox/forward", fault.HostUnreachable)
	dying.proceed(t)
	w.Eventually("the sandbox of the create", func() bool {
		list, err := w.Master.ListSandboxes(t.Context(), client.SandboxQuery{Labels: map[string]string{"paddock.docker.name": "half"}})
		return err == nil && len(list) == 1 && list[0].Status == client.SandboxRunning
	})
	testkit.Must(t, dying.Process.Kill())
	dying.finish(t)

	half, whole := w.sandboxOf(t, "half"), w.sandboxOf(t, "whole")
	later := dockerrig.Serve(t, w.Cluster)
	w.Eventually("a renewal", func() bool { return w.sandboxOf(t, "whole").EndAt > whole.EndAt })
	if out, _ := later.Command("sh", "-c", "docker ps -a --format '{{.Names}}'; docker container inspect half").CombinedOutput(); !strings.HasPrefix(string(out), "whole\n[]") {
		t.Errorf("a list and an inspection printed %q", out)
	}
	if got := w.sandboxOf(t, "half").EndAt; got != half.EndAt {
		t.Errorf("the expiry moved from %s to %s", half.EndAt, got)
	}
	later.Must("rm", "half")
	later.Must("rm", "--force", "whole")
}

// A container that one server has failed has failed for all: for one that follows it, and for one that starts later.
func testSharedFailure(t *testing.T, w world) {
	g := w.newGate(t)
	first := start(t, dockerrig.Wrap(t, w.Cluster, g.flags, "sh", "-c", `
		docker run -d --name spoiled "$0" sleep 1000 >/dev/null; echo began; read -r next; docker exec spoiled true; true`, w.image))
	second := start(t, dockerrig.Wrap(t, w.Cluster, small, "sh", "-c", `
		docker exec spoiled echo fine; read -r next; docker ps -aq; docker exec spoiled echo still fine; true`))
	idle := start(t, dockerrig.Wrap(t, w.Cluster, small, "sh", "-c", `docker exec spoiled echo fine; read -r next; true`))
	remover := start(t, dockerrig.Wrap(t, w.Cluster, small, "sh", "-c", `docker exec spoiled echo fine; read -r next; docker rm -f spoiled`))
	g.refuse("/cube/sandbox/exec", fault.Internal)
	first.want(t, "", "spoiled: ")
	idle.want(t, "", "spoiled: ")
	second.want(t, "", "spoiled: ")
	start(t, dockerrig.Wrap(t, w.Cluster, small, "sh", "-c", `echo began; docker ps -aq; docker exec spoiled echo fine; true`)).want(t, "", "spoiled: ")
	remover.want(t, "spoiled\n", "spoiled: ")
}

// Each of these calls fails because of Paddock before the server has a container that it could mark as failed.
func testEarlyFailures(t *testing.T, w world) {
	owner := dockerrig.Serve(t, w.Cluster, small...)
	owner.Must("run", "-d", "--name", "foreign", w.image, "sleep", "1000")
	owner.Must("run", "-d", "--name", "listed", w.image, "sleep", "1000")
	for _, c := range []struct {
		call, reported string
		route          string // fails at once; without one, the client gives up during an outage
	}{
		{`timeout -s KILL 3 docker create --name hasty "$0"`, "hasty: ", ""},
		{`timeout -s KILL 3 docker exec foreign true`, "foreign: ", ""},
		{`timeout -s KILL 3 docker exec listed true`, "listed: ", ""},
		{`timeout -s KILL 3 docker pull "$0"`, "(pull of ", ""},
		{`docker exec foreign true`, "foreign: ", "/cube/sandbox/forward"},
		{`docker pull "$0"`, "(pull of ", "POST /cube/template/pull"},
	} {
		g := w.newGate(t)
		harness := start(t, dockerrig.Wrap(t, w.Cluster, g.flags, "sh", "-c", "docker inspect listed >/dev/null; echo began; read -r next; "+c.call+" >/dev/null; true", w.image))
		if g.refuse(c.route, fault.Internal); c.route == "" {
			g.cut()
		}
		harness.want(t, "", c.reported)
	}
	owner.Must("exec", "foreign", "true")
	owner.Must("rm", "--force", "foreign", "listed")
}

// A removal without force that is abandoned in an outage has not learned that the container runs, and must not go on.
func testAbandonedRemoval(t *testing.T, w world) {
	g := w.newGate(t)
	d := dockerrig.Serve(t, w.Cluster, g.flags...)
	d.Must("run", "-d", "--name", "busy", w.image, "sleep", "1000")
	g.cut()
	if err := d.Command("timeout", "-s", "KILL", "3", "docker", "rm", "busy").Run(); err == nil {
		t.Error("the removal succeeded during the outage")
	}
	g.refuse("", nil)
	d.Must("exec", "busy", "sleep", "2") // A removal that goes on is repeated each second.
	d.Must("rm", "--force", "busy")
}

// A server that has missed a container's exit and its removal by another server still reports the real status.
func testStatusAfterRemoval(t *testing.T, w world) {
	g := w.newGate(t)
	first, second := dockerrig.Serve(t, w.Cluster, g.flags...), dockerrig.Serve(t, w.Cluster, small...)
	first.Must("run", "-d", "--name", "brief", w.image, "sh", "-c", "until [ -e /work/end ]; do sleep 0.1; done; exit 7")
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(first.Host, "unix://"))
	}}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://docker/containers/brief/wait", nil)
	testkit.Must(t, err)
	waiting, err := transport.RoundTrip(req) // The header says that the wait has begun.
	testkit.Must(t, err)
	defer waiting.Body.Close()
	g.cut()
	second.Must("exec", "-d", "brief", "sh", "-c", "touch /work/end")
	second.Must("wait", "brief")
	second.Must("rm", "brief")
	g.refuse("", nil)
	if got, err := io.ReadAll(waiting.Body); string(got) != `{"StatusCode":7}`+"\n" {
		t.Errorf("the wait gave %q, %v", got, err)
	}
}

// A guest refuses commands a moment before it reports that its container has exited. That is no failure of Paddock.
func testExecDuringExit(t *testing.T, w world) {
	g := w.newGate(t)
	d := dockerrig.Serve(t, w.Cluster, g.flags...)
	d.Must("run", "-d", "--name", "ending", w.image, "sleep", "1000")
	g.refuse("/cube/sandbox/exec", fault.StateConflict)
	if out, err := d.Docker("exec", "ending", "true").CombinedOutput(); err == nil || strings.Contains(string(out), "Paddock failed") {
		t.Errorf("the exec gave %v: %s", err, out)
	}
	d.Must("logs", "ending")
	d.Must("rm", "--force", "ending")
}

// A log whose container is removed while a slow client reads it arrives whole.
func testRemovalDuringRead(t *testing.T, w world) {
	d := dockerrig.Serve(t, w.Cluster, small...)
	d.Must("run", "--name", "chatty", w.image, "sh", "-c", "echo began; dd if=/dev/zero bs=1M count=6 2>/dev/null")
	reader := start(t, d.Docker("logs", "chatty"))
	d.Must("rm", "chatty")
	if out, status := reader.finish(t); status != 0 || len(out) != 6<<20 {
		t.Errorf("status %d after %d bytes: %s", status, len(out), reader.stderr)
	}
}

// Another user could connect before a change of the socket's permissions, so it must be created with the final ones.
func testSocketIsPrivateAtOnce(t *testing.T, w world) {
	dir, err := os.MkdirTemp("", "socket") //nolint:usetesting // the test's name makes the path too long for a socket
	testkit.Must(t, err)
	defer os.RemoveAll(dir)
	changes, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	testkit.Must(t, err)
	defer unix.Close(changes)
	_, err = unix.InotifyAddWatch(changes, dir, unix.IN_ATTRIB)
	testkit.Must(t, err)
	defer unix.Umask(unix.Umask(0))
	socket := filepath.Join(dir, "docker.sock")
	harness := start(t, dockerrig.Wrap(t, w.Cluster, []string{"--socket", socket}, "sh", "-c", `stat -c %a "$0"; umask; cat`, socket))
	if n, _ := unix.Read(changes, make([]byte, 4096)); n > 0 || harness.first != "600\n" {
		t.Errorf("the socket has the mode %q, and %d bytes of events report changes of it", harness.first, n)
	}
	harness.want(t, "0000\n")
}
