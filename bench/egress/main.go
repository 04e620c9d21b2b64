// Command egress measures the egress proxy from a real sandbox of `paddock up`, beside a direct connection
// and Debian's mitmproxy and Squid. All servers are in network namespaces of its own.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
)

type options struct {
	rounds, open, creates int
	duration              time.Duration
}

func main() { bench.Main("bench/egress", run) }

func run(ctx context.Context) error {
	var o options
	flags := flag.NewFlagSet("egress", flag.ExitOnError) // the default set gets the flags of package testing
	asJSON := flags.Bool("json", false, "print one JSON object for each figure")
	onlyReplay := flags.Bool("replay", false, "measure only the replay of downloads")
	flags.IntVar(&o.rounds, "n", 5, "rounds of each comparison")
	flags.DurationVar(&o.duration, "duration", 2*time.Second, "of each side in a round")
	flags.IntVar(&o.open, "open", 1000, "connections for the memory figure")
	flags.IntVar(&o.creates, "creates", 30, "creates with each domain filter")
	_ = flags.Parse(os.Args[1:]) // it exits on an error
	if min(o.rounds, o.open, o.creates) < 1 || o.duration <= 0 {
		return errors.New("-n, -duration, -open and -creates must be positive")
	}
	if err := bench.Isolate(); err != nil {
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	var figures []bench.Figure
	err := cluster.Standalone(ctx, func(tb cluster.TB) {
		s := newSetup(tb, o)
		measures := []func() []bench.Figure{s.replay, s.trial}
		if !*onlyReplay {
			measures = append(measures, s.passthrough, s.injection, s.memory, s.create, s.upstream)
		}
		for _, measure := range measures {
			figures = append(figures, measure()...)
		}
	})
	return errors.Join(err, bench.Print(os.Stdout, *asJSON, figures...))
}
