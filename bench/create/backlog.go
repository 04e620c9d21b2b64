package main

import (
	"compress/gzip"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/cubelets"
	"github.com/paddock-dev/paddock/test/ociimage"
)

const growthHosts = 16

func waitingRequest(template string, cpus int) client.SandboxCreateRequest {
	return client.SandboxCreateRequest{TemplateID: template, Wait: 3600, Containers: []client.Container{{Resources: &client.ResourceSpec{CPU: fmt.Sprintf("%dm", 1000*cpus)}}}}
}

// backlog is a set of jobs that are submitted at once, with ten times the CPUs that fit.
type backlog struct {
	masters  []*client.Client
	template string
	jobTime  time.Duration
	capacity int   // CPUs
	sizes    []int // the CPUs of the jobs, in turn
	work     func(ctx context.Context, id string) error
}

func (b backlog) measure(ctx context.Context, name, where string) bench.Figure {
	jobs, total := make(chan int, 10*b.capacity), 0
	for total < 10*b.capacity {
		size := b.sizes[len(jobs)%len(b.sizes)]
		jobs <- size
		total += size
	}
	start, n := time.Now(), len(jobs)
	workload.Together(ctx, n, n, func(ctx context.Context, i int) error {
		api := b.masters[i%len(b.masters)]
		created, err := api.CreateSandbox(ctx, waitingRequest(b.template, <-jobs))
		if err == nil {
			err = b.work(ctx, created.SandboxID)
		}
		if err != nil {
			return err
		}
		return api.DeleteSandbox(ctx, created.SandboxID)
	})
	took, ideal := time.Since(start).Seconds(), b.jobTime.Seconds()*float64(total)/float64(b.capacity)
	return bench.Figure{Name: name, Value: took / ideal, Unit: "x", N: n, Note: fmt.Sprintf("%.1f s over %.0f s with perfect packing: jobs of %v CPUs on %s", took, ideal, b.sizes, where)}
}

// realBacklog runs jobs in sandboxes of `paddock up`.
func realBacklog(ctx context.Context, o options) []bench.Figure {
	tb, finish := cluster.NewTB(ctx)
	bench.Cleanup(finish)
	c := cluster.Start(tb, cluster.Options{Defaults: true, Env: []string{"PADDOCK_CAPACITY_CPU_MILLI=2000"}})
	image := c.Registry + "/bench:1"
	bench.Check(ociimage.Push(ctx, image, workload.Busybox, gzip.NoCompression, v1.Config{Env: []string{"PATH=/bin"}}))
	c.AddTemplate("bench", image)
	equal := backlog{masters: []*client.Client{c.Master}, template: "bench", jobTime: o.jobTime, capacity: 4, sizes: []int{1}, work: func(ctx context.Context, id string) error {
		exit, err := c.Master.Exec(ctx, client.ExecRequest{SandboxID: id, Command: []string{"busybox", "sleep", fmt.Sprint(o.jobTime.Seconds())}}, os.Stderr, os.Stderr)
		if err == nil && exit.Code != 0 {
			err = fmt.Errorf("a job exited with status %d", exit.Code)
		}
		return err
	}}
	mixed := equal
	mixed.sizes = []int{1, 2, 1, 3, 1, 4, 1, 2, 3, 2}
	const where = "a real host that offers 4"
	return []bench.Figure{equal.measure(ctx, "create.backlog_vs_ideal", where), mixed.measure(ctx, "create.backlog_vs_ideal.mixed", where)}
}

// simulatedCluster starts masters on MariaDB, in which one tenant may fill the whole queue, and simulated hosts.
func simulatedCluster(ctx context.Context, o options, masters, hosts int) (list []*child, template string) {
	dsn, rules, urls := workload.MariaDB(), filepath.Join(bench.TempDir(""), "rules.yaml"), ""
	bench.Check(os.WriteFile(rules, []byte("scheduler:\n  queue: {per_tenant: 20000}\n"), 0o600))
	template = string(bench.Must(cubelets.AddTemplate(ctx, workload.Store(ctx, dsn), hosts)))
	for i := range masters {
		m := spawn(ctx, "master", []string{envDSN + "=" + dsn, envRules + "=" + rules}, profileName(o.profile, strconv.Itoa(i))...)
		list, urls = append(list, m), urls+" "+m.said
	}
	spawn(ctx, "hosts", []string{envMasters + "=" + urls}, "-hosts", strconv.Itoa(hosts), "-slots", "1")
	return list, template
}

func fleetBacklog(ctx context.Context, o options) bench.Figure {
	masters, template := simulatedCluster(ctx, o, 2, o.hosts)
	b := backlog{template: template, jobTime: o.jobTime, capacity: o.hosts, sizes: []int{1}, work: func(ctx context.Context, _ string) error { return backoff.Sleep(ctx, o.jobTime) }}
	for _, m := range masters {
		b.masters = append(b.masters, client.New(m.said, apiKey))
	}
	return b.measure(ctx, "create.backlog_vs_ideal.fleet", fmt.Sprintf("%d simulated hosts that hold one each, with two masters", o.hosts))
}

// waitingGrowth compares the master's CPU time for a create and its delete under two lengths of the backlog.
func waitingGrowth(ctx context.Context, o options) []bench.Figure {
	hosts, rounds := growthHosts, o.waiting/10
	masters, template := simulatedCluster(ctx, o, 1, hosts)
	m, api := masters[0], client.New(masters[0].said, apiKey)
	ctx, cancel := context.WithCancelCause(ctx)
	var callers sync.WaitGroup
	defer callers.Wait()
	defer cancel(nil)
	running := make(chan string, hosts)
	submit := func() {
		callers.Go(func() {
			if created, err := api.CreateSandbox(ctx, waitingRequest(template, 1)); err != nil {
				cancel(err)
			} else {
				running <- created.SandboxID
			}
		})
	}
	submitted := 0
	cost := func(waiting int) float64 {
		for ; submitted < hosts+waiting; submitted++ {
			submit()
			bench.Check(backoff.Sleep(ctx, time.Millisecond))
		}
		for groups := []client.WaitingCreates(nil); len(groups) == 0 || groups[0].Count < waiting; groups = bench.Must(api.ListWaitingCreates(ctx)) {
			bench.Check(backoff.Sleep(ctx, 100*time.Millisecond))
		}
		before := m.worked()
		workload.Together(ctx, hosts, rounds, func(ctx context.Context, _ int) error {
			select {
			case id := <-running:
				submit()
				return api.DeleteSandbox(ctx, id)
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		})
		return ms(m.worked()-before) / float64(rounds)
	}
	short, long := cost(o.waiting/10), cost(o.waiting)
	return []bench.Figure{
		{Name: "create.waiting_growth", Value: long / short, Unit: "x", N: rounds, Note: fmt.Sprintf("the master's CPU time for a create and its delete: %.2f ms with %d waiting, over %.2f with %d", long, o.waiting, short, o.waiting/10)},
		{Name: "create.waiting_peak_mb", Value: float64(bench.Must(bench.PeakKiB(m.cmd.Process.Pid))) / 1024, Unit: "MB", N: 1, Note: fmt.Sprintf("the master with %d waiting", o.waiting)},
	}
}
