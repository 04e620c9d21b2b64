package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
)

// peer is a sandbox that the runtime alone runs, of the bundle that Paddock
// made for one of its own.
type peer struct {
	runsc, id, dir, netns string
	state                 string        // shared by all peers, as by our sandboxes: the runtime keeps a namespace there for reuse
	group                 *cgroup.Group // nil: it runs in none of its own
}

// withPeer prepares the bundle of the sandbox called id for a start without Paddock, calls do, and removes the peer.
// program, if any, runs in place of the guest.
func (r *rig) withPeer(ctx context.Context, id string, program []string, do func(*peer)) {
	p := &peer{
		runsc: filepath.Join(r.bin, "runsc"), id: fmt.Sprintf("b%024x", os.Getpid()),
		state: filepath.Join(r.Dir, "runsc"), dir: filepath.Join(r.Dir, "peer"), netns: fmt.Sprintf("paddock-bench-%d", os.Getpid()),
	}
	bench.Check(command(ctx, "ip", "netns", "add", p.netns))
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), waitTime)
		defer cancel()
		bench.Check(p.end(ctx))
	}()
	// The runtime has the same interfaces to take over as in a sandbox of ours. They lead nowhere.
	for _, line := range []string{"link set lo up", "link add eth0 type veth peer name far", "addr add 192.0.2.2/24 dev eth0", "link set eth0 up"} {
		bench.Check(command(ctx, "ip", append([]string{"-n", p.netns}, strings.Fields(line)...)...))
	}
	r.copyBundle(id, p, program)
	do(p)
}

// stockRunsc is the pinned gVisor without Paddock's changes.
func (o options) stockRunsc() string { return filepath.Join(o.peers, "runsc") }

// start is the runtime's own start: no journal, no limits, no waiting for the guest.
func (p *peer) start(ctx context.Context) {
	log := bench.Must(os.Create(filepath.Join(p.dir, "log")))
	defer log.Close()
	launch := exec.CommandContext
	if p.group != nil {
		launch = p.group.Command
	}
	c := launch(ctx, p.runsc, p.args("run", "-detach", "-bundle", p.dir, p.id)...)
	c.Stdout, c.Stderr = log, log // it is handed on to the sandbox, so it must be a file
	if err := c.Run(); err != nil {
		bench.Check(fmt.Errorf("runsc run: %w", err))
	}
}

// awaitGuest returns when the guest has logged that it listens.
func (p *peer) awaitGuest(ctx context.Context) {
	bench.Check(poll(ctx, time.Millisecond, func() bool {
		b, err := os.ReadFile(filepath.Join(p.dir, "log"))
		return err == nil && strings.Contains(string(b), "paddock-guest serves")
	}))
}

// exec runs /bin/true in the peer.
func (p *peer) exec(ctx context.Context) {
	bench.Check(command(ctx, p.runsc, p.args("exec", p.id, "/bin/true")...))
}

// args are the flags with which the cubelet runs a sandbox, and words.
func (p *peer) args(words ...string) []string {
	return append([]string{
		"--root", p.state, "--ignore-cgroups", "--network=sandbox", "--platform=systrap", "--allow-rootfs-tar-annotation", "--allow-suid", "--host-settings=ignore",
		fmt.Sprintf("--overlay2=root:dir=%s,size=%d", filepath.Join(p.dir, "upper"), writable),
	}, words...)
}

// copyBundle gives p the bundle of a sandbox of the rig's Paddock, in a
// network namespace of its own.
func (r *rig) copyBundle(id string, p *peer, program []string) {
	bench.Check(os.MkdirAll(filepath.Join(p.dir, "upper"), 0o700))
	var found []string
	for _, below := range []string{"bundle", "*/bundle"} {
		found = append(found, bench.Must(filepath.Glob(filepath.Join(r.Dir, "data", "cubelet", "*", id, below, "config.json")))...)
	}
	if len(found) != 1 {
		bench.Check(fmt.Errorf("%d bundles of sandbox %s", len(found), id))
	}
	var spec specs.Spec
	bench.Check(json.Unmarshal(bench.Must(os.ReadFile(found[0])), &spec))
	spec.Process.Env = append(spec.Process.Env, "PADDOCK_ANNOUNCE=1") // for awaitGuest
	if program != nil {
		spec.Process.Args = program
	}
	for i, n := range spec.Linux.Namespaces {
		if n.Type == specs.NetworkNamespace {
			spec.Linux.Namespaces[i].Path = "/run/netns/" + p.netns
		}
	}
	bench.Check(os.WriteFile(filepath.Join(p.dir, "config.json"), bench.Must(json.Marshal(spec)), 0o600))
}

// end removes the peer and all that it had.
func (p *peer) end(ctx context.Context) error {
	errs := []error{
		command(ctx, p.runsc, p.args("delete", "-force", p.id)...),
		command(ctx, "ip", "netns", "delete", p.netns),
	}
	if p.group != nil {
		errs = append(errs, p.group.Destroy(ctx))
	}
	return errors.Join(append(errs, os.RemoveAll(p.dir))...)
}

func command(ctx context.Context, name string, args ...string) error {
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}
