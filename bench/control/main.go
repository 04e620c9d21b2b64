// Command control prints the figures of the control contract: fenced writes
// beside plain commits, handovers, and the delay of signals.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
)

type options struct {
	bin     string
	mariaDB string
	only    string
	rounds  int
	span    time.Duration
}

func main() {
	var o options
	asJSON := flag.Bool("json", false, "print one object a line")
	flag.IntVar(&o.rounds, "n", 5, "rounds of each figure")
	flag.DurationVar(&o.span, "span", time.Second, "how long one round of writes lasts, at most 20s")
	flag.StringVar(&o.bin, "bin", "bin", "directory of the paddock to measure")
	flag.StringVar(&o.mariaDB, "mariadb", "", "further flags of mariadbd, which has a buffer pool of 64M and a log of 32M")
	flag.StringVar(&o.only, "only", "", "measure one family of figures: latencies, mariadb or sqlite")
	hold := flag.String("hold", "", "internal: be the controller that is killed, at this address")
	flag.Parse()
	bench.Main("bench/control", func(ctx context.Context) error {
		if *hold != "" {
			holdLease(ctx, *hold, flag.Arg(0))
			return nil
		}
		figures, err := run(ctx, o)
		return errors.Join(err, bench.Print(os.Stdout, *asJSON, figures...))
	})
}

func run(ctx context.Context, o options) (figures []bench.Figure, err error) {
	if o.rounds < 1 || o.span <= 0 || o.span > 20*time.Second {
		return nil, errors.New("-n must be positive, and -span at most 20s")
	}
	dir, mariaDB := bench.TempDir(""), workload.MariaDB(strings.Fields(o.mariaDB)...)
	families := map[string]func(){
		"latencies": func() { processes(ctx, dir, o, &figures) },
		"mariadb":   func() { figures = append(figures, writes(ctx, "mariadb", mariaDB, o)...) },
		"sqlite": func() {
			figures = append(figures, writes(ctx, "sqlite", "sqlite:"+filepath.Join(dir, "bench.sqlite"), o)...)
		},
	}
	names := slices.Sorted(maps.Keys(families))
	if o.only != "" {
		if families[o.only] == nil {
			return nil, fmt.Errorf("-only %q is none of %q", o.only, names)
		}
		names = []string{o.only}
	}
	for _, name := range names {
		if err := bench.Try(name, families[name]); err != nil {
			return figures, err
		}
	}
	return figures, nil
}
