// Command build measures `paddock tpl build` against buildah, its cache, and its memory. It runs
// in a network namespace of its own, with mirrors that it serves itself.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerfiles/rig"
)

func main() { bench.Main("bench/build", run) }

func run(ctx context.Context) error {
	flags := flag.NewFlagSet("build", flag.ExitOnError) // the default set gets the flags of package testing
	asJSON := flags.Bool("json", false, "print one JSON object for each figure")
	rounds := flags.Int("n", 5, "rounds of each build")
	contextMiB := flags.Int("context-mib", 2048, "size of the large context; the disk needs five times as much")
	only := flags.String("only", "", "measure only times or peak")
	_ = flags.Parse(os.Args[1:]) // it exits on an error
	if *rounds < 1 || *contextMiB < 1 {
		return errors.New("-n and -context-mib must be positive")
	}
	if *only != "" && *only != "times" && *only != "peak" {
		return errors.New("-only must be times or peak")
	}
	if err := bench.Isolate(); err != nil {
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	var figures []bench.Figure
	err := cluster.Standalone(ctx, func(tb cluster.TB) {
		b := builds{rig.New(tb, cluster.Options{Roles: cluster.SplitRoles}), tb}
		if *only == "" || *only == "times" {
			figures = append(figures, b.times(*rounds)...)
		}
		if *only == "" || *only == "peak" {
			figures = append(figures, b.peak(*contextMiB))
		}
	})
	return errors.Join(err, bench.Print(os.Stdout, *asJSON, figures...))
}
