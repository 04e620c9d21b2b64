package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
)

// firstCommand times a create and /bin/true in the new sandbox, then deletes the sandbox. If warm, it waits for a full
// pool before and after, so that no sample pays for a refill that another caused.
func (r *rig) firstCommand(ctx context.Context, warm bool, into *samples) {
	r.awaitPool(ctx, warm)
	var box client.SandboxResponse
	into.take(func() {
		box = bench.Must(r.Master.CreateSandbox(ctx, plain))
		bench.Check(r.answers(ctx, box.SandboxID))
	})
	checkStart(box, warm)
	bench.Check(r.Master.DeleteSandbox(ctx, box.SandboxID))
	r.awaitPool(ctx, warm)
}

func measureFirstCommand(ctx context.Context, r *rig) {
	r.add(ctx, plain) // keeps the template mounted
	var ours, theirs samples
	r.withPeer(ctx, r.anyBundle(), nil, func(p *peer) {
		p.runsc = r.stockRunsc()
		p.start(ctx)
		p.awaitGuest(ctx)
		p.exec(ctx) // the peer's slower first exec does not count
		for range r.rounds {
			r.firstCommand(ctx, true, &ours)
			theirs.take(func() { p.exec(ctx) })
		}
	})
	r.ratio("sandbox.first_command_vs_exec", ours, theirs, "a warm create and /bin/true, over `runsc exec` of stock gVisor in a running sandbox; bound 1.0")
}

// anyBundle returns the name of a booted sandbox's directory. A sandbox from the pool keeps the name that it had there.
func (r *rig) anyBundle() string {
	found := bench.Must(filepath.Glob(filepath.Join(r.DataDir, "cubelet", "*", "*", "runtime", "pid")))
	if len(found) == 0 {
		bench.Check(errors.New("no sandbox has booted"))
	}
	return filepath.Base(filepath.Dir(filepath.Dir(found[0])))
}

// measureContainerd compares the time to the first command with that of stock runsc under containerd.
func measureContainerd(ctx context.Context, o options) {
	for _, kind := range []string{"cold", "warm"} {
		var env []string
		if kind == "warm" {
			env = pool(1)
		}
		var ours, theirs samples
		withRig(ctx, o, []string{"up"}, env, func(r *rig) {
			r.add(ctx, plain) // keeps the template mounted
			r.withContainerd(ctx, func(c containerd) {
				c.firstCommand(ctx, new(samples)) // fills the page cache
				for range r.rounds {
					r.firstCommand(ctx, kind == "warm", &ours)
					c.firstCommand(ctx, &theirs)
				}
			})
		})
		o.ratio("sandbox.first_command_vs_containerd."+kind, ours, theirs, "a "+kind+" create and /bin/true, over `ctr run -d` and `ctr task exec` with stock runsc")
	}
}

// containerd is a private containerd that runs stock runsc through its runc shim, as Docker does. Its containers get an
// unpacked root, no limits and no network, so it does less than Paddock does.
type containerd struct {
	options
	dir string
}

func (r *rig) withContainerd(ctx context.Context, do func(containerd)) {
	c := containerd{r.options, filepath.Join(r.Dir, "containerd")}
	config := fmt.Sprintf("version = 2\nroot = %q\nstate = %q\ndisabled_plugins = [%q, %q]\n[grpc]\naddress = %q\n",
		c.path("root"), c.path("state"), "io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt", c.path("socket"))
	unpack(ctx, workload.Busybox, c.path("rootfs"))
	bench.Check(os.WriteFile(c.path("config"), []byte(config), 0o600))
	// Shims put their sockets into /run, whatever the configuration says.
	server := exec.CommandContext(context.WithoutCancel(ctx), "unshare", "--mount", "sh", "-c", `mount -t tmpfs run /run && exec containerd -c "$0"`, c.path("config"))
	server.Env = append(os.Environ(), "PATH="+r.peers+":"+os.Getenv("PATH"))
	server.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	bench.Must(os.Stat(filepath.Join(r.peers, "containerd")))
	bench.Check(server.Start())
	defer func() { bench.Check(errors.Join(server.Process.Signal(syscall.SIGTERM), server.Wait())) }()
	bench.Check(poll(ctx, 50*time.Millisecond, func() bool { return c.ctr(ctx, "version") == nil }))
	do(c)
}

func (c containerd) path(name string) string { return filepath.Join(c.dir, name) }

func (c containerd) ctr(ctx context.Context, args ...string) error {
	return command(ctx, filepath.Join(c.peers, "ctr"), append([]string{"--address", c.path("socket")}, args...)...)
}

func (c containerd) firstCommand(ctx context.Context, into *samples) {
	id := fmt.Sprintf("paddock-bench-%d", os.Getpid())
	defer func() {
		ctx := context.WithoutCancel(ctx)
		bench.Check(errors.Join(c.ctr(ctx, "task", "delete", "--force", id), c.ctr(ctx, "container", "delete", id)))
	}()
	into.take(func() {
		bench.Check(c.ctr(ctx, "run", "-d", "--null-io", "--runc-binary", c.stockRunsc(), "--cgroup", "/"+id,
			"--rootfs", c.path("rootfs"), id, "/bin/busybox", "sleep", "600"))
		bench.Check(c.ctr(ctx, "task", "exec", "--fifo-dir", c.path("fifo"), "--exec-id", "first", id, "/bin/true"))
	})
}
