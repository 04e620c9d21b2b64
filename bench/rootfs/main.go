// Command rootfs measures how an image becomes an ext4 file: ours beside what
// public builders do (unpack, mkfs, fsck, shrink), and beside the bound, which
// is decompressing the layers and writing as many bytes. It must never measure
// ours and its peers in different runs, or with other caches.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
)

// options are the flags.
type options struct {
	rounds                      int
	images, only, work, profile string
	quick                       bool
}

func main() {
	var o options
	asJSON := flag.Bool("json", false, "print one JSON object for each figure")
	flag.IntVar(&o.rounds, "n", 5, "rounds")
	flag.StringVar(&o.images, "images", "", "OCI layout with the images (default: scripts/bench-images.sh makes it)")
	flag.StringVar(&o.only, "only", "", "measure this image alone")
	flag.StringVar(&o.work, "work", "", "scratch directory on a real disk (default: beside the images)")
	flag.StringVar(&o.profile, "profile", "", "write profiles of our builds to this directory; they cost time")
	flag.BoolVar(&o.quick, "quick", false, "leave the classic way out")
	var job childJob
	flag.StringVar(&job.what, "child", "", "for the program itself: build or bound")
	flag.StringVar(&job.reference, "reference", "", "of the child")
	flag.StringVar(&job.dir, "dir", "", "of the child")
	flag.Int64Var(&job.bytes, "bytes", 0, "of the child")
	flag.Parse()
	bench.Main("bench/rootfs", func(ctx context.Context) error {
		if job.what != "" {
			job.profile = o.profile
			return job.run(ctx)
		}
		return measure(ctx, o, *asJSON)
	})
}

func measure(ctx context.Context, o options, asJSON bool) error {
	if o.rounds < 1 {
		return fmt.Errorf("-n %d: at least one round is needed", o.rounds)
	}
	list := pictures(ctx, o.images, o.only)
	dir := bench.TempDir(cmp.Or(o.work, filepath.Dir(list[0].layout)))
	var all []bench.Figure
	sums := map[string]int{} // builds of each image and outcome
	for _, p := range list {
		bench.Check(bench.Try("image "+p.name, func() {
			p.warm(ctx)
			s := sampled(ctx, o, p, dir)
			all = append(all, s.figures(p)...)
			for _, b := range s.ours {
				sums[p.name+" "+b.SHA256]++
			}
		}))
	}
	return bench.Print(os.Stdout, asJSON, append(all, reproducible(sums, len(list)))...)
}

// samples are what the rounds of one image gave.
type samples struct {
	classic, build, bound []used
	steps                 []string // of the last classic way
	ours                  []built
}

// sampled runs the rounds: each does each thing once, in an order that turns.
// One round before them warms the caches and is not counted, but for its bytes:
// it builds with a single processor, which must change nothing.
func sampled(ctx context.Context, o options, p picture, dir string) *samples {
	var tree size
	if !o.quick {
		tree = measureTree(ctx, p, dir)
	}
	first, _ := child[built](ctx, childJob{what: "build", reference: p.reference(), dir: dir}, "GOMAXPROCS=1")
	s := &samples{ours: []built{first}}
	things := []func(){
		func() {
			b, u := child[built](ctx, childJob{what: "build", reference: p.reference(), dir: dir, profile: o.profile})
			s.ours, s.build = append(s.ours, b), append(s.build, u)
		},
		func() {
			_, u := child[struct{}](ctx, childJob{what: "bound", reference: p.reference(), dir: dir, bytes: first.Size})
			s.bound = append(s.bound, u)
		},
		func() {
			if !o.quick {
				steps := classic(ctx, p, dir, tree)
				s.classic, s.steps = append(s.classic, total(steps)), told(steps)
			}
		},
	}
	for i := range o.rounds {
		for j := range things {
			for _, left := range bench.Must(os.ReadDir(dir)) { // by the last thing
				bench.Check(os.RemoveAll(filepath.Join(dir, left.Name())))
			}
			bench.Settle(dir)
			things[(i+j)%len(things)]()
		}
	}
	return s
}

func told(steps []step) (out []string) {
	for _, s := range steps {
		out = append(out, fmt.Sprintf("%s %d ms", s.name, s.took.Milliseconds()))
	}
	return out
}

func times(all []used) (out []time.Duration) {
	for _, u := range all {
		out = append(out, u.took)
	}
	return out
}

// spread tells how durations lie, and the processors' part in them.
func spread(all []used) string {
	var cpu []time.Duration
	for _, u := range all {
		cpu = append(cpu, u.cpu)
	}
	return fmt.Sprintf("%s, CPU p50 %.0f ms", bench.Range(times(all)), bench.P50(cpu))
}

func (s *samples) figures(p picture) []bench.Figure {
	n, build, bound := len(s.build), bench.P50(times(s.build)), bench.P50(times(s.bound))
	last := s.ours[len(s.ours)-1]
	var peak int64
	for _, b := range s.ours[1:] {
		peak = max(peak, b.PeakKiB)
	}
	about := fmt.Sprintf("%d layers, %d MB packed, %d MB of files in %d names; layers in an OCI layout, cached", p.layers, p.packed/1e6, last.FileBytes/1e6, last.Names)
	var list []bench.Figure
	if len(s.classic) > 0 {
		list = append(list, bench.Figure{
			Name: "rootfs.vs_classic." + p.name, Value: bench.P50(times(s.classic)) / build, Unit: "x", N: n,
			Note: fmt.Sprintf("p50 of umoci unpack + mkfs.ext4 -d + e2fsck -fy + resize2fs -M + e2fsck -fn (%s; last: %s) over p50 of ours (%s), fsync and sha256 included; target 6, aim 10; %s",
				spread(s.classic), strings.Join(s.steps, ", "), spread(s.build), about),
		})
	}
	return append(list,
		bench.Figure{
			Name: "rootfs.vs_bound." + p.name, Value: build / bound, Unit: "x", N: n,
			Note: fmt.Sprintf("p50 of ours (%s) over p50 of decompressing all layers with the same decoder and parallelism while as many bytes are written in order, and fsync (%s); bound 1.3", spread(s.build), spread(s.bound)),
		},
		bench.Figure{Name: "rootfs.peak_mb." + p.name, Value: float64(peak) * 1024 / 1e6, Unit: "MB", N: n, Note: "largest VmHWM of a process that only builds"},
		bench.Figure{Name: "rootfs.size_overhead." + p.name, Value: float64(last.Size) / float64(last.BlockBytes), Unit: "x", N: 1, Note: fmt.Sprintf("image bytes (%d) over bytes of files in whole blocks (%d)", last.Size, last.BlockBytes)},
	)
}

// reproducible is 1 when every build of an image gave the same bytes.
func reproducible(sums map[string]int, images int) bench.Figure {
	f := bench.Figure{Name: "rootfs.reproducible", Unit: "x", Note: "1: all builds of each image gave the same sha256, one of them on a single processor"}
	for _, n := range sums {
		f.N += n
	}
	if len(sums) == images {
		f.Value = 1
	}
	return f
}
