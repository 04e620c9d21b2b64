package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

const (
	stepperMiB    = 256
	stepperIdleMS = 500
)

// measureWake times the steps of sandboxes with an idle pause, on a host with memory for a quarter of them.
func measureWake(ctx context.Context, r *rig) {
	if r.steppers < 4 || r.think <= 0 {
		bench.Check(errors.New("-steppers must be at least 4, and -think positive"))
	}
	q := sized("1000m", fmt.Sprintf("%dMi", stepperMiB))
	var cold samples
	for range r.rounds {
		var id string
		cold.take(func() {
			id = r.add(ctx, q)
			bench.Check(r.answers(ctx, id))
		})
		bench.Check(r.Master.DeleteSandbox(ctx, id))
	}
	fit := r.steppers / 4
	admitOnly(ctx, r, q, fit)
	q.IdlePauseMS, q.Wait = stepperIdleMS, int64(waitTime.Seconds())
	ids := make([]string, r.steppers)
	for i := range ids {
		ids[i] = r.add(ctx, q)
	}
	each(ctx, ids, r.awaitAsleep)

	took := make([]samples, len(ids))
	all, stepping := errgroup.WithContext(ctx)
	phases := rand.New(rand.NewPCG(1, 1)) // agents do not take turns
	for i, id := range ids {
		delay := time.Duration(phases.Int64N(int64(r.think)))
		all.Go(func() (err error) {
			for ; err == nil && len(took[i]) < r.fewRounds(); delay = r.think {
				if err = errors.Join(backoff.Sleep(stepping, delay), r.awaitAsleep(stepping, id)); err == nil {
					took[i].take(func() { err = r.answers(stepping, id) })
				}
			}
			return err
		})
	}
	bench.Check(all.Wait())
	steps := slices.Sorted(slices.Values(slices.Concat(took...)))
	p95 := steps[(len(steps)*95+99)/100-1].Seconds() * 1000
	note := fmt.Sprintf("%d sandboxes in memory for %d, %s between steps, idle pause %d ms", len(ids), fit, r.think, stepperIdleMS)
	r.median("sandbox.wake_ms", steps, "a wake-up and a command; "+note)
	r.report("sandbox.wake_vs_cold", p95/bench.P50(cold), "x", len(steps),
		fmt.Sprintf("%.1f over %.1f ms: p95 of a wake-up and a command, over the median of a cold create and one; %s", p95, bench.P50(cold), note))
}

// admitOnly limits the host's memory to that of n sandboxes, and checks that one more is rejected.
func admitOnly(ctx context.Context, r *rig, q client.SandboxCreateRequest, n int) {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = r.add(ctx, q)
	}
	var h client.Host
	refresh := func() client.Host { h = bench.Must(r.Master.ListHosts(ctx))[0]; return h }
	r.await(ctx, "the host's report", func() bool { return refresh().Allocated.Slots == int64(n) })
	limit := h.Allocated.MemBytes
	bench.Must(r.Master.SetHostQuota(ctx, h.NodeID, client.HostQuotaRequest{MemBytes: &limit}))
	r.await(ctx, "the host's quota", func() bool { return refresh().Allocatable.MemBytes == limit })
	if _, err := r.Master.CreateSandbox(ctx, q); err == nil {
		bench.Check(fmt.Errorf("the host admits more than %d sandboxes", n))
	}
	each(ctx, ids, r.Master.DeleteSandbox)
}

func (r *rig) awaitAsleep(ctx context.Context, id string) error {
	return poll(ctx, 100*time.Millisecond, func() bool {
		s, err := r.Master.GetSandbox(ctx, id)
		return err == nil && s.Idle && s.Status == client.SandboxPaused
	})
}
