// Command availability measures what users notice while the cluster of docs/guides/cluster.md is restarted
// and damaged under load. It runs in a network namespace of its own.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/availability/load"
	"github.com/paddock-dev/paddock/test/availability/site"
	"github.com/paddock-dev/paddock/test/cluster"
)

type options struct {
	outageTime time.Duration
	commands   int
	holdTime   time.Duration
}

// parts each get a new cluster.
var parts = []struct {
	name    string
	measure func(cluster.TB, *site.Site, options) []bench.Figure
}{{"deploy", deploy}, {"failover", failover}, {"streams", streams}}

func main() { bench.Main("bench/availability", run) }

func run(ctx context.Context) error {
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	flags := flag.NewFlagSet("availability", flag.ExitOnError) // the default set gets the flags of package testing
	asJSON := flags.Bool("json", false, "print one JSON object for each figure")
	only := flags.String("only", strings.Join(names, ","), "the parts to run")
	smoke := flags.Bool("smoke", false, "use few commands and short outages, which only show that the benchmark works")
	_ = flags.Parse(os.Args[1:]) // it exits on an error
	o := options{outageTime: load.OutageTime, commands: 1000, holdTime: 20 * time.Second}
	if *smoke {
		o = options{commands: 20}
	}
	chosen := strings.Split(*only, ",")
	for _, name := range chosen {
		if !slices.Contains(names, name) {
			return fmt.Errorf("-only: %q is none of %s", name, strings.Join(names, ", "))
		}
	}
	if err := bench.Isolate(); err != nil {
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	var figures []bench.Figure
	var err error
	for _, p := range parts {
		if !slices.Contains(chosen, p.name) || ctx.Err() != nil {
			continue
		}
		err = errors.Join(err, cluster.Standalone(ctx, func(tb cluster.TB) {
			s := site.Start(tb)
			s.AddAgent()
			figures = append(figures, p.measure(tb, s, o)...)
		}))
	}
	return errors.Join(err, bench.Print(os.Stdout, *asJSON, figures...))
}
