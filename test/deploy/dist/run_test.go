package dist

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// system runs the tarball's programs with default settings and an empty data directory.
type system struct {
	t         *testing.T
	dir, data string
}

func newSystem(t *testing.T) system {
	t.Helper()
	dir, _ := unpack(t, "amd64")
	return system{t, dir, filepath.Join(t.TempDir(), "data")}
}

func (s system) run(script string, env ...string) string {
	s.t.Helper()
	return shell(s.t, s.dir, script, append(env, "PADDOCK_DATA_DIR="+s.data)...)
}

// start runs `paddock COMMAND` until the test ends, and returns its process id.
func (s system) start(command string, env ...string) int {
	s.t.Helper()
	c := exec.Command(filepath.Join(s.dir, "bin/paddock"), command)
	var log strings.Builder
	c.Dir, c.Env, c.Stderr = "/", []string{"PADDOCK_DATA_DIR=" + s.data, "PADDOCK_ON_STOP=kill", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}, &log
	c.Env = append(c.Env, env...)
	if err := c.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		_ = c.Process.Signal(syscall.SIGTERM) // Wait reports an earlier end
		if err := c.Wait(); err != nil || s.t.Failed() {
			s.t.Errorf("paddock %s: %v\n%s", command, err, log.String())
		}
	})
	return c.Process.Pid
}

// await repeats a script until it succeeds.
func (s system) await(script string) {
	s.t.Helper()
	testkit.Eventually(s.t, script, func() bool { return s.run("{ "+script+"; } >/dev/null || echo no") == "" })
}

const hostIsHealthy = `[[ $(bin/paddock host list) = *healthy* ]]`

// mainJob builds a template with the given client, and runs a command in a sandbox of it.
func (s system) mainJob(client, image string) {
	s.t.Helper()
	got := s.run(`"$P" tpl create-from-image --image "$IMAGE" --alias first >&2
		"$P" sandbox exec "$("$P" sandbox create first)" -- uname`, "P="+client, "IMAGE="+image)
	if got != "Linux" {
		s.t.Errorf("uname printed %q", got)
	}
}

func (s system) expectSmall(command string, pid int) {
	s.t.Helper()
	var megabytes int
	defer func() { s.t.Logf("idle memory (resident) of paddock %s: %d MB", command, megabytes) }()
	// A build's buffers are freed only after it has ended.
	testkit.Eventually(s.t, "paddock "+command+" to need less than 100 MB", func() bool {
		kib, err := strconv.Atoi(s.run(fmt.Sprintf(`awk '$1 == "VmRSS:" {print $2}' /proc/%d/status`, pid)))
		megabytes = kib << 10 / 1e6
		return err == nil && megabytes < 100
	})
}

// busybox returns an image, or skips the test before it starts a registry.
func busybox(t *testing.T) string {
	t.Helper()
	needPackage(t)
	return service.BusyboxImage(t, service.Registry(t), "uname")
}

func TestMainJobFromTheTarball(t *testing.T) {
	image := busybox(t)
	began := time.Now()
	since := func() time.Duration { return time.Since(began).Round(10 * time.Millisecond) }
	s := newSystem(t)
	unpacked := since()
	pid := s.start("up")
	s.await(hostIsHealthy)
	healthy := since()
	s.mainJob("bin/paddock", image)
	t.Logf("from the tarball: unpacked at %s, a healthy host at %s, the first command in a sandbox at %s", unpacked, healthy, since())
	s.expectSmall("up", pid)
}

func TestMainJobWithOneProcessPerRole(t *testing.T) {
	image, s := busybox(t), newSystem(t)
	pids := map[string]int{"master": s.start("master")}
	s.await("bin/paddock host list") // the master has created the secrets that the others share
	roles := []string{"master", "templatecenter", "cubelet", "proxy", "e2b", "cloud", "controller"}
	for _, role := range roles[1:] {
		pids[role] = s.start(role)
		if role == "cloud" {
			s.await("bin/paddock workspace list")
		}
	}
	s.await(hostIsHealthy)
	s.mainJob("bin/paddock", image)
	for _, role := range roles {
		s.expectSmall(role, pids[role])
	}
}

// Git fetches the module from this repository, and the dependencies come from the module cache.
// An overlay keeps that cache unchanged.
func TestGoInstallGivesAClient(t *testing.T) {
	image, s := busybox(t), newSystem(t)
	bin := t.TempDir()
	shell(t, repository, `export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$PWD.insteadOf" GIT_CONFIG_VALUE_0=https://$MODULE
		export GOMODCACHE=$(go env GOMODCACHE) GOPROXY=off GONOPROXY=$MODULE GOSUMDB=off
		cd "$SCRATCH" && mkdir upper work
		unshare --mount sh -ec 'mount -t overlay -o "lowerdir=$GOMODCACHE,upperdir=upper,workdir=work" modules "$GOMODCACHE"
			go install -trimpath $MODULE/cmd/paddock@latest'`,
		"MODULE=github.com/paddock-dev/paddock", "GOBIN="+bin, "SCRATCH="+t.TempDir())
	client := filepath.Join(bin, "paddock")
	if got := s.run(`"$P" --version`, "P="+client); !strings.Contains(got, " v") {
		t.Errorf("--version printed %q, not the module's version", got)
	}
	report := s.run(`! "$P" doctor`, "P="+client, "PATH=/usr/sbin:/usr/bin:/sbin:/bin")
	for _, check := range []string{"runtime", "guest"} {
		if !regexp.MustCompile(`FAILED +` + check + ` .*works as a client.*\.deb.*make install`).MatchString(report) {
			t.Errorf("doctor does not say how to get the %s:\n%s", check, report)
		}
	}
	s.start("up")
	s.await(hostIsHealthy)
	s.mainJob(client, image)
}
