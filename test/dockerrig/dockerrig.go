// Package dockerrig runs Debian's Docker and `paddock docker` side by side, with the real clients of both, for tests
// and benchmarks. `scripts/setup.sh docker-clients` installs what it needs.
//
// The engine changes the firewall, so the process must have a network namespace of its own.
package dockerrig

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerengine"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// Daemon is a server of Docker's API.
type Daemon struct {
	Host string // the value of DOCKER_HOST
	PID  int    // of `paddock docker`; 0 for the engine

	tb  testing.TB
	env []string // PATH comes first, and starts with the directory of the CLI
}

// Engine starts Debian's Docker, with runc, until the test ends. It shares the test's network namespace, so it can pull
// from a registry on loopback, and it publishes its ports there.
func Engine(tb testing.TB) *Daemon {
	tb.Helper()
	return startEngine(tb, tb.TempDir())
}

// EngineWithCompose is like [Engine], but its CLI has Compose and Buildx, and its containers can mount what is below dir.
func EngineWithCompose(tb testing.TB, dir string) *Daemon {
	tb.Helper()
	root := tb.TempDir()
	// The engine mounts dir at /shared/files, and a link there gives it the path that the clients know.
	testkit.Must(tb, os.MkdirAll(root+"/shared/files", 0o755))
	testkit.Must(tb, os.Symlink(dir, root+"/shared/files.source"))
	testkit.Must(tb, os.MkdirAll(root+filepath.Dir(dir), 0o755))
	testkit.Must(tb, os.Symlink("/shared/files", root+dir))
	d, config := startEngine(tb, root), tb.TempDir()
	testkit.Must(tb, os.Symlink(root+"/usr/libexec/docker/cli-plugins", config+"/cli-plugins"))
	d.env = append(d.env, "DOCKER_CONFIG="+config)
	return d
}

func startEngine(tb testing.TB, root string) *Daemon {
	tb.Helper()
	unpack(tb, root)
	engine := dockerengine.Start(tb, root, 0)
	d := &Daemon{Host: "unix://" + engine.Socket(), tb: tb, env: ClientEnv(tb)}
	tb.Cleanup(func() { // The engine would wait ten seconds for each container that ignores SIGTERM.
		if out, err := d.command(context.Background(), "sh", "-c", "docker ps -aq | xargs -r docker rm --force").CombinedOutput(); err != nil {
			tb.Logf("removing the engine's containers: %v: %s", err, out)
		}
	})
	return d
}

// Serve starts `paddock docker` with the flags, and without a command, until the test ends. The test fails if it then
// exits with an error, as it does after Paddock has failed for a container.
func Serve(tb testing.TB, c *cluster.Cluster, flags ...string) *Daemon {
	tb.Helper()
	cmd := c.CommandContext(context.Background(), append([]string{"docker"}, flags...)...)
	var stderr strings.Builder
	cmd.Stderr, cmd.SysProcAttr = &stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdout, err := cmd.StdoutPipe()
	testkit.Must(tb, err)
	testkit.Must(tb, cmd.Start())
	stop := sync.OnceValue(func() error {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		return cmd.Wait()
	})
	printed := bufio.NewReader(stdout)
	line, _ := printed.ReadString('\n') // an error leaves the line incomplete
	builder, _ := printed.ReadString('\n')
	host, ok := strings.CutPrefix(strings.TrimSpace(line), "export DOCKER_HOST=")
	if !ok {
		tb.Fatalf("paddock docker printed %q and ended with %v:\n%s", line, stop(), &stderr)
	}
	tb.Cleanup(func() {
		if err := stop(); err != nil {
			tb.Errorf("paddock docker: %v\n%s", err, &stderr)
		} else if tb.Failed() {
			tb.Logf("paddock docker:\n%s", &stderr)
		}
	})
	return &Daemon{Host: host, PID: cmd.Process.Pid, tb: tb, env: append(ClientEnv(tb), strings.Fields(strings.TrimPrefix(builder, "export "))...)}
}

// ClientEnv returns an environment with an empty home directory, in which `docker` is Debian's CLI, with its plugins. Its DOCKER_HOST
// names a socket that does not exist, so that no client falls back to the Docker of the machine.
func ClientEnv(tb testing.TB) []string {
	tb.Helper()
	home := tb.TempDir()
	unpack(tb, home, "./usr/bin/docker", "./usr/libexec/docker/cli-plugins")
	testkit.Must(tb, os.Mkdir(home+"/.docker", 0o755))
	testkit.Must(tb, os.Symlink(home+"/usr/libexec/docker/cli-plugins", home+"/.docker/cli-plugins"))
	path := home + "/usr/bin:" + filepath.Dir(service.Python(tb)) + ":/usr/bin:/bin"
	return []string{"PATH=" + path, "HOME=" + home, "LANG=C.UTF-8", "DOCKER_HOST=unix://" + home + "/absent"}
}

// unpack extracts the engine's root file system, or only the given members of it.
func unpack(tb testing.TB, dir string, members ...string) {
	tb.Helper()
	archive := filepath.Join(service.Downloaded(tb, "docker-engine.sh"), "engine.tar")
	if out, err := exec.CommandContext(tb.Context(), "tar", append([]string{"-xf", archive, "-C", dir}, members...)...).CombinedOutput(); err != nil {
		tb.Fatalf("unpacking %s: %v: %s", archive, err, out)
	}
}

// Command returns a command whose Docker clients talk to the daemon. It is killed when the test ends.
func (d *Daemon) Command(program string, args ...string) *exec.Cmd {
	return d.command(d.tb.Context(), program, args...)
}

func (d *Daemon) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = d.Env()
	return cmd
}

// Env returns the variables with which Docker's clients talk to the daemon.
func (d *Daemon) Env() []string { return append(slices.Clone(d.env), "DOCKER_HOST="+d.Host) }

// CLI returns the path of Debian's `docker`.
func (d *Daemon) CLI() string {
	dir, _, _ := strings.Cut(strings.TrimPrefix(d.env[0], "PATH="), ":")
	return filepath.Join(dir, "docker")
}

// EditArguments returns the same daemon with a CLI that first runs some lines of shell, which may change its arguments.
func (d *Daemon) EditArguments(lines string) *Daemon {
	d.tb.Helper()
	dir, edited := d.tb.TempDir(), *d
	testkit.Must(d.tb, os.WriteFile(filepath.Join(dir, "docker"), fmt.Appendf(nil, "#!/bin/bash\n%s\nexec %q \"$@\"\n", lines, d.CLI()), 0o700))
	edited.env = append([]string{"PATH=" + dir + ":/usr/bin:/bin"}, d.env[1:]...)
	return &edited
}

// Docker is [Daemon.Command] for Debian's CLI.
func (d *Daemon) Docker(args ...string) *exec.Cmd { return d.Command(d.CLI(), args...) }

// Must runs Debian's CLI, ends the test if that fails, and returns the standard output.
func (d *Daemon) Must(args ...string) string {
	d.tb.Helper()
	cmd := d.Docker(args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		d.tb.Fatalf("docker %q: %v\n%s%s", args, err, out, &stderr)
	}
	return string(out)
}

// Python is [Daemon.Command] for a Python that has Docker's library.
func (d *Daemon) Python(args ...string) *exec.Cmd {
	d.tb.Helper()
	packages := service.Tool("docker-py")
	if _, err := os.Stat(packages); err != nil {
		d.tb.Fatalf("Docker's Python library is missing: run scripts/setup.sh docker-clients: %v", err)
	}
	cmd := d.Command(service.Python(d.tb), append([]string{"-B"}, args...)...)
	cmd.Env = append(cmd.Env, "PYTHONPATH="+packages)
	return cmd
}

// Wrap returns `paddock docker FLAGS -- COMMAND`, with the environment of [ClientEnv]. It is killed when the test ends.
func Wrap(tb testing.TB, c *cluster.Cluster, flags []string, command ...string) *exec.Cmd {
	tb.Helper()
	cmd := c.CommandContext(tb.Context(), slices.Concat([]string{"docker"}, flags, []string{"--"}, command)...)
	cmd.Env = slices.DeleteFunc(cmd.Env, func(entry string) bool { return !strings.HasPrefix(entry, "PADDOCK_") })
	cmd.Env = append(cmd.Env, ClientEnv(tb)...)
	return cmd
}
