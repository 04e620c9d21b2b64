// Command portable measures durable pauses and resumes on another host, through the real programs and with
// the store in a directory. The data is random, so compression saves nothing.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/paddock-dev/paddock/bench"
)

type options struct {
	bin         string
	mib, rounds int
}

func main() { bench.Main("bench/portable", run) }

func run(ctx context.Context) error {
	var o options
	asJSON := flag.Bool("json", false, "print one JSON object for each figure")
	flag.StringVar(&o.bin, "bin", cmp.Or(os.Getenv("PADDOCK_BIN"), "bin"), "directory of the paddock, paddock-guest and runsc to measure; also PADDOCK_BIN")
	flag.IntVar(&o.mib, "mib", 512, "size of the memory, of the files and of the volume's data, a multiple of 64; the disk needs about ten times that")
	flag.IntVar(&o.rounds, "n", 3, "rounds")
	only := flag.String("only", "", "volume: only move a volume, which needs no memory and less than half of the disk space")
	flag.Parse()
	if o.rounds < 1 || o.mib < blockMiB || o.mib%blockMiB != 0 || *only != "" && *only != "volume" {
		return errors.New("-n must be positive, -mib a multiple of 64, and -only empty or volume")
	}
	bench.Check(bench.Isolate())
	o.bin = bench.Must(filepath.Abs(o.bin))
	r, figures := newRig(ctx, o), []bench.Figure(nil)
	err := bench.Try("measure", func() {
		if r.open(); *only == "" {
			figures = r.measureSandbox()
		}
		figures = append(figures, r.measureVolume())
	})
	if err := errors.Join(err, r.close()); err != nil {
		return err
	}
	return bench.Print(os.Stdout, *asJSON, append(figures, r.memory("portable.master_memory", "master"), r.memory("portable.host_memory", hosts...))...)
}

// memory reports the growth of processes that have ended.
func (r *rig) memory(figure string, names ...string) bench.Figure {
	var peak int64
	for _, name := range names {
		peak = max(peak, r.peakKiB[name]<<10)
	}
	idle := r.idleKiB[names[0]] << 10
	return bench.Figure{Name: figure, Value: float64(peak-idle) / 1e6, Unit: "MB", N: 1, Note: fmt.Sprintf("peak RSS beyond the %d MB of the idle process, with -mib %d", idle/1e6, r.mib)}
}

type samples []time.Duration

// ratio compares a median with the sum of others.
func ratio(name, note string, ours samples, peers ...samples) bench.Figure {
	sum, parts := 0.0, ""
	for _, p := range peers {
		sum, parts = sum+bench.P50(p), fmt.Sprintf("%s + %.0f", parts, bench.P50(p))
	}
	return bench.Figure{Name: name, Value: bench.P50(ours) / sum, Unit: "x", N: len(ours), Note: fmt.Sprintf("%.0f over %s ms: %s", bench.P50(ours), parts[len(" + "):], note)}
}
