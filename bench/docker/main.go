// Command docker measures `paddock docker` beside Debian's Docker with runc, through Docker's own clients and through
// SWE-bench's harness. It needs root, and `scripts/setup.sh bench`.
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
	runs, execs, instances, containers int
}

func main() { bench.Main("bench/docker", run) }

func run(ctx context.Context) error {
	var o options
	flags := flag.NewFlagSet("docker", flag.ExitOnError) // the default set gets the flags of package testing
	asJSON := flags.Bool("json", false, "print one JSON object for each figure")
	only := flags.String("only", "", "measure only one of: run, exec, build, bind, harness or client")
	flags.IntVar(&o.runs, "n", 21, "containers to run on each engine")
	flags.IntVar(&o.execs, "execs", 101, "commands to execute on each engine")
	flags.IntVar(&o.instances, "instances", 20, "instances of SWE-bench")
	flags.IntVar(&o.containers, "containers", 500, "containers with which the client's memory is measured")
	_ = flags.Parse(os.Args[1:]) // it exits on an error
	if min(o.runs, o.execs, o.instances, o.containers) < 1 {
		return errors.New("-n, -execs, -instances and -containers must be positive")
	}
	groups := []group{{"run", (*engines).run}, {"exec", (*engines).exec}, {"build", (*engines).build}, {"bind", (*engines).bind}, {"harness", (*engines).harness}, {"client", (*engines).client}}
	if groups = slices.DeleteFunc(groups, func(g group) bool { return *only != "" && g.name != *only }); len(groups) == 0 {
		return errors.New("-only must be run, exec, build, bind, harness or client")
	}
	if err := bench.Isolate(); err != nil {
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	var figures []bench.Figure
	err := cluster.Standalone(ctx, func(tb cluster.TB) {
		e := startEngines(tb, o)
		for _, g := range groups {
			figures = append(figures, g.measure(e)...)
		}
	})
	return errors.Join(err, bench.Print(os.Stdout, *asJSON, figures...))
}

// group is a set of figures that -only can select.
type group struct {
	name    string
	measure func(*engines) []bench.Figure
}
