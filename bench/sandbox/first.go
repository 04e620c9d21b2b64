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

	"github.com/paddock-dev/paddock/client"
)

// firstCommand times a create and /bin/true in the new sandbox, then deletes the sandbox. If warm, it waits for a full
// pool before and after, so that no sample pays for a refill that another caused.
func (r *rig) firstCommand(ctx context.Context, warm bool, into *samples) error {
	if err := r.awaitPool(ctx, warm); err != nil {
		return err
	}
	var box client.SandboxResponse
	if err := into.take(func() (err error) {
		if box, err = r.api.CreateSandbox(ctx, plain); err != nil {
			return err
		}
		return r.answers(ctx, box.SandboxID)
	}); err != nil {
		return err
	}
	if _, cold := box.ExtInfo["step-runtime"]; cold == warm {
		return fmt.Errorf("sandbox %s: started cold: %t, but the pool is on: %t", box.SandboxID, cold, warm)
	}
	return errors.Join(r.api.DeleteSandbox(ctx, box.SandboxID), r.awaitPool(ctx, warm))
}

func measureFirstCommand(ctx context.Context, r *rig) error {
	if _, err := r.api.CreateSandbox(ctx, plain); err != nil { // keeps the template mounted
		return err
	}
	bundle, err := r.anyBundle()
	if err != nil {
		return err
	}
	var ours, theirs samples
	err = r.withPeer(ctx, bundle, nil, func(p *peer) error {
		p.runsc = r.stockRunsc()
		run := func() error { return command(ctx, p.runsc, p.args("exec", p.id, "/bin/true")...) }
		if err := p.start(ctx); err != nil {
			return err
		}
		if err := errors.Join(p.awaitGuest(ctx), run()); err != nil { // the peer's slower first exec does not count
			return err
		}
		for range r.rounds {
			if err := errors.Join(r.firstCommand(ctx, true, &ours), theirs.take(run)); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		r.ratio("sandbox.first_command_vs_exec", ours, theirs, "a warm create and /bin/true, over `runsc exec` of stock gVisor in a running sandbox; bound 1.0")
	}
	return err
}

// anyBundle returns the name of a booted sandbox's directory. A sandbox from the pool keeps the name that it had there.
func (r *rig) anyBundle() (string, error) {
	found, err := filepath.Glob(filepath.Join(r.data, "cubelet", "*", "*", "runtime", "pid"))
	if err != nil || len(found) == 0 {
		return "", errors.Join(errors.New("no sandbox has booted"), err)
	}
	return filepath.Base(filepath.Dir(filepath.Dir(found[0]))), nil
}

// measureContainerd compares the time to the first command with that of stock runsc under containerd.
func measureContainerd(ctx context.Context, o options) error {
	for _, kind := range []string{"cold", "warm"} {
		var env []string
		if kind == "warm" {
			env = pool(1)
		}
		var ours, theirs samples
		if err := withRig(ctx, o, []string{"up"}, env, func(ctx context.Context, r *rig) error {
			if _, err := r.api.CreateSandbox(ctx, plain); err != nil { // keeps the template mounted
				return err
			}
			return r.withContainerd(ctx, func(c containerd) error {
				if err := c.firstCommand(ctx, new(samples)); err != nil { // fills the page cache
					return err
				}
				for range r.rounds {
					if err := errors.Join(r.firstCommand(ctx, kind == "warm", &ours), c.firstCommand(ctx, &theirs)); err != nil {
						return err
					}
				}
				return nil
			})
		}); err != nil {
			return err
		}
		o.ratio("sandbox.first_command_vs_containerd."+kind, ours, theirs, "a "+kind+" create and /bin/true, over `ctr run -d` and `ctr task exec` with stock runsc")
	}
	return nil
}

// containerd is a private containerd that runs stock runsc through its runc shim, as Docker does. Its containers get an
// unpacked root, no limits and no network, so it does less than Paddock does.
type containerd struct {
	options
	dir string
}

func (r *rig) withContainerd(ctx context.Context, do func(containerd) error) error {
	c := containerd{r.options, filepath.Join(r.dir, "containerd")}
	config := fmt.Sprintf("version = 2\nroot = %q\nstate = %q\ndisabled_plugins = [%q, %q]\n[grpc]\naddress = %q\n",
		c.path("root"), c.path("state"), "io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt", c.path("socket"))
	if err := errors.Join(unpack(ctx, busybox, c.path("rootfs")), os.WriteFile(c.path("config"), []byte(config), 0o600)); err != nil {
		return err
	}
	// Shims put their sockets into /run, whatever the configuration says.
	server := exec.CommandContext(context.WithoutCancel(ctx), "unshare", "--mount", "sh", "-c", `mount -t tmpfs run /run && exec containerd -c "$0"`, c.path("config"))
	server.Env = append(os.Environ(), "PATH="+r.peers+":"+os.Getenv("PATH"))
	server.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err := os.Stat(filepath.Join(r.peers, "containerd")); err != nil {
		return err
	}
	if err := server.Start(); err != nil {
		return err
	}
	err := poll(ctx, 50*time.Millisecond, func() bool { return c.ctr(ctx, "version") == nil })
	if err == nil {
		err = do(c)
	}
	return errors.Join(err, server.Process.Signal(syscall.SIGTERM), server.Wait())
}

func (c containerd) path(name string) string { return filepath.Join(c.dir, name) }

func (c containerd) ctr(ctx context.Context, args ...string) error {
	return command(ctx, filepath.Join(c.peers, "ctr"), append([]string{"--address", c.path("socket")}, args...)...)
}

func (c containerd) firstCommand(ctx context.Context, into *samples) error {
	id := fmt.Sprintf("paddock-bench-%d", os.Getpid())
	err := into.take(func() error {
		if err := c.ctr(ctx, "run", "-d", "--null-io", "--runc-binary", c.stockRunsc(), "--cgroup", "/"+id,
			"--rootfs", c.path("rootfs"), id, "/bin/busybox", "sleep", "600"); err != nil {
			return err
		}
		return c.ctr(ctx, "task", "exec", "--fifo-dir", c.path("fifo"), "--exec-id", "first", id, "/bin/true")
	})
	ctx = context.WithoutCancel(ctx)
	return errors.Join(err, c.ctr(ctx, "task", "delete", "--force", id), c.ctr(ctx, "container", "delete", id))
}
