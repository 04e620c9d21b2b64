package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
)

const forkSize = 20

// marked creates a sandbox with a file that its clones must have.
func (r *rig) marked(ctx context.Context, q client.SandboxCreateRequest) (string, error) {
	box, err := r.api.CreateSandbox(ctx, q)
	if err != nil {
		return "", err
	}
	return box.SandboxID, r.exec(ctx, box.SandboxID, "/bin/sh", "-c", "echo >/mark")
}

// fork times one call that clones a marked sandbox count times, and checks the clones.
func (r *rig) fork(ctx context.Context, id string, count int, into *samples) ([]string, error) {
	var made client.SandboxBatchResponse
	if err := into.take(func() (err error) {
		made, err = r.api.CloneSandbox(ctx, client.CloneRequest{SandboxID: id, Count: count})
		return err
	}); err != nil {
		return nil, err
	}
	ids := idsOf(made)
	if len(ids) != count {
		return nil, fmt.Errorf("got %d of %d clones", len(ids), count)
	}
	return ids, each(ctx, ids, func(ctx context.Context, id string) error { return r.exec(ctx, id, "/bin/busybox", "cat", "/mark") })
}

func idsOf(made client.SandboxBatchResponse) (ids []string) {
	for _, one := range made.Data {
		ids = append(ids, one.SandboxID)
	}
	return ids
}

func measureClone(ctx context.Context, r *rig) error {
	model, err := r.marked(ctx, sized("250m", "128Mi"))
	if err != nil {
		return err
	}
	var wall samples
	if _, err := r.fork(ctx, model, r.clones, &wall); err != nil {
		return err
	}
	r.median(fmt.Sprintf("sandbox.clone_%d_wall_ms", r.clones), wall, "one call, snapshot included, without a first command; "+r.driver)
	return nil
}

func measureFork(ctx context.Context, r *rig) error {
	model, err := r.marked(ctx, plain)
	if err != nil {
		return err
	}
	var perClone, cold samples
	for round := range r.fewRounds() {
		for range 3 {
			if err := r.createAndDelete(ctx, &cold); err != nil {
				return err
			}
		}
		ids, err := r.fork(ctx, model, forkSize, &perClone)
		if err := errors.Join(err, each(ctx, ids, r.api.DeleteSandbox)); err != nil {
			return err
		}
		perClone[round] /= forkSize
	}
	r.ratio("sandbox.clone_vs_cold", perClone, cold, "wall time per clone in a fork of 20, snapshot included, over a cold create; bound 0.5")
	return nil
}

// createAndDelete times a create, and deletes the sandbox.
func (r *rig) createAndDelete(ctx context.Context, into *samples) error {
	box, err := r.create(ctx, plain, into)
	if err != nil {
		return err
	}
	return r.api.DeleteSandbox(ctx, box.SandboxID)
}

// holdGiB leaves a process with 1 GiB of random bytes in its memory, blocked on a pipe.
const holdGiB = `mkdir -p /tmp; dd if=/dev/urandom bs=1024M count=1 iflag=fullblock 2>/dev/null </dev/null | { head -c 1 >/tmp/full; sleep 100000; } >/dev/null 2>&1 &
until [ -s /tmp/full ]; do sleep 0.1; done`

func measureResume(ctx context.Context, r *rig) error {
	var ids [2]string // large, small
	for i := range ids {
		box, err := r.api.CreateSandbox(ctx, sized("1", "2Gi"))
		if err != nil {
			return err
		}
		ids[i] = box.SandboxID
	}
	if err := r.exec(ctx, ids[0], "/bin/sh", "-c", holdGiB); err != nil {
		return err
	}
	var last int64
	loaded := func() bool { // its memory has stopped growing
		used, err := r.memory(ctx, ids[0])
		grown := used - last
		last = used
		return err == nil && used >= 1<<30 && max(grown, -grown) < 1<<20
	}
	var resume, pause [2]samples
	for range r.fewRounds() {
		for i, id := range ids {
			if err := pause[i].take(func() error {
				_, err := r.api.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})
				return err
			}); err != nil {
				return err
			}
			if err := resume[i].take(func() error {
				if _, err := r.api.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id}); err != nil {
					return err
				}
				return r.answers(ctx, id)
			}); err != nil {
				return err
			}
			// A restore may go on in the background. The next sample must not pay for it.
			last = 0
			if err := poll(ctx, 500*time.Millisecond, loaded); err != nil {
				return fmt.Errorf("waiting for 1 GiB in use: %w", err)
			}
		}
	}
	r.ratio("sandbox.resume_large_vs_small", resume[0], resume[1], "resume and /bin/true with 1 GiB in use, over an idle sandbox; bound 1.5")
	r.median("sandbox.pause_large_ms", pause[0], "with 1 GiB in use")
	return nil
}

// cost is what making and listing a number of sandboxes took.
type cost struct {
	create, list, fork samples
	createMem, forkMem int64 // bytes that the sandboxes are charged
}

// measureGrowth compares a number of sandboxes with ten times as many. Linear growth is 10.
func measureGrowth(ctx context.Context, r *rig) error {
	q := sized("100m", "128Mi")
	model, err := r.marked(ctx, q)
	if err != nil {
		return err
	}
	var costs [2]cost
	for range min(r.rounds, 3) {
		for i, count := range []int{r.growthFrom, 10 * r.growthFrom} {
			if err := costs[i].add(ctx, r, model, q, count); err != nil {
				return err
			}
		}
	}
	few, many := costs[0], costs[1]
	note := fmt.Sprintf("%d sandboxes over %d; 10 is linear", 10*r.growthFrom, r.growthFrom)
	r.ratio("sandbox.create_growth", many.create, few.create, "one batch of "+note)
	r.ratio("sandbox.list_growth", many.list, few.list, "a list of "+note)
	r.ratio("sandbox.fork_growth", many.fork, few.fork, "a fork of "+note)
	r.report("sandbox.create_memory_growth", float64(many.createMem)/float64(few.createMem), "x", len(few.create), "memory of "+note)
	r.report("sandbox.fork_memory_growth", float64(many.forkMem)/float64(few.forkMem), "x", len(few.fork), "memory of "+note)
	own, err := r.resident()
	r.report("sandbox.growth_server_mb", float64(own)/mb, "MB", 1, "resident memory of `paddock up` afterwards; forks took "+bench.Range(many.fork))
	return err
}

func (c *cost) add(ctx context.Context, r *rig, model string, q client.SandboxCreateRequest, count int) error {
	var made client.SandboxBatchResponse
	if err := c.create.take(func() (err error) {
		made, err = r.api.CreateSandboxes(ctx, client.SandboxBatchRequest{SandboxCreateRequest: q, Count: count})
		return err
	}); err != nil {
		return err
	}
	for range 5 {
		if err := c.list.take(func() error {
			list, err := r.api.ListSandboxes(ctx, client.SandboxQuery{})
			if err == nil && len(list) <= count {
				err = fmt.Errorf("the list has %d of %d sandboxes", len(list), count+1)
			}
			return err
		}); err != nil {
			return err
		}
	}
	weighAndDelete := func(ids []string, sum *int64) error {
		used, err := r.memory(ctx, ids...)
		*sum += used
		return errors.Join(err, each(ctx, ids, r.api.DeleteSandbox))
	}
	if err := weighAndDelete(idsOf(made), &c.createMem); err != nil {
		return err
	}
	clones, err := r.fork(ctx, model, count, &c.fork)
	if err != nil {
		return err
	}
	return weighAndDelete(clones, &c.forkMem)
}
