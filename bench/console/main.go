// Command console measures the web console in Chromium, against `paddock up`. The browser's side is
// web/test/bench.js.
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

func main() { bench.Main("bench/console", run) }

func run(ctx context.Context) error {
	flags := flag.NewFlagSet("console", flag.ExitOnError) // the default set gets the flags of package testing
	asJSON := flags.Bool("json", false, "print one JSON object for each figure")
	rounds := flags.Int("n", 21, "loads of each list")
	stored := flags.Int("stored", 10_000, "sandboxes in the long list; the short one has 100")
	minutes := flags.Int("log-minutes", 60, "minutes' worth of logs that the tab follows")
	only := flags.String("only", "", "measure only load, logs or list")
	_ = flags.Parse(os.Args[1:]) // it exits on an error
	if min(*rounds, *minutes) < 1 || *stored < shortList {
		return fmt.Errorf("-n and -log-minutes must be positive, and -stored at least %d", shortList)
	}
	if !slices.Contains([]string{"", "load", "logs", "list"}, *only) {
		return fmt.Errorf("-only %q: use load, logs or list", *only)
	}
	if err := bench.Isolate(); err != nil {
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	var figures []bench.Figure
	err := cluster.Standalone(ctx, func(tb cluster.TB) {
		s := newServer(tb)
		measure := func(name string, f func() bench.Figure) {
			if *only == "" || *only == name {
				figures = append(figures, f())
			}
		}
		measure("load", s.firstLoad)
		measure("logs", func() bench.Figure { return s.logMemory(*minutes) })
		measure("list", func() bench.Figure { return s.listGrowth(*rounds, *stored) })
	})
	return errors.Join(err, bench.Print(os.Stdout, *asJSON, figures...))
}
