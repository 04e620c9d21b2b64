// Command jobs measures how fast a master answers for template jobs: reads of
// their status, and submits by many clients, beside plain commits of one row
// on the same MariaDB in the same run. It must never build an image: nobody
// claims the jobs.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store"
)

const submitters = 16

func main() {
	asJSON := flag.Bool("json", false, "print one JSON object for each figure")
	n := flag.Int("n", 5, "rounds")
	each := flag.Int("each", 40, "submits of each client and round")
	reads := flag.Duration("reads", 2*time.Second, "time of reading in each round")
	flag.Parse()
	bench.Main("bench/jobs", func(ctx context.Context) error {
		if *n < 1 || *each < 1 || *reads <= 0 {
			return fmt.Errorf("-n %d -each %d -reads %s: all must be above 0", *n, *each, *reads)
		}
		return bench.Print(os.Stdout, *asJSON, measure(ctx, *n, *each, *reads)...)
	})
}

func measure(ctx context.Context, n, each int, span time.Duration) []bench.Figure {
	db := workload.Store(ctx, workload.MariaDB())
	api := startMaster(ctx, db)
	var names atomic.Int64
	next := func() string { return fmt.Sprintf("bench-%d", names.Add(1)) }
	var lastJob atomic.Pointer[string]

	var submits, commits []time.Duration
	var reads []float64    // per second and core
	for i := range n + 1 { // the first warms up and is not counted
		submitted := workload.Each(ctx, submitters, each, func(ctx context.Context, _ int) error {
			id := next()
			spec := &client.ContainerOverride{Envs: []client.KeyValue{{Key: "SPEC", Value: id}}} // else all are one job
			j, err := api.CreateTemplateFromImage(ctx, client.FromImageRequest{SourceImageRef: "registry.invalid/box:1", RequestID: id, Overrides: spec})
			if err == nil {
				lastJob.Store(&j.JobID)
			}
			return err
		})
		committed := workload.Each(ctx, submitters, each, func(ctx context.Context, _ int) error { return workload.Commit(ctx, db, next(), 1024) })
		rate := workload.Rate(ctx, submitters, span, func(ctx context.Context, _ int) error {
			_, err := api.GetJob(ctx, *lastJob.Load())
			return err
		})
		if i > 0 {
			submits, commits, reads = append(submits, submitted...), append(commits, committed...), append(reads, rate/float64(runtime.NumCPU()))
		}
	}
	return []bench.Figure{
		{Name: "templates.status_per_s", Value: bench.Median(reads), Unit: "/s", N: n, Note: fmt.Sprintf("reads of a job's status per second, over the %d cores that clients, master and database share; MariaDB", runtime.NumCPU())},
		{Name: "templates.submit_p99_ms", Value: bench.LowerP99(submits), Unit: "ms", N: len(submits), Note: fmt.Sprintf("%d clients, MariaDB; median %.1f ms; plain commit of one row by as many: p99 %.1f ms, median %.1f ms", submitters, bench.P50(submits), bench.LowerP99(commits), bench.P50(commits))},
		{Name: "templates.submit_vs_commit", Value: bench.P50(submits) / bench.P50(commits), Unit: "x", N: len(submits), Note: "median submit over median plain commit"},
	}
}

// startMaster runs a master whose template center accepts every job and builds none.
func startMaster(ctx context.Context, db *store.Store) *client.Client {
	serve := func(h http.Handler) (url string) {
		s := httptest.NewServer(h)
		bench.Cleanup(func() error { s.Close(); return nil })
		return s.URL
	}
	c := config.Default()
	c.Auth = config.Auth{APIKey: config.Secret("e2b_" + strings.Repeat("0", 40)), CallbackToken: "callback", HostToken: "host"}
	c.Master.TemplateCenterAddr = serve(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		_, _ = io.Copy(io.Discard, q.Body) // a client that went away is no concern
		_, _ = io.WriteString(w, `{"status":"accepted"}`)
	}))
	m := bench.Must(master.New(master.Deps{Config: c, Store: db, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()}))
	api := client.New(serve(m.Handler()), c.Auth.APIKey.Reveal())
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- m.Run(ctx) }()
	bench.Cleanup(func() error { cancel(); return <-ended })
	return api
}
