// Command gpu measures sandboxes on a real NVIDIA card, beside the same programs on the host. The host and the image need
// the programs that test/gpurig lists, and nothing else may use the card.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/gpurig"
)

func main() { bench.Main("bench/gpu", run) }

func run(ctx context.Context) error {
	flags := flag.NewFlagSet("gpu", flag.ExitOnError) // the default set gets the flags of package testing
	asJSON := flags.Bool("json", false, "print one JSON object for each figure")
	image := flags.String("image", "", "local image with PyTorch and nvcc, as oci:DIRECTORY or docker-archive:FILE")
	data := flags.String("data", "", "existing directory that keeps the template for the next run (default: a temporary one)")
	driver := flags.String("driver", "runsc", "runtime of the sandboxes that are compared with the host")
	rounds := flags.Int("n", 5, "rounds of each comparison with the host; 0 leaves them out")
	cycles := flags.Int("cycles", 3, "cycles of 50 seconds for each agent; 0 leaves the agents out")
	_ = flags.Parse(os.Args[1:]) // it exits on an error
	if *image == "" || min(*rounds, *cycles) < 0 {
		return errors.New("-image is required, and -n and -cycles must not be negative")
	}
	if err := bench.Isolate(); err != nil {
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	var figures []bench.Figure
	err := cluster.Standalone(ctx, func(tb cluster.TB) {
		r := gpurig.Start(tb, *image, *data)
		if *rounds > 0 {
			figures = append(compareTimings(r, *driver, *rounds), compareFirstTensor(r, *driver, *rounds))
		}
		if *cycles > 0 {
			figures = append(figures, compareAgents(r, *cycles)...)
		}
	})
	return errors.Join(err, bench.Print(os.Stdout, *asJSON, figures...))
}

// ratio returns the figure of two medians, which are milliseconds.
func ratio(name string, ours, theirs []float64, note string) bench.Figure {
	a, b := bench.Median(ours), bench.Median(theirs)
	return bench.Figure{Name: "gpu." + name, Value: a / b, Unit: "x", N: len(ours), Note: fmt.Sprintf("%.5g ms against %.5g ms %s", a, b, note)}
}
