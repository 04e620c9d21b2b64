// Command scale measures how the control plane's work grows with the size of an installation. It upgrades a filled
// database of release 0.4.0, at a tenth of the full size and then at that size, and compares the two. The masters
// are the real program with its default settings. The hosts are simulated, and share this process with the clients.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/bench"
)

type options struct {
	paddock, released string // programs
	parts             []int  // of the full size, to compare
}

func main() {
	var o options
	asJSON := flag.Bool("json", false, "print one JSON object for each figure")
	only := flag.String("only", "mariadb,sqlite,cycle,deletes", "the parts to measure: growth on mariadb or sqlite, idle cycles, or deletes and pruning")
	shrink := flag.Int("shrink", 1, "divide both sizes by this, up to 3")
	flag.StringVar(&o.paddock, "paddock", "bin/paddock", "the program to measure")
	flag.StringVar(&o.released, "released", ".tools/released-42bf08af/paddock", "the program of release 0.4.0, which scripts/released.sh builds with the argument all")
	flag.Parse()
	log.SetFlags(log.Ltime)
	bench.Main("bench/scale", func(ctx context.Context) error {
		o.parts = []int{10 * *shrink, *shrink}
		parts := map[string]func() []bench.Figure{
			"mariadb": func() []bench.Figure { return growth(ctx, o, "mariadb") },
			"sqlite":  func() []bench.Figure { return growth(ctx, o, "sqlite") },
			"cycle":   func() []bench.Figure { return cycles(ctx, o) },
			"deletes": func() []bench.Figure { return deletes(ctx, o) },
		}
		names := strings.Split(*only, ",")
		if *shrink < 1 || *shrink > 3 || slices.ContainsFunc(names, func(name string) bool { return parts[name] == nil }) {
			return fmt.Errorf("-only %q -shrink %d: see -help", *only, *shrink)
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
