// Command portable measures durable pauses and resumes on another host, through the real programs: times
// with the store in a directory, and requests on S3. The data is random, so compression saves nothing.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/bench"
)

type options struct {
	bin                  string
	mib, rounds, uploads int
}

func main() { bench.Main("bench/portable", run) }

func run(ctx context.Context) error {
	var o options
	asJSON := flag.Bool("json", false, "print one JSON object for each figure")
	flag.StringVar(&o.bin, "bin", cmp.Or(os.Getenv("PADDOCK_BIN"), "bin"), "directory of the paddock, paddock-guest and runsc to measure; also PADDOCK_BIN")
	flag.IntVar(&o.mib, "mib", 512, "size of the memory, of the files and of the volume's data, a multiple of 64; the disk needs about ten times that")
	flag.IntVar(&o.rounds, "n", 3, "rounds")
	flag.IntVar(&o.uploads, "uploads", 50, "uploads before the late resume on S3")
	only := flag.String("only", "", "dir or s3: only that store; volume: only move a volume, which needs no memory and less than half of the disk space")
	flag.Parse()
	if o.rounds < 1 || o.uploads < 1 || o.mib < blockMiB || o.mib%blockMiB != 0 || !slices.Contains([]string{"", "dir", "s3", "volume"}, *only) {
		return errors.New("-n and -uploads must be positive, -mib a multiple of 64, and -only empty, dir, s3 or volume")
	}
	bench.Check(bench.Isolate())
	var figures []bench.Figure
	measure := func(prefix string, do func(*rig) []bench.Figure) {
		bench.Check(bench.Try("measure", func() {
			r := newRig(ctx, o)
			figures = append(figures, do(r)...)
			r.stop(hosts...)
			r.stop("templatecenter", "master")
			figures = append(figures, r.memory(prefix+"master_memory", "master"), r.memory(prefix+"host_memory", hosts...))
		}))
	}
	if *only != "s3" {
		measure("portable.", func(r *rig) (figures []bench.Figure) {
			if r.open(); *only != "volume" {
				figures = r.measureSandbox()
			}
			if figures = append(figures, r.measureVolume()); *only != "volume" {
				figures = append(figures, r.measureDrain())
			}
			return figures
		})
	}
	if *only == "" || *only == "s3" {
		measure("portable.s3_", (*rig).measureS3)
	}
	return bench.Print(os.Stdout, *asJSON, figures...)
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
