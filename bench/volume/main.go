// Command volume measures a volume's throughput on each of the host's file systems. Its peer is the same volume with
// direct I/O switched on, which is how release 0.5.0 mounts a volume on every file system. It needs root.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

const (
	mib         = 1 << 20
	smallWrite  = 4 << 10
	smallWrites = 300
)

// workload is timed on a volume that has just been mounted, and of which nothing is cached.
type workload struct {
	name, what string
	bytes      int64
	run        func(f *os.File) error
}

func workloads(size int64) []workload {
	data := make([]byte, mib)
	_, _ = rand.Read(data) // never fails
	return []workload{
		{"write", "a new file and fsync", size, func(f *os.File) error {
			for range size / mib {
				if _, err := f.Write(data); err != nil {
					return err
				}
			}
			return f.Sync()
		}},
		{"read", "that file, uncached", size, func(f *os.File) error {
			for range size / mib {
				if _, err := io.ReadFull(f, data); err != nil {
					return err
				}
			}
			return nil
		}},
		{"sync", "scattered writes of 4 KiB, each with fsync", smallWrites * smallWrite, func(f *os.File) error {
			for i := range int64(smallWrites) {
				if _, err := f.WriteAt(data[:smallWrite], i*7919*smallWrite%size); err != nil {
					return err
				}
				if err := f.Sync(); err != nil {
					return err
				}
			}
			return nil
		}},
	}
}

func main() {
	asJSON := flag.Bool("json", false, "print one JSON object for each figure")
	rounds := flag.Int("n", 20, "rounds, after one that is not counted; with an even number, each side goes first equally often")
	size := flag.Int64("mib", 256, "size of the file; the disk needs about three times that")
	work := flag.String("work", "/var/tmp", "scratch directory on a real disk")
	flag.Parse()
	bench.Main("bench/volume", func(ctx context.Context) error {
		if *rounds < 1 || *size < 1 {
			return errors.New("-n and -mib must be positive")
		}
		var figures []bench.Figure
		for _, kind := range []string{"ext4", "xfs", "btrfs"} {
			bench.Check(bench.Try(kind, func() { figures = append(figures, newRig(ctx, *work, kind, *size*mib).measure(ctx, *rounds)...) }))
		}
		return bench.Print(os.Stdout, *asJSON, figures...)
	})
}

// rig is a store of volumes on a new file system.
type rig struct {
	volume.Store
	kind, at string
	size     int64
	direct   bool // whether Paddock itself has chosen direct I/O
}

func newRig(ctx context.Context, work, kind string, size int64) *rig {
	dir := bench.TempDir(work)
	tb, finish := cluster.NewTB(ctx)
	bench.Cleanup(finish)
	r := &rig{Store: volume.Store{Dir: filepath.Join(dir, "volumes")}, kind: kind, at: filepath.Join(dir, "mount"), size: size}
	service.MountDisk(tb, r.Dir, kind, 3*size+512*mib)
	return r
}

func (r *rig) measure(ctx context.Context, rounds int) (figures []bench.Figure) {
	all := workloads(r.size)
	times := map[bool]map[string][]time.Duration{false: {}, true: {}} // by whether direct I/O was forced
	for round := range rounds + 1 {
		for _, forced := range []bool{round%2 == 0, round%2 != 0} {
			bench.Check(r.Create("v", r.size+r.size/4+64*mib, volume.Owner{}))
			for _, w := range all {
				if took := r.sample(ctx, w, forced); round > 0 {
					times[forced][w.name] = append(times[forced][w.name], took)
				}
			}
			bench.Check(r.Remove("v"))
		}
	}
	for _, w := range all {
		ours, peer := times[false][w.name], times[true][w.name]
		rate := func(all []time.Duration) float64 { return float64(w.bytes) / mib / (bench.P50(all) / 1000) }
		figures = append(figures, bench.Figure{
			Name: "volume." + r.kind + "." + w.name, Value: rate(ours) / rate(peer), Unit: "x", N: rounds,
			Note: fmt.Sprintf("%s: %.1f MiB/s (%s; direct I/O: %t) over %.1f MiB/s (%s) with forced direct I/O",
				w.what, rate(ours), bench.Range(ours), r.direct, rate(peer), bench.Range(peer)),
		})
	}
	return figures
}

func (r *rig) sample(ctx context.Context, w workload, forced bool) time.Duration {
	bench.Settle(r.Dir)
	for _, path := range bench.Must(filepath.Glob(filepath.Join(r.Dir, "*.ext4"))) {
		image := bench.Must(os.Open(path))
		bench.Check(errors.Join(unix.Fadvise(int(image.Fd()), 0, 0, unix.FADV_DONTNEED), image.Close()))
	}
	data := bench.Must(r.Attach(ctx, "v", r.at))
	defer func() { bench.Check(mount.Detach(r.at)) }()

	var root unix.Stat_t
	bench.Check(unix.Stat(data, &root))
	device := bench.Must(filepath.EvalSymlinks(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(root.Dev), unix.Minor(root.Dev))))
	r.direct = strings.TrimSpace(string(bench.Must(os.ReadFile(device+"/loop/dio")))) == "1"
	// Both sides make this call and then settle, so that neither pays for the writes of the mount.
	mode := 0
	if forced || r.direct {
		mode = 1
	}
	loop := bench.Must(os.Open("/dev/" + filepath.Base(device)))
	bench.Check(errors.Join(unix.IoctlSetInt(int(loop.Fd()), unix.LOOP_SET_DIRECT_IO, mode), loop.Close()))
	bench.Settle(r.Dir)

	f := bench.Must(os.OpenFile(filepath.Join(data, "file"), os.O_CREATE|os.O_RDWR, 0o600))
	defer f.Close()
	start := time.Now()
	bench.Check(w.run(f))
	return time.Since(start)
}
