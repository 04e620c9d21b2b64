package main

import (
	"context"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
)

// marked creates a sandbox with a file that its clones must have.
func (r *rig) marked(ctx context.Context, q client.SandboxCreateRequest) string {
	id := r.add(ctx, q)
	bench.Check(r.exec(ctx, id, "/bin/sh", "-c", "echo >/mark"))
	return id
}

// fork times one call that clones a marked sandbox count times, and checks the clones.
func (r *rig) fork(ctx context.Context, id string, count int, into *samples) []string {
	var made client.SandboxBatchResponse
	into.take(func() {
		made = bench.Must(r.Master.CloneSandbox(ctx, client.CloneRequest{SandboxID: id, Count: count}))
	})
	ids := idsOf(made)
	if len(ids) != count {
		bench.Check(fmt.Errorf("got %d of %d clones", len(ids), count))
	}
	each(ctx, ids, func(ctx context.Context, id string) error { return r.exec(ctx, id, "/bin/sh", "-c", "read x </mark") })
	return ids
}

func idsOf(made client.SandboxBatchResponse) (ids []string) {
	for _, one := range made.Data {
		ids = append(ids, one.SandboxID)
	}
	return ids
}

// measureFork takes turns between a host whose pool has a standby runtime for each clone, and one without a pool.
func measureFork(ctx context.Context, o options) {
	size := fmt.Sprint(o.forkSize)
	withRig(ctx, o, []string{"up"}, []string{"PADDOCK_SANDBOX_SUBNET=10.236.0.0/22"}, func(bare *rig) {
		withRig(ctx, o, []string{"up"}, []string{
			"PADDOCK_SANDBOX_SUBNET=10.236.4.0/22", "PADDOCK_WARM_MEMORY_MIB=1000000",
			"PADDOCK_WARM_MIN_PER_TEMPLATE=" + size, "PADDOCK_WARM_MAX_PER_TEMPLATE=" + size, fmt.Sprint("PADDOCK_WARM_MAX_TOTAL=", 2*o.forkSize),
		}, func(pooled *rig) { compareForks(ctx, bare, pooled) })
	})
}

func compareForks(ctx context.Context, bare, pooled *rig) {
	size, models := bare.forkSize, map[*rig]string{bare: bare.marked(ctx, plain), pooled: pooled.marked(ctx, plain)}
	fork := func(r *rig, count int) (perClone time.Duration) {
		var took samples
		each(ctx, r.fork(ctx, models[r], count, &took), r.Master.DeleteSandbox)
		pooled.awaitMetric(ctx, "paddock_standby_runtimes", size) // nothing is timed during a refill
		time.Sleep(time.Second)                                   // nor while the kernel frees the networks
		return took[0] / time.Duration(count)
	}
	fork(pooled, 1) // starts the pool
	var cold, sustained, filled, single samples
	for range bare.fewRounds() {
		for range 3 {
			bench.Check(bare.Master.DeleteSandbox(ctx, bare.create(ctx, plain, &cold).SandboxID))
		}
		sustained, filled, single = append(sustained, fork(bare, size)), append(filled, fork(pooled, size)), append(single, fork(pooled, 1))
	}
	if failed := pooled.metric(ctx, `paddock_sandbox_starts_total{how="warm_failed"}`); failed != "" {
		bench.Check(fmt.Errorf("%s claims failed:\n%s", failed, pooled.Logs()))
	}
	bare.ratio("sandbox.clone_vs_cold", filled, cold, fmt.Sprintf("wall time per clone in a fork of %d, snapshot included, with the pool filled, over a cold create; bound 0.5", size))
	bare.ratio("sandbox.clone_vs_cold_sustained", sustained, cold, "the same without a pool, so that the fork creates every runtime")
	bare.median("sandbox.clone_single_ms", single, "a fork of one, snapshot included, with the pool filled")
}

// holdGiB leaves a process with 1 GiB of random bytes in its memory, blocked on a pipe.
const holdGiB = `mkdir -p /tmp; dd if=/dev/urandom bs=1024M count=1 iflag=fullblock 2>/dev/null </dev/null | { head -c 1 >/tmp/full; sleep 100000; } >/dev/null 2>&1 &
until [ -s /tmp/full ]; do sleep 0.1; done`

func measureResume(ctx context.Context, r *rig) {
	ids := [2]string{r.add(ctx, sized("1", "2Gi")), r.add(ctx, sized("1", "2Gi"))} // large, small
	bench.Check(r.exec(ctx, ids[0], "/bin/sh", "-c", holdGiB))
	r.await(ctx, "1 GiB in use", func() bool { return bench.Must(r.memory(ctx, ids[0])) >= 1<<30 })
	var resume, pause [2]samples
	for range r.fewRounds() {
		for i, id := range ids {
			pause[i].take(func() { bench.Must(r.Master.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})) })
			resume[i].take(func() {
				bench.Must(r.Master.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id}))
				bench.Check(r.answers(ctx, id))
			})
			// Loading or verification may continue in the background. The next sample must not pay for it.
			r.awaitIdle(ctx, "up", id)
		}
	}
	bench.Check(r.exec(ctx, ids[0], "/bin/sh", "-c", `grep -Eq '^VmRSS:\s+[0-9]{7} kB' /proc/[0-9]*/status`)) // it still holds the memory
	r.ratio("sandbox.resume_large_vs_small", resume[0], resume[1], "resume and /bin/true with 1 GiB in use, over an idle sandbox; bound 1.2")
	r.median("sandbox.pause_large_ms", pause[0], "with 1 GiB in use")
}
