// Command scale measures how the control plane's work grows with the size of an installation. It fills a database
// to a tenth of the full size, and another to that size, and compares the two. The masters are the real program with
// its default settings. The hosts are simulated, and share this process with the clients.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/scale"
)

type options struct {
	paddock string // the program
	plan
}

// plan has the sizes and times of a run.
type plan struct {
	sizes      [2]scale.Size // to compare
	samples    int           // of each request
	each       int           // transitions of a round
	settleTime time.Duration // covers the first full pass of a new master over the hosts
	idleTime   time.Duration
	outageTime time.Duration // longer than master.host_stale_after
}

func fullPlan(shrink int) plan {
	return plan{
		sizes:   [2]scale.Size{scale.Full.Part(10 * shrink), scale.Full.Part(shrink)},
		samples: 300, each: 2000,
		settleTime: time.Minute, idleTime: time.Minute, outageTime: 20 * time.Second,
	}
}

// smokePlan takes every step of a full run, but is too small and too short to measure anything.
func smokePlan() plan {
	size := scale.Size{Hosts: 20, Running: 200, Sleeping: 10_000, Templates: 200, Cached: 100, Queued: 200, History: 10_000}
	return plan{
		sizes:   [2]scale.Size{size.Part(10), size},
		samples: 10, each: 128,
		idleTime: time.Second, outageTime: 2 * time.Second,
	}
}

func main() {
	var o options
	asJSON := flag.Bool("json", false, "print one JSON object for each figure")
	only := flag.String("only", "mariadb,sqlite,deletes", "the parts to measure: growth on mariadb or sqlite, or deletes and pruning")
	shrink := flag.Int("shrink", 1, "divide both sizes by this, up to 3")
	smoke := flag.Bool("smoke", false, "use tiny sizes and short waits, which only show that the benchmark works")
	flag.StringVar(&o.paddock, "paddock", "bin/paddock", "the program to measure")
	flag.Parse()
	log.SetFlags(log.Ltime)
	bench.Main("bench/scale", func(ctx context.Context) error {
		parts := map[string]func() []bench.Figure{
			"mariadb": func() []bench.Figure { return growth(ctx, o, "mariadb") },
			"sqlite":  func() []bench.Figure { return growth(ctx, o, "sqlite") },
			"deletes": func() []bench.Figure { return deletes(ctx, o) },
		}
		names := strings.Split(*only, ",")
		if *shrink < 1 || *shrink > 3 || slices.ContainsFunc(names, func(name string) bool { return parts[name] == nil }) {
			return fmt.Errorf("-only %q -shrink %d: see -help", *only, *shrink)
		}
		o.plan = fullPlan(*shrink)
		if *smoke {
			o.plan = smokePlan()
		}
		if os.Geteuid() == 0 {
			bench.Check(bench.Isolate())
		}
		for _, name := range names {
			bench.Check(bench.Try(name, func() { bench.Check(bench.Print(os.Stdout, *asJSON, parts[name]()...)) }))
		}
		return nil
	})
}
