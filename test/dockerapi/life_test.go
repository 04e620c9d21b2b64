package dockerapi

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/dockerrig"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/testkit"
)

// outcome is how `paddock docker` has ended.
type outcome struct {
	out, errors string
	status      int
}

// shell runs a script under `paddock docker`. Its $0 is the image.
func (w world) shell(t *testing.T, script string, flags ...string) outcome {
	t.Helper()
	cmd := dockerrig.Wrap(t, w.Cluster, slices.Concat(small, flags), "sh", "-c", script, w.image)
	var stderr strings.Builder
	cmd.Stderr, cmd.Dir = &stderr, t.TempDir()
	out, _ := cmd.Output() // the status says how it ended
	return outcome{string(out), stderr.String(), cmd.ProcessState.ExitCode()}
}

func (o outcome) want(t *testing.T, status int, out string, inErrors ...string) {
	t.Helper()
	if o.status != status || o.out != out || slices.ContainsFunc(inErrors, func(text string) bool { return !strings.Contains(o.errors, text) }) {
		t.Errorf("got status %d and %q, want %d and %q, with %q in:\n%s", o.status, o.out, status, out, inErrors, o.errors)
	}
}

// gVisor protects the main process. Linux cannot, so there its end is a failure and not a result.
func testSignalsFromInside(t *testing.T, w world, driver string) {
	got := w.shell(t, `docker run -d --name keeper "$0" sleep 1000 >/dev/null
		docker exec -e main=$(docker inspect -f '{{.State.Pid}}' keeper) keeper sh -c 'for signal in TERM STOP KILL; do kill -$signal $main; done; kill -9 -1'
		docker stop keeper >/dev/null && docker inspect -f '{{.State.ExitCode}}' keeper
		docker rm keeper >/dev/null`)
	if driver == "oci" {
		got.want(t, 125, "", "signal 15 has ended its main process")
	} else {
		got.want(t, 0, "143\n")
	}
	w.shell(t, `docker run --name greedy --memory 128m "$0" dd if=/dev/zero of=/dev/null bs=500M count=1 iflag=fullblock
		docker inspect -f '{{.State.ExitCode}} {{.State.OOMKilled}}' greedy; docker rm greedy >/dev/null`).want(t, 0, "137 true\n")
}

func testRefusals(t *testing.T, w world) {
	// A harness that hides the error must not end with status 0.
	w.shell(t, `docker run --privileged --network host --log-opt max-size=1m -v cache:/cache "$0" true 2>/dev/null; true`).
		want(t, 125, "", "--privileged", "--network host", "--log-opt max-size=1m", "--volume cache:/cache", "these calls were refused")
	w.shell(t, `docker run --cap-add NET_ADMIN "$0" true 2>/dev/null; true`).want(t, 125, "", "--ignore-cap NET_ADMIN")
	w.shell(t, `docker run --rm --privileged --network host --cap-add NET_ADMIN "$0" echo ran`, "--ignore-option", "privileged,network", "--ignore-cap", "NET_ADMIN").
		want(t, 0, "ran\n", "ignored --privileged", "ignored --network host", "ignored --cap-add NET_ADMIN")
	w.shell(t, `printf 'services:\n  a: {image: "%s"}\n  b: {image: "%s"}\n' "$0" "$0" >compose.yaml
		docker compose -p two up -d 2>/dev/null; docker compose -p two down 2>/dev/null`).want(t, 125, "", "several services", "backend for Harbor")
	w.shell(t, `up() { printf 'services:\n  a: {image: "%s", command: sleep %s}\n' "$0" $1 >compose.yaml; docker compose -p one up -d 2>/dev/null; }
		up 100; up 200; docker ps -f name=one --format '{{.Names}}'; docker compose -p one down 2>/dev/null`).want(t, 125, "one-a-1\n", "docker compose down")
	w.shell(t, `touch file; docker run --read-only -v "$PWD/file:/etc/file" "$0" true`).want(t, 125, "", "mount its directory")
	w.shell(t, `echo "FROM $0" | DOCKER_BUILDKIT=1 docker build - >/dev/null 2>&1; true`).want(t, 125, "", "DOCKER_BUILDKIT=0")
	w.shell(t, `{ docker rm absent; docker events; printf 'FROM %s\nRUN false\n' "$0" | docker build -; } >/dev/null 2>&1; true`, "--log-calls").
		want(t, 0, "", "does not support GET /events", "DELETE /v1.45/containers/absent", "404 No such container")
}

func testStaleSocket(t *testing.T, w world) {
	dir, err := os.MkdirTemp("", "socket") //nolint:usetesting // the path of a socket must be short
	testkit.Must(t, err)
	defer os.RemoveAll(dir)
	first := start(t, w.Command("docker", "--socket", dir+"/s"))
	w.shell(t, "true", "--socket", dir+"/s").want(t, 2, "", "create the socket")
	testkit.Must(t, first.Process.Kill())
	first.finish(t)
	w.shell(t, "docker ps -q -f name=none", "--socket", dir+"/s").want(t, 0, "")
}

func (w world) awaitPause(t *testing.T, container string) client.Sandbox {
	t.Helper()
	w.Eventually("the pause of "+container, func() bool { return w.sandboxOf(t, container).Status == client.SandboxPaused })
	return w.sandboxOf(t, container)
}

func testStoppedContainer(t *testing.T, w world) {
	d, watcher := dockerrig.Serve(t, w.Cluster, small...), dockerrig.Serve(t, w.Cluster)
	for name, option := range map[string]string{"stopped": "--init", "frozen": "--read-only"} {
		d.Must("run", "-d", "--name", name, option, w.image, "sh", "-c", "echo run >>/tmp/runs; wc -l </tmp/runs; exit 3")
	}
	before := w.awaitPause(t, "stopped")
	watcher.Must("ps", "-a")
	w.awaitPause(t, "frozen")
	if list := w.Must("sandbox", "list"); !strings.Contains(list, "container stopped of "+w.image+" has exited (3)") || before.EndAt == "" {
		t.Errorf("it expires at %q, and the list has:\n%s", before.EndAt, list)
	}
	w.shell(t, `docker ps -a -f name=stopped --format '{{.State}}'; docker inspect -f '{{.State.ExitCode}} {{.Path}}' stopped; docker wait stopped`).
		want(t, 0, "exited\n3 sh\n3\n")
	if after := w.sandboxOf(t, "stopped"); after.Generation != before.Generation {
		t.Error("a look has woken the sandbox")
	}
	for _, name := range []string{"stopped", "frozen"} {
		d.Must("start", name)
		if got := watcher.Must("wait", name) + watcher.Must("logs", name); got != "3\n1\n2\n" {
			t.Errorf("after a second run, %s has %q", name, got)
		}
		w.awaitPause(t, name)
	}
	d.Must("rm", "frozen")
	w.shell(t, `docker cp stopped:/tmp/runs - | tar xO`).want(t, 0, "run\nrun\n")
	w.awaitPause(t, "stopped")
	w.shell(t, `docker rm stopped`).want(t, 0, "stopped\n")
}

func testAbandonedContainer(t *testing.T, w world) {
	w.shell(t, `docker run -d --name left "$0" sh -c 'echo work | tee /file; sleep 1000' >/dev/null; until docker logs left | grep -q work; do :; done`).want(t, 0, "")
	_, err := w.Master.SetSandboxTimeout(t.Context(), client.TimeoutRequest{SandboxID: w.sandboxOf(t, "left").SandboxID}) // as after ten minutes
	w.Check(err)
	w.awaitPause(t, "left")
	w.shell(t, `docker ps -q -f name=left; docker inspect -f '{{.State.Status}} {{.State.ExitCode}}' left; docker logs left; docker cp left:/file - | tar xO; docker rm left`).
		want(t, 0, "exited 137\nwork\nwork\nleft\n")
}

// A server that has only listed a container with --rm leaves it to those whose clients use it.
func testWatcherRemovesNothing(t *testing.T, w world) {
	w.shell(t, `docker run -d --rm --name brief "$0" sh -c 'until [ -e /end ]; do sleep 0.1; done; echo last' >/dev/null`).want(t, 0, "")
	watcher := dockerrig.Serve(t, w.Cluster)
	watcher.Must("ps")
	w.Try("sandbox", "exec", w.sandboxOf(t, "brief").SandboxID, "--", "touch", "/end")
	w.Eventually("the exit", func() bool { return watcher.Must("ps", "-aq", "-f", "name=brief") == "" })
	if s := w.sandboxOf(t, "brief"); s.Status != client.SandboxRunning {
		t.Errorf("the sandbox is %s", s.Status)
	}
	w.shell(t, `docker logs brief`).want(t, 0, "last\n")
}

func testImageInUse(t *testing.T, w world) {
	job := start(t, dockerrig.Wrap(t, w.Cluster, small, "sh", "-ec", `docker pull -q "$0" >/dev/null; echo "FROM $0" | docker build -q -t shared - 2>/dev/null
		read -r removed
		docker run --rm --pull never --entrypoint echo "$0" pulled; docker run --rm --entrypoint echo shared built
		echo FROM shared | docker build -q - >/dev/null 2>&1
		echo "FROM $0" | docker build -q -t own - >/dev/null 2>&1; echo tagged; read -r retagged; docker run --rm --entrypoint id own -un`, w.entry))
	w.shell(t, `docker rmi shared `+w.entry+` >/dev/null; docker images -q shared; docker images -q `+w.entry).want(t, 0, "")
	_, err := io.WriteString(job.input, "\n")
	testkit.Must(t, err)
	for _, want := range []string{"pulled\n", "built\n", "tagged\n"} {
		if line, _ := job.output.ReadString('\n'); line != want {
			t.Errorf("got %q, want %q", line, want)
		}
	}
	w.shell(t, `docker pull -q "$0" >/dev/null; docker tag "$0" own`).want(t, 0, "")
	_, err = io.WriteString(job.input, "\n")
	testkit.Must(t, err)
	if out, status := job.finish(t); out != "ann\n" || status != 0 {
		t.Errorf("status %d, output %q, errors:\n%s", status, out, job.stderr)
	}
}

func testMountConflict(t *testing.T, w world) {
	w.shell(t, `mkdir d; ln -s /etc d/away; docker run -d --name both -v "$PWD/d:/d" "$0" sh -c 'while :; do echo theirs >/d/file; done' >/dev/null
		while docker exec both true 2>/dev/null; do echo mine >d/file; done; docker rm both`).
		want(t, 125, "both\n", `both sides have changed "file"`, `"/d/away" is not copied`)
	w.shell(t, `mkdir d; echo kept >d/file; docker run --rm --name mover -v "$PWD/d:/d" "$0" mv /d /moved; cat d/file`).want(t, 125, "kept\n", "moved the mount point")
	w.shell(t, `docker run --rm --name mover "$0" true`).want(t, 0, "")
}

// After a crash the sandbox has older files, which must not come back.
func testMountAfterCrash(t *testing.T, w world) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	testkit.Must(t, os.WriteFile(file, []byte("old\n"), 0o644))
	harness := start(t, dockerrig.Wrap(t, w.Cluster, small, "sh", "-c", `docker run -d --name fragile -v "$1:/d" "$0" sleep 1000 >/dev/null
		docker exec fragile sh -c 'sync; echo new >/d/file'; echo written; read -r crashed
		docker exec fragile true; docker rm fragile`, w.image, dir))
	_, e := hostdisk.Of(t, w.Cluster).Sandbox(w.sandboxOf(t, "fragile").SandboxID)
	w.Check(e.Kernel.Kill())
	_, status := harness.finish(t)
	if text, _ := os.ReadFile(file); status != 125 || string(text) != "new\n" {
		t.Errorf("status %d, and the file has %q:\n%s", status, text, harness.stderr)
	}
}

func testMountsOfAnotherServer(t *testing.T, w world) {
	w.shell(t, `docker run -d --name bound -v "$PWD:/d" "$0" sleep 1000 >/dev/null`).want(t, 0, "", "stopping container bound")
	w.shell(t, `docker start bound 2>/dev/null; docker rm bound`).want(t, 125, "bound\n", "belong to another")
}
