package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/ociimage"
)

// contents are the arguments of the churn program, with sizes in bytes.
type contents struct{ memory, files, fileSize, piece int }

// evenly has as much memory as files.
func evenly(mib, piece int) contents { return contents{mib << 20, mib, 1 << 20, piece} }

func (c contents) command() []string {
	return strings.Fields(fmt.Sprintln("/churn serve", c.memory, c.files, c.fileSize, c.piece))
}

func (c contents) String() string {
	return fmt.Sprintf("%d MiB of memory and %d files of %d KiB, 1%% changed in pieces of %d KiB", c.memory>>20, c.files, c.fileSize>>10, c.piece>>10)
}

// churn sends a request to the churn program, and returns its response.
func (p place) churn(ctx context.Context, request string) (string, error) {
	var stdout, stderr strings.Builder
	if err := p.run(ctx, &stdout, &stderr, "/churn", request); err != nil {
		return "", fmt.Errorf("churn %s in %s: %w: %s", request, p.name, err, &stderr)
	}
	return stdout.String(), nil
}

// series is the successive snapshots of one sandbox. It keeps the first and the last.
type series struct {
	*rig
	contents        contents
	root            string // has the files of the image
	id, first, last string
	took            samples
	added           []float64 // MiB of disk
}

// withSeries starts the sandbox on a rig whose cubelet is a process of its own, takes the first snapshot, and calls do.
func withSeries(ctx context.Context, o options, c contents, do func(*series), env ...string) {
	withRig(ctx, o, cluster.SandboxRoles, env, func(r *rig) {
		s := &series{rig: r, contents: c, root: filepath.Join(r.Dir, "root")}
		unpack(ctx, workload.Busybox, s.root)
		bench.Check(command(ctx, "env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-buildvcs=false", "-o", s.root, "./bench/sandbox/churn"))
		bench.Check(command(ctx, "tar", "-cf", s.root+".tar", "-C", s.root, "."))
		push(ctx, r.image+"-churn", ociimage.File(s.root+".tar"))
		diskMiB := c.files*max(c.fileSize, 8<<10)>>20 + 64
		r.buildTemplate(ctx, client.FromImageRequest{SourceImageRef: r.image + "-churn", Alias: "churn", WritableLayerSize: fmt.Sprint(diskMiB, "Mi")})
		q := sized("1", fmt.Sprint(c.memory>>20+diskMiB+448, "Mi"))
		q.TemplateID = "churn"
		s.id = r.add(ctx, q)
		bench.Must(r.Master.StartProcess(ctx, client.ExecRequest{SandboxID: s.id, Command: c.command()}))
		s.awaitChurn(ctx, r.inSandbox(s.id))
		bench.Settle(r.Dir)
		s.first = s.snapshot(ctx)
		do(s)
	})
}

func (s *series) awaitChurn(ctx context.Context, p place) {
	s.await(ctx, "churn in "+p.name, func() bool {
		_, err := p.churn(ctx, "memory")
		return err == nil
	})
}

// diskMiB counts a file with several links once.
func (s *series) diskMiB(ctx context.Context, snapshot string) (mib float64) {
	bench.Must(fmt.Sscan(bench.Script(ctx, "du", "-sk", filepath.Join(s.DataDir, "cubelet", "snapshots", snapshot)), &mib))
	return mib / 1024
}

func (s *series) snapshot(ctx context.Context) (id string) {
	before := s.diskMiB(ctx, "")
	s.took.take(func() {
		id = bench.Must(s.Master.CreateSnapshot(ctx, client.SnapshotRequest{SandboxID: s.id})).SnapshotID
	})
	s.added = append(s.added, s.diskMiB(ctx, "")-before)
	return id
}

// step changes the contents and saves them.
func (s *series) step(ctx context.Context) {
	bench.Must(s.inSandbox(s.id).churn(ctx, "change"))
	s.replaceLast(ctx, s.snapshot(ctx))
}

func (s *series) replaceLast(ctx context.Context, id string) {
	if s.last != "" {
		bench.Check(s.Master.DeleteSnapshot(ctx, s.last))
	}
	s.last = id
}

// compareClones has sandboxes read their memory or files, which must equal the original's.
func (s *series) compareClones(ctx context.Context, what string, ids ...string) {
	want := bench.Must(s.inSandbox(s.id).churn(ctx, what))
	each(ctx, ids, func(ctx context.Context, id string) error {
		got, err := s.inSandbox(id).churn(ctx, what)
		if err == nil && got != want {
			err = fmt.Errorf("the last snapshot has wrong bytes in its %s", what)
		}
		return err
	})
}

func mean[T float64 | time.Duration](all []T) (sum T) {
	for _, v := range all {
		sum += v
	}
	return sum / T(len(all))
}

// reportCost checks the last snapshot, and reports figures whose names end in the suffix.
func (s *series) reportCost(ctx context.Context, suffix string) {
	clone := s.add(ctx, client.SandboxCreateRequest{SnapshotID: s.last})
	s.compareClones(ctx, "memory", clone)
	s.compareClones(ctx, "files", clone)
	bench.Check(s.Master.DeleteSandbox(ctx, clone))
	added, took := s.added[1:], s.took[1:]
	s.report("sandbox.later_snapshot_disk"+suffix, mean(added)/s.added[0], "x", len(added), fmt.Sprintf(
		"mean %.1f (at most %.0f) over the first's %.0f MiB; the last alone holds %.0f; %s", mean(added), slices.Max(added), s.added[0], s.diskMiB(ctx, s.last), s.contents))
	s.report("sandbox.later_snapshot_ms"+suffix, mean(took).Seconds()*1000, "ms", len(took), fmt.Sprintf(
		"mean; %s; the first took %d ms", bench.Range(took), s.took[0].Milliseconds()))
	s.report("sandbox.snapshot_cubelet_mb"+suffix, float64(bench.Must(bench.PeakKiB(s.Process("cubelet").PID))<<10)/mb, "MB", 1,
		"peak resident memory of the cubelet during these saves and a restore; bound 200")
}

// reportRestores reports whether the last snapshot is as good a source as the first.
func (s *series) reportRestores(ctx context.Context, suffix string) {
	var took [2]samples
	for turn := range 2 * s.fewRounds() {
		var id string
		took[whose(turn)].take(func() {
			id = s.add(ctx, client.SandboxCreateRequest{SnapshotID: []string{s.last, s.first}[whose(turn)]})
			bench.Check(s.answers(ctx, id))
		})
		s.awaitIdle(ctx, "cubelet", id)
		bench.Check(s.Master.DeleteSandbox(ctx, id))
	}
	s.ratio("sandbox.later_restore_vs_first"+suffix, took[0], took[1], fmt.Sprintf("a create and /bin/true from snapshot %d, over the first", len(s.took)))

	var clones []string
	for range sharedClones {
		clones = append(clones, s.add(ctx, client.SandboxCreateRequest{SnapshotID: s.last}))
	}
	s.compareClones(ctx, "memory", clones...)
	read := bench.ProportionalBytes(clones)
	s.report("sandbox.clone_memory_share_later"+suffix, float64(read)/float64(sharedClones*s.contents.memory), "x", sharedClones, fmt.Sprintf(
		"PSS of ten sandboxes from snapshot %d that have read %d MiB, over ten copies: %d MiB; bound 0.25", len(s.took), s.contents.memory>>20, read>>20))
}

// measureSaves spreads a few checkpoints of stock runsc among the snapshots: each of those writes everything.
func measureSaves(piece int, suffix string) func(context.Context, options) {
	return func(ctx context.Context, o options) {
		withSeries(ctx, o, evenly(o.saveMiB, piece), func(s *series) {
			var theirs samples
			bench.Check(bench.Try("compare", func() { // the container must end before the rig
				stock := s.container(ctx, s.root, []string{o.stockRunsc(), "--network=none", "--ignore-cgroups"}, nil, s.contents.command()...)
				s.awaitChurn(ctx, stock.place())
				for n := range o.saves {
					if len(theirs)*o.saves <= n*o.fewRounds() {
						s.awaitIdle(ctx, "cubelet", s.id)
						stock.step(ctx, &theirs)
					}
					s.step(ctx)
				}
			}))
			ours := mean(s.took[1:])
			o.report("sandbox.later_snapshot_vs_stock"+suffix, float64(ours)/float64(mean(theirs)), "x", o.saves, fmt.Sprintf(
				"means, %d over %d ms: over %d checkpoints of stock runsc with a sync, %s", ours.Milliseconds(), mean(theirs).Milliseconds(), len(theirs), bench.Range(theirs)))
			s.reportCost(ctx, suffix)
			s.reportRestores(ctx, suffix)
		})
	}
}

// step changes the contents of c, and times a checkpoint until it is on the disk.
func (c container) step(ctx context.Context, into *samples) {
	image := bench.TempDir(c.bundle)
	bench.Must(c.place().churn(ctx, "change"))
	bench.Settle(c.bundle)
	into.take(func() {
		bench.Check(c.command(ctx, "checkpoint", "-leave-running", "-image-path", image, c.id))
		bench.Check(savedstate.SyncTree(image))
	})
	bench.Check(os.RemoveAll(image))
	bench.Settle(c.bundle)
}

func measureLargeSaves(ctx context.Context, o options) {
	withSeries(ctx, o, evenly(10*o.saveMiB, 64<<10), func(s *series) {
		for range min(o.saves, 3) {
			s.step(ctx)
		}
		s.reportCost(ctx, ".large")
	})
}

// awaitIdle waits for the end of background work. It returns the CPU time that a process, its
// finished children and a sandbox had used by then.
func (r *rig) awaitIdle(ctx context.Context, process, id string) (used time.Duration) {
	const interval, tick = 500 * time.Millisecond, 10 * time.Millisecond
	bench.Check(poll(ctx, interval, func() bool {
		now := time.Duration(bench.Must(r.Master.GetSandboxUsage(ctx, id))[0].CPUMicros) * time.Microsecond
		_, stat, _ := strings.Cut(string(bench.Must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", r.Process(process).PID)))), ") ")
		for _, field := range strings.Fields(stat)[11:15] { // utime, stime, cutime, cstime
			var ticks int64
			bench.Must(fmt.Sscan(field, &ticks))
			now += time.Duration(ticks) * tick
		}
		if used > 0 && now-used < interval/20 {
			return true
		}
		used = now
		return false
	}))
	return used
}

// whose returns which of two sides has a turn, in the order ABBA.
func whose(turn int) int { return (turn + turn/2) % 2 }
