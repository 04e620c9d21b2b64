package main

import (
	"context"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cubelets"
	"github.com/paddock-dev/paddock/test/scale"
)

const (
	clients = 64
	rounds  = 3

	// agents is how many sandboxes a client wakes in turn, so that each has long been paused by then.
	agents = 4
)

// empty has only what a create needs.
var empty = scale.Size{Hosts: 100, Templates: 20, Cached: 10}

// cost is the CPU time of one operation.
type cost struct {
	master, db time.Duration
	rate       float64
}

func (c cost) total() float64 { return float64(c.master+c.db) / float64(time.Millisecond) }

func (c cost) String() string {
	return fmt.Sprintf("%.1f ms (master %.1f, database %.1f), %.0f a second", c.total(), c.master.Seconds()*1000, c.db.Seconds()*1000, c.rate)
}

// run makes n calls, and counts the work that follows them too.
func (c *cluster) run(ctx context.Context, n int, do workload.Call) cost {
	master, db := c.cpu()
	began := time.Now()
	workload.Together(ctx, clients, n, do)
	c.awaitDeferred(ctx)
	masterNow, dbNow := c.cpu()
	return cost{(masterNow - master) / time.Duration(n), (dbNow - db) / time.Duration(n), float64(n) / time.Since(began).Seconds()}
}

func median(all []cost, by func(cost) float64) cost {
	values := make([]float64, len(all))
	for i, c := range all {
		values[i] = by(c)
	}
	for i, v := range values {
		if v == bench.Median(values) {
			return all[i]
		}
	}
	return cost{}
}

// cycle lets idle sandboxes pause, and wakes them again.
func (c *cluster) cycle(ctx context.Context, each int) {
	type agent struct {
		id     string
		host   *cubelets.Host
		paused <-chan struct{}
	}
	hosts := map[string]*cubelets.Host{}
	for _, h := range c.Fleet.Hosts {
		hosts[string(h.ID)] = h
	}
	queues := make([][]agent, clients)
	workload.Each(ctx, clients, agents, func(ctx context.Context, i int) error {
		created, err := c.create(ctx)
		if err == nil {
			h := hosts[created.HostID]
			queues[i] = append(queues[i], agent{created.SandboxID, h, h.MarkIdle(created.SandboxID)})
		}
		return err
	})
	step := func(ctx context.Context, i int) error {
		a := queues[i][0]
		select {
		case <-a.paused:
		case <-time.After(time.Minute):
			return fmt.Errorf("the idle sandbox %s was not paused", a.id)
		}
		api, _ := c.api()
		_, err := api.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: a.id})
		a.paused = a.host.MarkIdle(a.id)
		queues[i] = append(queues[i][1:], a)
		return err
	}
	c.run(ctx, clients*agents, step)
	for range rounds {
		c.run(ctx, each, step)
	}
}

// deletes measures the history of sandboxes and of wake-ups, each in an installation of its own.
func deletes(ctx context.Context, o options) (figures []bench.Figure) {
	bench.Check(bench.Try("sandboxes", func() { figures = deleteRates(ctx, o) }))
	return append(figures, wakeBytes(ctx, o))
}

// deleteRates compares the rates of deletes and of pruning with that of creates, and measures the history that they leave.
func deleteRates(ctx context.Context, o options) []bench.Figure {
	c, each := newCluster(ctx, o.paddock, "mariadb", empty), o.each
	var creates, removes []cost
	ids := make(chan string, each)
	perSandbox := c.added(ctx, "scale.bytes_per_sandbox", rounds*each, func() {
		for range rounds {
			creates = append(creates, c.run(ctx, each, func(ctx context.Context, _ int) error {
				created, err := c.create(ctx)
				ids <- created.SandboxID
				return err
			}))
			removes = append(removes, c.run(ctx, each, func(ctx context.Context, _ int) error { return c.delete(ctx, <-ids) }))
		}
	})
	rate := func(c cost) float64 { return c.rate }
	create, remove := median(creates, rate), median(removes, rate)
	lives, pruned := 1/(1/create.rate+1/remove.rate), float64(rounds*each)/c.prune(ctx, rounds*each).Seconds()
	return []bench.Figure{
		{Name: "scale.deletes_vs_creates", Value: remove.rate / create.rate, Unit: "x", N: rounds, Note: fmt.Sprintf("a delete takes %v, and a create %v", remove, create)},
		{Name: "scale.prune_vs_writes", Value: pruned / lives, Unit: "x", N: 1, Note: fmt.Sprintf("the rows of %.0f sandboxes a second are pruned, and at most %.0f are created and deleted", pruned, lives)},
		perSandbox,
	}
}

// wakeBytes measures the history that wake-ups leave. It needs a database in which nothing was pruned: InnoDB frees the
// pages of deleted rows later, in the background, and the tables would shrink during the measurement.
func wakeBytes(ctx context.Context, o options) bench.Figure {
	c := newCluster(ctx, o.paddock, "mariadb", empty)
	return c.added(ctx, "scale.bytes_per_wake", rounds*o.each+clients*agents, func() { c.cycle(ctx, o.each) })
}

// prune ages the whole history, and returns how long the master takes to delete it once it has begun.
func (c *cluster) prune(ctx context.Context, sandboxes int) time.Duration {
	const left = `SELECT (SELECT COUNT(*) FROM sandbox) + (SELECT COUNT(*) FROM audit) + (SELECT COUNT(*) FROM usage_interval) + (SELECT COUNT(*) FROM submission) + (SELECT MAX(seq) - MIN(seq) FROM event_log)`
	bench.Must(c.DB.WithLock(ctx, "paddock_master_forget", time.Minute, func(ctx context.Context) error {
		for table, column := range map[string]string{"sandbox": "changed_us", "audit": "at_us", "usage_interval": "ended_us", "submission": "created_us", "event_log": "at_us"} {
			if err := c.Exec(ctx, "UPDATE "+table+" SET "+column+" = "+column+" - ?", (500 * 24 * time.Hour).Microseconds()); err != nil {
				return err
			}
		}
		return nil
	}))
	c.await(ctx, 20*time.Millisecond, `SELECT COUNT(*) = ? FROM sandbox`, sandboxes)
	began := time.Now()
	c.await(ctx, 100*time.Millisecond, left)
	return time.Since(began)
}
