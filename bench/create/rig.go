package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/cubelets"
)

// rig is a database, a master on it, and hosts.
type rig struct {
	db       *store.Store
	dsn, url string
	template string
	master   *child
	names    atomic.Int64
}

func newRig(ctx context.Context, o options, db string) *rig {
	var dsn string
	if db == "mariadb" {
		dsn = workload.MariaDB()
	} else {
		dsn = "sqlite:" + filepath.Join(bench.TempDir(""), "paddock.db")
	}
	r := &rig{dsn: dsn, db: workload.Store(ctx, dsn)}
	r.template = string(bench.Must(cubelets.AddTemplate(ctx, r.db, o.hosts)))
	r.master = spawn(ctx, "master", []string{envDSN + "=" + dsn}, profileName(o.profile, db)...)
	r.url = r.master.said
	spawn(ctx, "hosts", []string{envMasters + "=" + r.url}, "-hosts", strconv.Itoa(o.hosts))
	return r
}

// round creates n sandboxes, deletes them, commits as many single rows, and adds its samples to s.
func (r *rig) round(ctx context.Context, clients, n int, s *samples) {
	idle := r.quiet(ctx)
	before, worked := r.counted(ctx), r.master.worked()
	api := make([]*client.Client, clients) // each with connections of its own, as programs have
	for i := range api {
		api[i] = client.New(r.url, apiKey)
	}
	boxes := make(chan string, n)
	rate, took := workload.Together(ctx, clients, n, func(ctx context.Context, c int) error {
		box, err := api[c].CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: r.template, RequestID: r.next()})
		if err == nil {
			boxes <- box.SandboxID
		}
		return err
	})
	s.create, s.createRate = append(s.create, took...), append(s.createRate, rate)
	commits, asked := r.counted(ctx).since(before, idle)
	s.commits, s.asked = s.commits+commits, s.asked+asked
	s.cpu += r.master.worked() - worked

	rate, took = workload.Together(ctx, clients, n, func(ctx context.Context, c int) error { return api[c].DeleteSandbox(ctx, <-boxes) })
	s.remove, s.removeRate = append(s.remove, took...), append(s.removeRate, rate)
	rate, took = workload.Together(ctx, clients, n, func(ctx context.Context, _ int) error { return r.commit(ctx) })
	s.commit, s.commitRate = append(s.commit, took...), append(s.commitRate, rate)
}

// quiet waits until nothing is left to do of an earlier round, and for as long
// as it takes to see what the database does without creates: for reports,
// sweeps and views.
func (r *rig) quiet(ctx context.Context) (idle count) {
	for waiting := int64(1); waiting > 0; {
		bench.Check(backoff.Sleep(ctx, 100*time.Millisecond))
		bench.Check(r.db.View(ctx, func(tx *store.Tx) (err error) {
			waiting, _, err = tx.OutboxLen(ctx)
			return err
		}))
	}
	if idle = r.counted(ctx); idle.known {
		bench.Check(backoff.Sleep(ctx, 3*time.Second))
	}
	return idle
}

func (r *rig) next() string { return fmt.Sprintf("bench-%d", r.names.Add(1)) }

// commit writes one row, as small as a sandbox's.
func (r *rig) commit(ctx context.Context) error { return workload.Commit(ctx, r.db, r.next(), 256) }

// count is what a database has counted by some moment.
type count struct {
	known          bool
	at             time.Time
	commits, asked float64
}

func (r *rig) counted(ctx context.Context) (c count) {
	if r.db.Dialect() != "mysql" {
		return c
	}
	c = count{known: true, at: time.Now()}
	bench.Check(r.db.View(ctx, func(tx *store.Tx) error {
		for name, into := range map[string]*float64{"COM_COMMIT": &c.commits, "QUESTIONS": &c.asked} {
			if _, err := tx.Row(ctx, `SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = ?`, []any{name}, into); err != nil {
				return err
			}
		}
		return nil
	}))
	return c
}

// since returns what was counted between two moments beyond what is counted in
// as much time without creates, which was seen from idle to before.
func (c count) since(before, idle count) (commits, asked float64) {
	if !c.known {
		return 0, 0
	}
	part := float64(c.at.Sub(before.at)) / float64(before.at.Sub(idle.at))
	return c.commits - before.commits - part*(before.commits-idle.commits), c.asked - before.asked - part*(before.asked-idle.asked)
}
