package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/scale"
)

// result is what one size has given.
type result struct {
	requests            map[string]float64 // medians in milliseconds
	idleMasters, idleDB float64            // in cores
	recovery            map[string]time.Duration
	expiredEarly        int64
	peakMB              float64
	tableMB             int64
}

func growth(ctx context.Context, o options, db string) []bench.Figure {
	var at [2]result
	for i, size := range o.sizes {
		bench.Check(bench.Try(fmt.Sprintf("%d sleeping sandboxes", size.Sleeping), func() { at[i] = measure(ctx, o, db, size) }))
		log.Printf("%+v", at[i])
	}
	return figures(db, o.samples, at[0], at[1])
}

func measure(ctx context.Context, o options, db string, size scale.Size) (r result) {
	c := newCluster(ctx, o.paddock, db, size)
	bench.Check(c.AddPrototype(ctx, c.masters[0].url))
	c.awaitDeferred(ctx)
	c.masters[0].stop(syscall.SIGTERM)
	log.Printf("filling %s with %+v", db, size)
	bench.Check(c.Fill(ctx, c.stateDir()))
	bench.Settle(c.dir)
	sleepers := &sleepers{c: c}

	// The rows were written past the counters, so the masters must count and sum them again.
	bench.Check(c.Exec(ctx, `UPDATE installation SET counted_us = 0, summed_us = 0`))
	c.serve(c.startMasters(ctx, o.paddock)...)
	started := time.Now()
	c.await(ctx, 250*time.Millisecond, `SELECT counted_us = 0 FROM installation`)
	c.await(ctx, time.Second, `SELECT summed_us < ? FROM installation`, time.Now().Add(-4*time.Hour).UnixMicro())
	log.Print("measuring")
	sleep(ctx, time.Until(started.Add(o.settleTime)))
	masters, database := c.cpu()
	sleep(ctx, o.idleTime)
	mastersNow, databaseNow := c.cpu()
	r.idleMasters, r.idleDB = (mastersNow-masters).Seconds()/o.idleTime.Seconds(), (databaseNow-database).Seconds()/o.idleTime.Seconds()
	r.requests = c.timeRequests(ctx, o.samples, sleepers)
	for _, m := range c.masters {
		if r.peakMB = max(r.peakMB, float64(bench.Must(bench.PeakKiB(m.cmd.Process.Pid)))/1024); m.warnings() != "" {
			log.Print("a master has warned:\n", m.warnings())
		}
	}
	if damaged := c.number(ctx, `SELECT COUNT(*) FROM durable_copy WHERE damage > x''`); damaged > 0 {
		bench.Check(fmt.Errorf("the masters take %d of the copies for damaged", damaged))
	}
	if db == "mariadb" {
		r.tableMB = c.number(ctx, `SELECT SUM(file_size) FROM information_schema.innodb_sys_tablespaces WHERE name LIKE CONCAT(DATABASE(), '/%')`) >> 20
	}
	log.Print("causing outages")
	r.recovery, r.expiredEarly = c.outages(ctx, o, sleepers)
	return r
}

// sleepers hands out the largest tenant's sleeping sandboxes, each once.
type sleepers struct {
	c     *cluster
	taken atomic.Int64
}

// wake wakes the next one.
func (s *sleepers) wake(ctx context.Context) error {
	for {
		n := int(s.taken.Add(1))
		if n >= s.c.Sleeping {
			return errors.New("no sleeping sandbox is left")
		}
		if i := s.c.History + n; scale.TenantOf(i) == 0 {
			api, _ := s.c.api()
			_, err := api.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: scale.ID("i", i)})
			return err
		}
	}
}

func (c *cluster) create(ctx context.Context) (client.SandboxResponse, error) {
	api, n := c.api()
	return api.CreateSandbox(ctx, scale.Request(n))
}

func (c *cluster) delete(ctx context.Context, id string) error {
	api, _ := c.api()
	return api.DeleteSandbox(ctx, id)
}

// timeRequests makes one request at a time, with the largest tenant's key. The kinds take turns.
func (c *cluster) timeRequests(ctx context.Context, samples int, sleepers *sleepers) map[string]float64 {
	created, job := make(chan string, samples), c.Templates+c.Queued-1
	for scale.TenantOf(job) != 0 {
		job--
	}
	list := func(q client.SandboxQuery) workload.Call {
		return func(ctx context.Context, _ int) error {
			api, _ := c.api()
			_, err := api.ListSandboxesPage(ctx, q)
			return err
		}
	}
	calls := map[string]workload.Call{
		"create": func(ctx context.Context, _ int) error {
			resp, err := c.create(ctx)
			created <- resp.SandboxID
			return err
		},
		"delete":          func(ctx context.Context, _ int) error { return c.delete(ctx, <-created) },
		"wake-up":         func(ctx context.Context, _ int) error { return sleepers.wake(ctx) },
		"list":            list(client.SandboxQuery{Limit: 100, Count: true}),
		"list by a label": list(client.SandboxQuery{Limit: 100, Labels: map[string]string{"session": fmt.Sprint(c.History)}}),
		"job status": func(ctx context.Context, _ int) error {
			api, _ := c.api()
			j, err := api.GetJob(ctx, scale.ID("job-", job))
			if err == nil && j.QueuePosition == 0 {
				err = fmt.Errorf("the job is %s, not in the queue", j.Status)
			}
			return err
		},
	}
	took, medians := map[string][]time.Duration{}, map[string]float64{}
	const batch = 10
	for range samples / batch {
		for _, name := range slices.Sorted(maps.Keys(calls)) {
			took[name] = append(took[name], workload.Each(ctx, 1, batch, calls[name])...)
			medians[name] = bench.P50(took[name])
		}
	}
	return medians
}

func figures(db string, samples int, small, full result) []bench.Figure {
	name := func(figure string) string {
		if db == "sqlite" {
			figure += ".sqlite"
		}
		return "scale." + figure
	}
	worst := func(unit string, small, full map[string]float64) (ratio float64, note string) {
		var parts []string
		for _, what := range slices.Sorted(maps.Keys(full)) {
			ratio, parts = max(ratio, full[what]/small[what]), append(parts, fmt.Sprintf("%s %.2f over %.2f %s", what, full[what], small[what], unit))
		}
		return ratio, strings.Join(parts, ", ")
	}
	seconds := func(times map[string]time.Duration) map[string]float64 {
		all := map[string]float64{}
		for what, took := range times {
			all[what] = took.Seconds()
		}
		return all
	}
	requests, requestsNote := worst("ms", small.requests, full.requests)
	recovery, recoveryNote := worst("s", seconds(small.recovery), seconds(full.recovery))
	all := []bench.Figure{
		{Name: name("request_growth"), Value: requests, Unit: "x", N: samples, Note: "the worst of " + requestsNote},
		{Name: name("idle_cpu_growth"), Value: (full.idleMasters + full.idleDB) / (small.idleMasters + small.idleDB), Unit: "x", N: 1, Note: fmt.Sprintf(
			"masters and database: %.0f%% + %.0f%% of a core, over %.0f%% + %.0f%%", 100*full.idleMasters, 100*full.idleDB, 100*small.idleMasters, 100*small.idleDB)},
		{Name: name("recovery_growth"), Value: recovery, Unit: "x", N: 1, Note: "until all hosts have reported, after an outage of the " + recoveryNote},
		{Name: name("expired_early"), Value: float64(small.expiredEarly + full.expiredEarly), Unit: "count", N: 1, Note: "sandboxes whose timeout passed during those outages, and that were deleted"},
		{Name: name("master_peak_mb"), Value: full.peakMB, Unit: "MB", N: 1, Note: fmt.Sprintf("%.0f MB at a tenth of the size", small.peakMB)},
	}
	if db == "sqlite" {
		return all
	}
	return append(all, bench.Figure{Name: name("database_mb"), Value: float64(full.tableMB), Unit: "MB", N: 1, Note: "the files of its tables"})
}
