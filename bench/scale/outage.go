package main

import (
	"context"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/scale"
)

func (c *cluster) awaitHosts(ctx context.Context, since time.Time) {
	c.await(ctx, 20*time.Millisecond, `SELECT COUNT(*) FROM host WHERE heard_us < ? OR readiness <> 'ready'`, since.UnixMicro())
}

// outages stops the database, and later all masters, under a steady load. Each outage covers the timeouts of a
// twentieth of the sleeping sandboxes. It returns the times until all hosts are ready, and how many of those sandboxes
// were deleted.
func (c *cluster) outages(ctx context.Context, o options, sleepers *sleepers) (recovery map[string]time.Duration, expired int64) {
	defer c.load(ctx, sleepers)()
	recovery = map[string]time.Duration{}
	end, timeLeft := c.History+c.Sleeping, o.outageTime*3/4
	outage := func(name string, begin, finish func()) {
		first, last := scale.ID("i", end-c.Sleeping/20), scale.ID("i", end-1)
		end -= c.Sleeping / 20
		bench.Check(c.Exec(ctx, `UPDATE sandbox SET expires_us = ? WHERE id BETWEEN ? AND ?`, time.Now().Add(timeLeft).UnixMicro(), first, last))
		begin()
		sleep(ctx, o.outageTime)
		ended := time.Now()
		finish()
		c.awaitHosts(ctx, ended)
		recovery[name] = time.Since(ended)
		c.await(ctx, time.Second, `SELECT COUNT(*) FROM sandbox WHERE id BETWEEN ? AND ? AND state = 'paused' AND expires_us < ?`, first, last, time.Now().UnixMicro())
		expired += c.number(ctx, `SELECT COUNT(*) FROM sandbox WHERE id BETWEEN ? AND ? AND state <> 'paused'`, first, last)
	}
	if c.dbPID != 0 {
		signal := func(s syscall.Signal) func() { return func() { bench.Check(syscall.Kill(c.dbPID, s)) } }
		bench.Cleanup(func() error { return syscall.Kill(c.dbPID, syscall.SIGCONT) })
		outage("database", signal(syscall.SIGSTOP), signal(syscall.SIGCONT))
	}
	outage("masters", func() {
		for _, m := range c.masters {
			m.stop(syscall.SIGKILL)
		}
	}, func() { c.serve(c.startMasters(ctx, o.paddock)...) })
	return recovery, expired
}
