// Package docker follows docs/guides/container.md under Debian 13's Docker, Compose and Buildx. Each test
// starts an engine of its own, in a network namespace with no way out.
package docker

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/service"
)

const (
	repository = "../../.."
	patience   = 40 * time.Minute // for one script, which may build Paddock or run under emulation
)

// bootScript runs dockerd with the root $1, as the first process of new PID and mount namespaces.
// A link shared/NAME.source in the root names a directory to mount at shared/NAME.
const bootScript = `cd "$1" && shift
mount -o bind . "$PWD" && cd "$PWD"
mount -t proc proc proc
mount -t sysfs sys sys
mount -o rbind /sys/fs/cgroup sys/fs/cgroup
mount -o rbind /dev dev
mount -t tmpfs run run
for link in shared/*.source; do [ ! -L "$link" ] || mount -o bind "$link" "${link%.source}"; done
pivot_root . mnt
umount --lazy /mnt
# dockerd would give a containerd of its own only 15 seconds to start, which is too little under emulation.
containerd &
until [ -S /run/containerd/containerd.sock ]; do kill -0 $!; sleep 0.1; done
exec tini -- dockerd --containerd /run/containerd/containerd.sock "$@"`

var cleanEnv = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root"}

// engine is a Debian 13 with Docker. It shares the test's network namespace.
type engine struct {
	t    *testing.T
	root string
	pid  int
	stop func()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// outside runs a script on the test's machine, and returns its standard output.
func outside(t *testing.T, script string, env ...string) string {
	t.Helper()
	return output(t, script, append(os.Environ(), env...), "bash")
}

func output(t *testing.T, script string, env []string, shell ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience) // it also runs in cleanups
	defer cancel()
	c := exec.CommandContext(ctx, shell[0], append(shell[1:], "-eo", "pipefail", "-c", script)...)
	var stderr strings.Builder
	c.Env, c.Stderr, c.WaitDelay = env, &stderr, time.Second
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s%s", script, err, out, stderr.String())
	}
	return strings.TrimSpace(string(out))
}

// newRoot returns the root of an engine. Its home directory has the guide, and the packaged image in dist/.
func newRoot(t *testing.T) string {
	t.Helper()
	if os.Getenv("PADDOCK_DIST") == "" {
		t.Skip("package test: run make test-package")
	}
	root := t.TempDir()
	outside(t, `tar -xf "$DOWNLOADS/engine.tar" -C "$ROOT" && mkdir "$ROOT/root/dist"
		cp "$PADDOCK_DIST"/*-image-amd64.tar "$ROOT/root/dist/"
		cp `+repository+`/docs/guides/container.md "$ROOT/root/"
		echo 'nameserver `+nameServer+`' >"$ROOT/etc/resolv.conf"`, "ROOT="+root, "DOWNLOADS="+service.Downloaded(t, "docker-engine.sh"))
	return root
}

func startEngine(t *testing.T, root string) *engine {
	t.Helper()
	group := "paddock-test-" + rand.Text()[:8]
	log, err := os.Create(filepath.Join(root, "dockerd.log"))
	must(t, err)
	defer log.Close()
	c := exec.Command("sh", "-ec", bootScript, "sh", root, "--cgroup-parent=/"+group)
	c.Env, c.Stdout, c.Stderr = cleanEnv, log, log
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	must(t, c.Start())
	ended := make(chan struct{})
	go func() { _ = c.Wait(); close(ended) }()
	e := &engine{t: t, root: root, pid: c.Process.Pid}
	e.stop = func() {
		_ = c.Process.Signal(syscall.SIGTERM) // it may have ended
		<-ended
		removeCgroups(group)
	}
	t.Cleanup(e.stop)
	for {
		text, err := os.ReadFile(log.Name())
		must(t, err)
		if strings.Contains(string(text), "API listen on") {
			break
		}
		select {
		case <-ended:
			t.Fatalf("dockerd has ended:\n%s", text)
		case <-time.After(100 * time.Millisecond):
		}
	}
	t.Cleanup(func() {
		select {
		case <-ended:
		default:
			if t.Failed() {
				t.Log(e.sh(`for c in $(docker ps -aq); do docker logs --tail 60 $c 2>&1; done; tail -n 10 /dockerd.log`))
			}
			e.sh(`docker ps -aq | xargs -r docker rm --force`)
		}
	})
	return e
}

// removeCgroups removes the empty groups that the engine leaves.
func removeCgroups(parent string) {
	for _, pattern := range []string{"/*/" + parent + "/*", "/" + parent + "/*", "/*/" + parent, "/" + parent} {
		dirs, _ := filepath.Glob("/sys/fs/cgroup" + pattern) // the pattern is valid
		for _, dir := range dirs {
			_ = syscall.Rmdir(dir) // it fails for a group's files
		}
	}
}

// sh runs a script in root's home directory, and returns its standard output.
func (e *engine) sh(script string, env ...string) string {
	e.t.Helper()
	return output(e.t, "cd\n"+script, append(env, cleanEnv...), "nsenter", "-t", strconv.Itoa(e.pid), "-m", "-p", "/usr/bin/bash")
}

// expect runs a script whose output must contain each of want, and returns the output.
func (e *engine) expect(script string, want ...string) string {
	e.t.Helper()
	out := e.sh(script)
	for _, w := range want {
		if !strings.Contains(out, w) {
			e.t.Errorf("%s\nprinted no %q:\n%s", script, w, out)
		}
	}
	return out
}

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// guide returns the first commands under a heading of the guide.
func (e *engine) guide(heading string) string {
	e.t.Helper()
	text, err := os.ReadFile(filepath.Join(e.root, "root", "container.md"))
	must(e.t, err)
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	block := shellBlock.FindStringSubmatch(section)
	if block == nil {
		e.t.Fatalf("the guide has no commands under %q", heading)
	}
	return block[1]
}
