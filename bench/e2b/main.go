// Command e2b measures the E2B API through E2B's SDKs, the Python SDK, and whole Harbor jobs, against `paddock up`
// with real sandboxes. It runs in a network namespace of its own, because the SDK's defaults name E2B's hosts.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
)

type options struct {
	rounds, burst, stored, desktops int
	tasks, concurrency              int
	only, desktopImage, jobDir      string
}

func main() { bench.Main("bench/e2b", run) }

func run(ctx context.Context) error {
	tasks, err := loadTasks()
	if err != nil {
		return err
	}
	var o options
	flags := flag.NewFlagSet("e2b", flag.ExitOnError) // the default set gets the flags of package testing
	asJSON := flags.Bool("json", false, "print one JSON object for each figure")
	flags.IntVar(&o.rounds, "n", 31, "rounds of the create and of each list; compose makes at most 3")
	flags.IntVar(&o.burst, "burst", 100, "creates at once")
	flags.IntVar(&o.stored, "stored", 100_000, "sandboxes stored for the long list; the short one has a tenth")
	flags.StringVar(&o.only, "only", "", "measure one group of figures: e2b, python, compose, desktop or job")
	flags.IntVar(&o.desktops, "desktops", 5, "desktops to start, and clones of one")
	flags.StringVar(&o.desktopImage, "desktop-image", "", "directory of the desktop starter's image: imported if it exists, else written after the build")
	flags.IntVar(&o.tasks, "tasks", len(tasks), "tasks of the Harbor job")
	flags.IntVar(&o.concurrency, "concurrency", 4, "trials that Harbor runs at once; the default is Harbor's")
	flags.StringVar(&o.jobDir, "job-dir", "", "new directory in which to keep Harbor's tasks, logs and results")
	_ = flags.Parse(os.Args[1:]) // it exits on an error
	if o.rounds < 1 || o.burst < 1 || o.desktops < 1 || o.stored < 10*pageSize {
		return fmt.Errorf("-n, -burst and -desktops must be positive, and -stored at least %d", 10*pageSize)
	}
	if o.tasks < 1 || o.tasks > len(tasks) || o.concurrency < 1 {
		return fmt.Errorf("-tasks must be 1 to %d, and -concurrency positive", len(tasks))
	}
	if !slices.Contains([]string{"", "e2b", "python", "compose", "desktop", "job"}, o.only) {
		return errors.New("-only must be e2b, python, compose, desktop or job")
	}
	if err := bench.Isolate(); err != nil {
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	var figures []bench.Figure
	if o.only == "" || o.only == "e2b" {
		err = cluster.Standalone(ctx, func(tb cluster.TB) {
			s := newServer(tb, o)
			figures = append(figures, s.createVersusNative())
			figures = append(figures, s.burstFailures())
			figures = append(figures, s.listGrowth())
		})
	}
	if (o.only == "" || o.only == "python") && err == nil {
		err = cluster.Standalone(ctx, func(tb cluster.TB) { figures = append(figures, newServer(tb, o).pythonVersusE2B()) })
	}
	if (o.only == "" || o.only == "compose") && err == nil {
		err = cluster.Standalone(ctx, func(tb cluster.TB) { figures = append(figures, measureCompose(tb, min(o.rounds, 3))...) })
	}
	if (o.only == "" || o.only == "desktop") && err == nil {
		err = cluster.Standalone(ctx, func(tb cluster.TB) { figures = append(figures, measureDesktops(tb, o)...) })
	}
	if (o.only == "" || o.only == "job") && err == nil { // This is last, because Docker leaves firewall rules.
		err = cluster.Standalone(ctx, func(tb cluster.TB) { figures = append(figures, measureJobs(tb, o, tasks[:o.tasks])...) })
	}
	return errors.Join(err, bench.Print(os.Stdout, *asJSON, figures...))
}
