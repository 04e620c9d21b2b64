package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/leftovers"
)

// leakKinds gives each kind's figure the words with which its findings begin.
var leakKinds = []struct {
	name   string
	begins []string
}{
	{"processes", []string{"process"}},
	{"mounts", []string{"mount"}},
	{"loop_devices", []string{"loop"}},
	{"namespaces", []string{"network"}},
	{"links", []string{"link"}},
	{"nft_rules", []string{"nft"}},
	{"cgroups", []string{"cgroup"}},
	{"files", []string{"file", "directory"}},
	{"rows", []string{"row"}},
}

func countKind(found, begins []string) (n int) {
	for _, one := range found {
		if word, _, _ := strings.Cut(one, " "); slices.Contains(begins, word) {
			n++
		}
	}
	return n
}

// churn creates and deletes sandboxes while their cubelet is killed.
type churn struct {
	*rig
	idleRules    []string // the lines of the nft table before the first sandbox
	snapshot     string   // with memory, if the driver has that
	done, failed atomic.Int64
	kills        int
}

func measureLeaks(ctx context.Context, o options) {
	roles, env := []string{"master", "templatecenter", "cubelet"}, []string{"PADDOCK_WARM_MAX_PER_TEMPLATE=2"}
	withRig(ctx, o, roles, env, func(r *rig) {
		c := &churn{rig: r}
		c.idleRules = bench.Must(c.rules(ctx))
		c.calibrate(ctx)
		c.run(ctx)
		found := bench.Must(c.leaks(ctx))
		n := int(c.done.Load())
		r.report("sandbox.leaks", float64(len(found)), "count", n, fmt.Sprintf(
			"after %d of %d cycles under %s, %d kill -9 of the cubelet, %d more creates refused or cut off; bound 0",
			n, r.cycles, r.driver, c.kills, c.failed.Load()))
		for _, k := range leakKinds {
			r.report("sandbox.leaks."+k.name, float64(countKind(found, k.begins)), "count", n, "bound 0")
		}
		if len(found) > 0 {
			bench.Check(fmt.Errorf("left behind:\n%s", strings.Join(found, "\n")))
		}
	})
}

// ruled asks for a sandbox with firewall rules of its own. It sends nothing.
func ruled() client.SandboxCreateRequest {
	q := sized("250m", "128Mi")
	q.Network = &client.NetworkConfig{AllowOut: []string{"198.51.100.0/24"}}
	return q
}

// calibrate proves that a zero means something: a live sandbox must show in every kind.
func (c *churn) calibrate(ctx context.Context) {
	id := c.add(ctx, ruled())
	found := bench.Must(c.look(ctx))
	for _, k := range leakKinds {
		if countKind(found, k.begins) == 0 {
			bench.Check(fmt.Errorf("the count is blind: a live sandbox shows no %s", k.name))
		}
	}
	if c.driver == "runsc" {
		c.snapshot = bench.Must(c.Master.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: id})).SnapshotID
	}
	bench.Check(c.Master.DeleteSandbox(ctx, id))
}

// run does the cycles, and kills the cubelet at random moments of them.
func (c *churn) run(ctx context.Context) {
	const clients = 4
	going, stop := context.WithTimeout(ctx, c.limit)
	var all sync.WaitGroup
	defer all.Wait()
	defer stop()
	var begun atomic.Int64
	for range clients {
		all.Go(func() {
			for going.Err() == nil && begun.Add(1) <= int64(c.cycles) {
				if poll(going, 200*time.Millisecond, func() bool { return c.cycle(ctx) }) != nil || c.done.Add(1) == int64(c.cycles) {
					stop()
				}
			}
		})
	}
	for {
		next := c.done.Load() + rand.Int64N(int64(2*c.killEvery))
		if rand.N(8) == 0 {
			next = 0 // again at once, while it recovers
		}
		for going.Err() == nil && c.done.Load() < next {
			time.Sleep(10 * time.Millisecond)
		}
		if backoff.Sleep(going, rand.N(300*time.Millisecond)) != nil {
			bench.Check(ctx.Err())
			return
		}
		p := c.Process("cubelet")
		if p.Kill(); !p.Killed() {
			bench.Check(fmt.Errorf("the cubelet ended by itself: %s\n%s", p.State(), c.Logs()))
		}
		c.Launch("cubelet")
		c.kills++
	}
}

// cycle reports whether a sandbox was made. It does not clean up after a failed create or repeat a failed
// delete: Paddock must finish both by itself.
func (c *churn) cycle(ctx context.Context) bool {
	q := ruled()
	if rand.N(4) > 0 {
		q.Network = nil
	}
	box, err := c.Master.CreateSandbox(ctx, q)
	if err != nil {
		c.failed.Add(1)
		return false
	}
	if c.snapshot != "" && rand.N(8) == 0 { // keeps standby runtimes in use
		if restored, err := c.Master.CreateSandbox(ctx, client.SandboxCreateRequest{SnapshotID: c.snapshot}); err == nil {
			_ = c.Master.DeleteSandbox(ctx, restored.SandboxID) // as below
		}
	}
	_ = c.Master.DeleteSandbox(ctx, box.SandboxID) // a delete that is lost shows as a leak
	return true
}

// leaks counts twice: under the running cubelet, whose stop would sweep leaks away, and after that stop.
func (c *churn) leaks(ctx context.Context) (found []string, err error) {
	if c.snapshot != "" {
		bench.Check(c.Master.DeleteSnapshot(ctx, c.snapshot))
	}
	deleted := false
	_ = poll(ctx, 500*time.Millisecond, func() bool { // what is there when the time is over has leaked
		deleted = deleted || c.Master.DeleteTemplate(ctx, template) == nil // empties the warm pool
		found, err = c.look(ctx)
		return err == nil && deleted && len(found) == 0
	})
	c.Stop("cubelet")
	if err := errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	c.idleRules = nil
	after, err := c.look(ctx)
	_, ofHost, late := leftovers.Find(c.DataDir)
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(found, after, ofHost)))), errors.Join(err, late)
}

// look lists what the sandboxes of this rig have on the machine and in the database.
func (c *churn) look(ctx context.Context) ([]string, error) {
	found, _, err := leftovers.Find(c.DataDir)
	if err != nil {
		return nil, err
	}
	// Leftovers knows a process by its arguments; those inside a sandbox show by their cgroup alone.
	groups, err := filepath.Glob("/proc/[0-9]*/cgroup")
	if err != nil {
		return nil, err
	}
	for _, file := range groups {
		b, err := os.ReadFile(file)
		name := "process " + filepath.Base(filepath.Dir(file)) + ":"
		known := func(s string) bool { return strings.HasPrefix(s, name) }
		if err == nil && strings.Contains(string(b), "/paddock-"+cubelet.Tag(c.DataDir)+"/") && !slices.ContainsFunc(found, known) {
			found = append(found, name+" in the cgroup of a sandbox")
		}
	}
	rules, err := c.rules(ctx)
	if err != nil {
		return nil, err
	}
	idle := slices.Clone(c.idleRules)
	for _, line := range rules {
		if i := slices.IndexFunc(idle, func(old string) bool { return sameRule(old, line) }); i >= 0 {
			idle = slices.Delete(idle, i, i+1)
		} else {
			found = append(found, "nft "+strings.TrimSpace(line))
		}
	}
	rows, err := c.Master.ListSandboxes(ctx, client.SandboxQuery{})
	for _, s := range rows {
		found = append(found, "row "+s.SandboxID+" "+s.Status)
	}
	return found, err
}

// sameRule ignores the group of a log rule, which each cubelet process chooses when it starts.
func sameRule(a, b string) bool {
	a, _, _ = strings.Cut(a, `" group `)
	b, _, _ = strings.Cut(b, `" group `)
	return a == b
}

// rules returns the lines of the rig's nft table; none when there is no table.
func (c *churn) rules(ctx context.Context) ([]string, error) {
	list := exec.CommandContext(ctx, "nft", "--stateless", "list", "table", "inet", "paddock_"+cubelet.Tag(c.DataDir))
	list.Env = append(os.Environ(), "LC_ALL=C")
	switch out, err := list.CombinedOutput(); {
	case err == nil:
		// The rate limits of the egress log expire by themselves.
		return slices.DeleteFunc(slices.Collect(strings.Lines(string(out))), func(line string) bool { return strings.Contains(line, "burst 500 packets") }), nil
	case strings.Contains(string(out), "No such file or directory"):
		return nil, nil
	default:
		return nil, fmt.Errorf("nft list table: %w: %s", err, out)
	}
}
