package main

import (
	"context"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/scale"
)

// background repeats a step in some goroutines, with a pause after each, until stop is called.
func background(ctx context.Context, n int, pause time.Duration, step func(context.Context)) (stop func()) {
	running, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for range n {
		all.Go(func() {
			for backoff.Sleep(running, pause) == nil {
				step(ctx)
			}
		})
	}
	stop = func() { cancel(); all.Wait() }
	bench.Cleanup(func() error { stop(); return nil })
	return stop
}

// load makes about a dozen creates, deletes and wake-ups a second each, as a million sandboxes a day do.
func (c *cluster) load(ctx context.Context, sleepers *sleepers, note func(error)) (stop func()) {
	return background(ctx, 4, 300*time.Millisecond, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		created, err := c.create(ctx)
		if note(err); err == nil {
			note(c.delete(ctx, created.SandboxID))
		}
		note(sleepers.wake(ctx))
	})
}

type upgradeResult struct {
	started          time.Time // when the new masters were ready
	migration        time.Duration
	blocked          time.Duration // the slowest commit of a plain writer
	counting         time.Duration // from finalizing until the counters were trusted
	requests, failed int64
}

// startMasters starts those of a cluster at once: two, or one on SQLite.
func (c *cluster) startMasters(ctx context.Context, program string) []*master {
	masters := []*master{c.start(program)}
	if c.dbPID != 0 {
		masters = append(masters, c.start(program))
	}
	for _, m := range masters {
		m.awaitReady(ctx)
	}
	return masters
}

// upgrade replaces the release with the new program. With serving, masters of the release serve requests meanwhile.
func (c *cluster) upgrade(ctx context.Context, o options, serving bool, sleepers *sleepers) (r upgradeResult) {
	var old []*master
	var requests, failed atomic.Int64
	stopLoad, stopWriter := func() {}, func() {}
	if serving {
		old = c.startMasters(ctx, o.released)
		c.serve(old...)
		c.awaitHosts(ctx, time.Now())
		stopLoad = c.load(ctx, sleepers, func(err error) {
			if requests.Add(1); err != nil {
				log.Print("a request failed: ", err)
				failed.Add(1)
			}
		})
		sleep(ctx, o.mixedTime)
	}
	if c.dbPID != 0 {
		stopWriter = background(ctx, 1, 20*time.Millisecond, func(ctx context.Context) {
			began := time.Now()
			if err := c.plainWrite(ctx); err != nil {
				log.Print("the plain writer failed: ", err)
				failed.Add(1)
			}
			r.blocked = max(r.blocked, time.Since(began))
		})
	}
	began := time.Now()
	masters := c.startMasters(ctx, o.paddock)
	stopWriter()
	r.started, r.migration = time.Now(), time.Since(began)
	if serving {
		c.serve(append(old, masters...)...)
		sleep(ctx, o.mixedTime)
	}
	c.serve(masters...)
	for _, m := range old {
		sleep(ctx, time.Second) // for the requests that have just chosen it
		m.stop(syscall.SIGTERM)
	}
	bench.Must(client.New(masters[0].url, scale.OperatorKey).FinalizeUpgrade(ctx))
	began = time.Now()
	c.await(ctx, 250*time.Millisecond, `SELECT counted_us = 0 FROM installation`)
	r.counting = time.Since(began)
	c.await(ctx, time.Second, `SELECT summed_us < ? FROM installation`, time.Now().Add(-4*time.Hour).UnixMicro())
	stopLoad()
	r.requests, r.failed = requests.Load(), failed.Load()
	if !serving && r.failed > 0 {
		bench.Check(fmt.Errorf("%d plain writes failed", r.failed))
	}
	return r
}

// plainWrite writes to each large table that the migration changes.
func (c *cluster) plainWrite(ctx context.Context) error {
	return c.DB.Update(ctx, func(tx *store.Tx) error {
		for statement, key := range map[string]any{
			`UPDATE sandbox SET version = version + 1 WHERE id = ?`:                                            scale.ID("i", 0),
			`UPDATE durable_copy SET retry_us = retry_us + 1 WHERE id = ?`:                                     scale.ID("i", c.History+c.Sleeping-1),
			`UPDATE durable_manifest SET changed_us = changed_us + 1 WHERE name = ?`:                           scale.ID("copy-", c.History+c.Sleeping-1),
			`UPDATE usage_interval SET milli_cpu = milli_cpu + 1 WHERE ended_us > ? ORDER BY ended_us LIMIT 1`: 0,
		} {
			if _, err := tx.Exec(ctx, statement, key); err != nil {
				return err
			}
		}
		return nil
	})
}
