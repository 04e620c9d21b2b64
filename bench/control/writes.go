package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"uuid"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
)

const (
	clients  = 32
	rowBytes = 256 // of the peer's row, and of a Node's event
)

// load is one kind of write, with its rate in each round.
type load struct {
	write workload.Call
	rates []float64 // per second
}

// over is the median of the rounds' ratios, with their quartiles in its note.
func (l *load) over(peer *load, name, note string) bench.Figure {
	ratios := make([]float64, len(l.rates))
	for i := range ratios {
		ratios[i] = l.rates[i] / peer.rates[i]
	}
	slices.Sort(ratios)
	low, high := ratios[len(ratios)/4], ratios[len(ratios)-1-len(ratios)/4]
	return bench.Figure{
		Name: name, Value: bench.Median(ratios), Unit: "x", N: len(ratios),
		Note: fmt.Sprintf("quartiles %.2f-%.2f; %.0f/s over %.0f/s; %s", low, high, bench.Median(l.rates), bench.Median(peer.rates), note),
	}
}

// commit is the peer: a transaction that adds one row, under fence unless that is nil.
func commit(ctx context.Context, database *store.Store, fence *lease.Fence) error {
	return database.Update(ctx, func(tx *store.Tx) error {
		rev, args := "1", []any{}
		if fence != nil {
			rev, args = tx.Fence(*fence)
		}
		return tx.ExecAll(ctx, 1, `INSERT INTO receipt (rev, id, body) VALUES (`+rev+`, ?, ?)`, append(args, uuid.New().String(), make([]byte, rowBytes))...)
	})
}

// writes measures fenced writes through Store.Control beside plain commits.
func writes(ctx context.Context, name, dsn string, o options) []bench.Figure {
	database := workload.Store(ctx, dsn)
	f := newFixture(ctx, database)
	project := f.activeProject(ctx)
	apart, together := make([]*cloning, clients), make([]*cloning, clients)
	for i := range clients {
		apart[i] = f.toClone(ctx, createProject)
		together[i] = f.toClone(ctx, cloud.CreateWorkspace{Project: project, Title: "bench"})
	}
	var fence lease.Fence
	bench.Check(database.View(ctx, func(tx *store.Tx) error {
		l, _, err := tx.LeaseOf(ctx, cloud.LeaseSubject)
		fence = l.Fence()
		return err
	}))

	var turn sync.Mutex
	plain := &load{write: func(ctx context.Context, _ int) error { return commit(ctx, database, nil) }}
	fenced := &load{write: func(ctx context.Context, _ int) error { return commit(ctx, database, &fence) }}
	many := &load{write: func(ctx context.Context, i int) error { return apart[i].write(ctx, f) }}
	one := &load{write: func(ctx context.Context, i int) error { return together[i].write(ctx, f) }}
	// A Workspace has one pending execution, so its clients have to take turns. They
	// do it here, which is faster than waiting for its row and being refused.
	serial := &load{write: func(ctx context.Context, _ int) error {
		turn.Lock()
		defer turn.Unlock()
		return apart[0].write(ctx, f)
	}}
	for range o.rounds {
		for _, l := range []*load{fenced, plain, many, one, serial} { // the peer between the two it is compared with: machines drift
			for _, c := range slices.Concat(apart, together) { // a silent Node takes no dispatch
				c.heartbeat(ctx, f)
			}
			l.rates = append(l.rates, workload.Rate(ctx, clients, o.span, l.write))
		}
	}
	return []bench.Figure{
		many.over(plain, "control.fenced_writes_vs_commits."+name, "whole RecordDispatch and TakeOverNodeEvent, 3 rows each; bound: at least 0.7"),
		fenced.over(plain, "control.fence_vs_commits."+name, "one row with the fence in its statement, over one without"),
		many.over(serial, "control.parallel_speedup."+name, "32 Projects over one of them, each with one Workspace; bound on MariaDB: at least 4"),
		many.over(one, "control.projects_vs_siblings."+name, "32 Projects over 32 Workspaces of one; 1 means that a Project is no bottleneck"),
	}
}
