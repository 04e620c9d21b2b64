// Command templates measures the cost of storing templates and of distributing them to hosts.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
)

// options are the flags.
type options struct {
	rounds   int
	catalog  int
	perImage int
	tasks    int
	unshared int
	largeMB  int64
	imageMiB int64
	layout   string // of the evaluation's base images
	work     string
	bin      string
}

// parts are the measurements that -only selects from.
var parts = []struct {
	name    string
	measure func(context.Context, options) []bench.Figure
}{
	{"catalog", catalog},
	{"distribution", distribution},
	{"evaluation", evaluation},
	{"large", large},
	{"storage", storage},
}

func main() {
	var o options
	flags := flag.NewFlagSet("templates", flag.ExitOnError) // the default set gets the flags of package testing
	asJSON := flags.Bool("json", false, "print one JSON object for each figure")
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	only := flags.String("only", "", "measure only one of: "+strings.Join(names, ", "))
	flags.IntVar(&o.rounds, "n", 5, "rounds of what is timed")
	flags.IntVar(&o.catalog, "catalog", 1000, "templates of the larger catalog")
	flags.IntVar(&o.perImage, "per-image", 1, "templates of a catalog that share one image; more make a trial run quicker")
	flags.IntVar(&o.tasks, "tasks", 20, "tasks of the evaluation")
	flags.IntVar(&o.unshared, "unshared", 5, "tasks of the evaluation to repeat without sharing; each needs 2.5 GB")
	flags.Int64Var(&o.largeMB, "large-mb", 10_000, "size of the large image, which needs five times that space")
	flags.Int64Var(&o.imageMiB, "distributed-mib", 670, "size of the files in the image that is distributed")
	flags.StringVar(&o.work, "work", "", "scratch directory on a real disk, of 10 GB, or more for the evaluation and the large image (default: that of temporary files)")
	flags.StringVar(&o.bin, "bin", "bin", "directory of paddock, paddock-guest and runsc")
	_ = flags.Parse(os.Args[1:]) // it exits on an error
	bench.Main("bench/templates", func(ctx context.Context) error {
		if o.rounds < 1 {
			return fmt.Errorf("-n %d: at least one round is needed", o.rounds)
		}
		if o.imageMiB < 1 {
			return errors.New("-distributed-mib must be positive")
		}
		if *only != "" && !slices.Contains(names, *only) {
			return fmt.Errorf("-only must be one of: %s", strings.Join(names, ", "))
		}
		if *only == "" || *only == "evaluation" {
			o.layout = bench.Script(ctx, "scripts/bench-images.sh", "catalog") // its first run needs the network
		}
		if err := bench.Isolate(); err != nil {
			return fmt.Errorf("enter a network namespace: %w", err)
		}
		var figures []bench.Figure
		for _, p := range parts {
			if *only == "" || *only == p.name {
				figures = append(figures, p.measure(ctx, o)...)
			}
		}
		return bench.Print(os.Stdout, *asJSON, figures...)
	})
}

const fleet = 8

// distribution runs the master, the template center and the hosts' image stores in one process, without a
// runtime. It counts only bytes that crossed a socket.
func distribution(ctx context.Context, o options) []bench.Figure {
	r := newRig(ctx, o)
	r.ready(ctx, 1, r.host("first"))
	r.image = filepath.Join(r.dir, "image")
	bench.Check(copyFile(ctx, r.hosts["first"].store.Path(r.artifact), r.image))
	next := r.next(ctx)
	// From here on only the store has it.
	r.drop(ctx, r.hosts["first"])
	copied, brought, fetched := r.timed(ctx, o.rounds)
	fanout := r.fanout(ctx)
	image := fmt.Sprintf("an image of %d MB", r.size/1e6)
	return []bench.Figure{
		{Name: "templates.second_version_bytes", Value: next, Unit: "x", N: 1, Note: "bytes that came over sockets to a host that has version 1 until version 2 (one layer of 1 MB is another and larger, layers over it move) was ready, over the image's bytes; " + image + "; bound 0.05"},
		{Name: "templates.distribute_vs_copy", Value: bench.P50(brought) / bench.P50(copied), Unit: "x", N: o.rounds, Note: fmt.Sprintf("p50 of a job from its submission to READY on one host that has nothing, the artifact in the store (%s; the host had a part of %.0f ms in it), over p50 of cp and fsync of the same file (%s); %s; bound 1.5", bench.Range(brought), bench.P50(fetched), bench.Range(copied), image)},
		{Name: "templates.fanout_origin_bytes", Value: fanout, Unit: "x", N: 1, Note: fmt.Sprintf("bytes that the template center sent until %d empty hosts were ready, over the image's bytes; %s; bound 2", fleet, image)},
	}
}

// timed readies version 1 on a fresh host, and copies its file, in turns. The
// first of each is not counted.
func (r *rig) timed(ctx context.Context, rounds int) (copied, brought, fetched []time.Duration) {
	for i := range rounds + 1 {
		bench.Settle(r.dir)
		to := filepath.Join(r.dir, "copy")
		began := time.Now()
		bench.Check(copyFile(ctx, r.image, to))
		took := time.Since(began)
		bench.Check(os.Remove(to))

		h := r.host(fmt.Sprintf("timed-%d", i))
		r.await(ctx, h)
		bench.Settle(r.dir)
		began = time.Now()
		r.ready(ctx, 1, h)
		if i > 0 {
			copied, brought, fetched = append(copied, took), append(brought, time.Since(began)), append(fetched, time.Duration(h.took.Load()))
		}
		r.drop(ctx, h)
	}
	return copied, brought, fetched
}

// copyFile is what the figure is compared with.
func copyFile(ctx context.Context, from, to string) error {
	if out, err := exec.CommandContext(ctx, "cp", "--reflink=never", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("cp: %w: %s", err, out)
	}
	f, err := os.Open(to)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// next readies version 2 on the host that has version 1.
func (r *rig) next(ctx context.Context) float64 {
	h := r.hosts["first"]
	before := h.wire.Load()
	r.ready(ctx, 2, h)
	return float64(h.wire.Load()-before) / float64(r.size)
}

// fanout readies version 1 on a fleet that has nothing. No host that had it
// before takes part.
func (r *rig) fanout(ctx context.Context) float64 {
	var list []*benchHost
	for i := range fleet {
		list = append(list, r.host(fmt.Sprintf("fleet-%d", i)))
	}
	for _, h := range list {
		r.await(ctx, h)
	}
	before := bench.Must(r.served())
	r.ready(ctx, 1, list...)
	return (bench.Must(r.served()) - before) / float64(r.size)
}
