package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
)

const (
	mb       = 1e6
	idleTime = 300 * time.Millisecond // passes before an idle sandbox's memory is read
)

// memory is what the cgroups of sandboxes are charged, in bytes: runtime, guest and kernel memory, less inactive file cache.
func (r *rig) memory(ctx context.Context, ids ...string) (sum int64, err error) {
	for some := range slices.Chunk(ids, 50) {
		list, err := r.Master.GetSandboxUsage(ctx, some...)
		if err != nil {
			return 0, err
		}
		if len(list) != len(some) {
			return 0, fmt.Errorf("only %d of %d sandboxes report their usage", len(list), len(some))
		}
		for _, u := range list {
			sum += u.MemBytes
		}
	}
	return sum, nil
}

func measureIdle(ctx context.Context, r *rig) {
	model := r.add(ctx, plain) // it is charged the file cache that all share
	parent := bench.Must(cgroup.Open(fmt.Sprintf("paddock-bench-%d", os.Getpid())))
	bench.Cleanup(parent.Remove)
	ours, theirs := make([]int64, r.rounds), make([]int64, r.rounds)
	for i := range r.rounds {
		id := r.add(ctx, plain)
		r.withPeer(ctx, model, []string{"/bin/busybox", "sleep", "600"}, func(p *peer) {
			p.group = parent.Group(p.id)
			bench.Check(p.group.Create(cgroup.Limits{}))
			p.start(ctx)
			bench.Check(backoff.Sleep(ctx, idleTime))
			theirs[i] = p.group.Usage().MemBytes
			ours[i] = bench.Must(r.memory(ctx, id))
		})
	}
	r.report("sandbox.idle_overhead_mb", float64(bench.Median(ours))/mb, "MB", r.rounds, "all that the cgroup of an idle sandbox is charged")
	r.report("sandbox.idle_runtime_mb", float64(bench.Median(theirs))/mb, "MB", r.rounds, "the peer: runsc alone, with sleep in place of the guest")
}

// resident is the resident memory of `paddock up`, in bytes.
func (r *rig) resident() int64 {
	statm := bench.Must(os.ReadFile(fmt.Sprintf("/proc/%d/statm", r.Process("up").PID)))
	var size, pages int64
	bench.Must(fmt.Sscan(string(statm), &size, &pages))
	return pages * int64(os.Getpagesize())
}

// measureDensity adds sandboxes until the budget is full. Nothing is extrapolated: those it reports ran at once,
// and each answered after the last one was made.
func measureDensity(ctx context.Context, r *rig) {
	budget, until := int64(r.densityMiB)<<20, time.Now().Add(r.limit)
	var ids []string
	var used, one int64
	weigh := func() {
		boxes := bench.Must(r.memory(ctx, ids...))
		used, one = boxes+r.resident(), max(1, boxes/int64(max(1, len(ids))))
	}
	limit := "memory"
	for more := 1; more > 0; more = min(4*runtime.NumCPU(), int((budget-used)/one)) {
		if time.Now().After(until) {
			limit = "-time, NOT by memory"
			break
		}
		made, err := r.Master.CreateSandboxes(ctx, client.SandboxBatchRequest{SandboxCreateRequest: sized("50m", "64Mi"), Count: more})
		if err != nil {
			limit = "a failed create, NOT by memory: " + err.Error()
			break
		}
		ids = append(ids, idsOf(made)...)
		weigh()
	}
	each(ctx, ids, r.answers)
	weigh()
	for used > budget && len(ids) > 0 { // answering has taken memory, too
		over := min(len(ids), int((used-budget)/one)+1)
		each(ctx, ids[:over], r.Master.DeleteSandbox)
		ids = ids[over:]
		weigh()
	}
	r.report("sandbox.density", float64(len(ids)), "count", 1, fmt.Sprintf(
		"live at once under %s, each answered an exec; %d of %d MiB with Paddock's own; limited by %s", r.driver, used>>20, r.densityMiB, limit))
	each(ctx, ids, r.Master.DeleteSandbox) // hundreds may take longer than the cubelet has for its stop
}
