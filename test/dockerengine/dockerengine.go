// Package dockerengine runs Debian 13's Docker, Compose and Buildx for tests, from engine.tar of scripts/docker-engine.sh.
package dockerengine

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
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

// Env is the environment of the engine, and a basis for that of its commands.
func Env() []string { return []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root"} }

// Engine is a running dockerd.
type Engine struct {
	pid   int
	group string
	ended chan struct{}
}

// Start runs the engine in the unpacked root until the test ends. It shares the test's network namespace, unless
// namespaces has CLONE_NEWNET.
func Start(tb testing.TB, root string, namespaces uintptr) *Engine {
	tb.Helper()
	must := func(err error) {
		if err != nil {
			tb.Fatal(err)
		}
	}
	e := &Engine{group: "paddock-test-" + rand.Text()[:8], ended: make(chan struct{})}
	log, err := os.Create(filepath.Join(root, "dockerd.log"))
	must(err)
	defer log.Close()
	c := exec.Command("sh", "-ec", bootScript, "sh", root, "--cgroup-parent=/"+e.group)
	c.Env, c.Stdout, c.Stderr = Env(), log, log
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | namespaces, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	must(c.Start())
	e.pid = c.Process.Pid
	go func() { _ = c.Wait(); close(e.ended) }()
	tb.Cleanup(e.Stop)
	for {
		text, err := os.ReadFile(log.Name())
		must(err)
		if strings.Contains(string(text), "API listen on") {
			return e
		}
		select {
		case <-e.ended:
			tb.Fatalf("dockerd has ended:\n%s", text)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// Enter returns the command line that runs a program in the engine's namespaces.
func (e *Engine) Enter(program ...string) []string {
	return append([]string{"nsenter", "-t", strconv.Itoa(e.pid), "-m", "-p", "-n"}, program...)
}

// Socket returns the path at which programs outside the engine's namespaces reach its API.
func (e *Engine) Socket() string { return "/proc/" + strconv.Itoa(e.pid) + "/root/run/docker.sock" }

// Running reports whether dockerd has not ended.
func (e *Engine) Running() bool {
	select {
	case <-e.ended:
		return false
	default:
		return true
	}
}

// Stop ends dockerd, and waits for that.
func (e *Engine) Stop() {
	if e.Running() {
		_ = syscall.Kill(e.pid, syscall.SIGTERM) // it may have ended
	}
	<-e.ended
	removeCgroups(e.group)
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
