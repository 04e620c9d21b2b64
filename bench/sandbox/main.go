// Command sandbox measures sandboxes on one host, through the real binaries: creates, execs, snapshots, memory and
// the proxy. It must never measure ours and the peer's in different runs, and never
// count or touch what belongs to another Paddock on the machine.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
)

type options struct {
	bin, driver string
	accel       string
	drivers     string // with commas
	peers       string // directory of stock runsc and containerd
	rounds      int
	work        string
	project     string
	levels      []int // of concurrency
	warmCreates int
	unpacked    bool
	egress      bool
	forkSize    int
	filesMiB    int
	smallFiles  int
	saves       int
	saveMiB     int
	densityMiB  int
	steppers    int
	think       time.Duration
	limit       time.Duration
	figures     *[]bench.Figure
}

// family is figures that are measured on one rig.
type family struct {
	name string
	scope
	measure func(context.Context, options)
}

// scope has the drivers that can run a family, and those that run it without -only.
type scope struct{ able, usual []string }

var (
	allDrivers = []string{"runsc", "oci", microVM}

	gVisor     = scope{[]string{"runsc"}, []string{"runsc"}}
	machines   = scope{[]string{microVM}, []string{microVM}}
	withMemory = scope{[]string{"runsc", microVM}, []string{"runsc", microVM}}
	anyDriver  = scope{allDrivers, []string{"runsc", "oci"}} // their default counts and sizes do not suit microVMs
	onRequest  = scope{able: allDrivers}
)

var families = []family{
	{"cold", gVisor, onUp(measureCold)},
	{"boot", machines, measureBoot},
	{"warm", anyDriver, measureWarm},
	{"first", gVisor, onUp(measureFirstCommand, pool(1)...)},
	{"containerd", gVisor, measureContainerd},
	{"work", gVisor, onUp(measureWork)},
	{"projects", gVisor, onUp(measureProjects)},
	{"crashes", gVisor, onUp(measureCrashes)},
	{"drivers", onRequest, measureDrivers},
	{"fork", gVisor, measureFork},
	{"share", withMemory, onUp(measureShare)},
	{"files", withMemory, onUp(measureRestoreFiles)},
	{"saves", gVisor, measureSaves(64<<10, "")},
	{"scattered", gVisor, measureSaves(4<<10, ".scattered")},
	{"largesaves", gVisor, measureLargeSaves},
	{"project", gVisor, onUp(measureProject, "PADDOCK_WARM_MAX_PER_TEMPLATE=4")},
	{"clonework", gVisor, onUp(measureCloneWork)},
	{"interpreter", gVisor, onUp(measureInterpreter)},
	{"resume", gVisor, onUp(measureResume)},
	{"restore", gVisor, onUp(measureRestore, "PADDOCK_CHECKPOINT_TEMPLATES=cached")},
	{"idle", gVisor, onUp(measureIdle)},
	{"wake", gVisor, onUp(measureWake)},
	{"density", anyDriver, onUp(measureDensity)},
	{"proxy", anyDriver, onUp(measureProxy)},
}

func main() { bench.Main("bench/sandbox", run) }

func run(ctx context.Context) error {
	o := options{figures: new([]bench.Figure)}
	asJSON := flag.Bool("json", false, "print one JSON object for each figure")
	only := flag.String("only", "", "families, with commas: "+familyNames()+" (default: those that suit the driver, except drivers)")
	levels := flag.String("concurrent", "1,10,50", "warm: creates at once")
	flag.StringVar(&o.bin, "bin", cmp.Or(os.Getenv("PADDOCK_BIN"), "bin"), "directory of the paddock, paddock-guest and runsc to measure; also PADDOCK_BIN")
	flag.StringVar(&o.peers, "peers", ".tools/peers", "first, containerd, work, project, projects, saves, scattered: directory of stock runsc and containerd, which `scripts/setup.sh bench` fills")
	flag.StringVar(&o.work, "work", "", "work, drivers, clonework: kinds of work, with commas (default all)")
	flag.StringVar(&o.project, "project", "", "projects, crashes: node or python (default both)")
	flag.StringVar(&o.driver, "driver", "runsc", "runtime driver; many families need runsc")
	flag.StringVar(&o.accel, "accel", "tcg", "accelerator of microVMs: kvm, or tcg for emulation")
	flag.StringVar(&o.drivers, "drivers", strings.Join(allDrivers, ","), "drivers: those to compare with native work, with commas")
	flag.IntVar(&o.rounds, "n", 11, "rounds; families whose rounds take seconds make at most 5")
	flag.IntVar(&o.warmCreates, "warm-creates", 100, "warm: creates at each concurrency")
	flag.BoolVar(&o.egress, "egress", false, "warm: give each sandbox an egress policy, which takes firewall rules")
	flag.BoolVar(&o.unpacked, "unpacked", false, "interpreter: only unpack the template's packages, which is quicker but leaves Python's modules uncompiled")
	flag.IntVar(&o.forkSize, "fork-size", 20, "fork: clones in one call")
	flag.IntVar(&o.filesMiB, "files-mib", 1024, "files: size of the files in the snapshot, under runsc")
	flag.IntVar(&o.smallFiles, "files", 50000, "files: number of small files in the snapshot, under microvm")
	flag.IntVar(&o.saves, "saves", 100, "saves, scattered: snapshots after the first; largesaves takes at most 3")
	flag.IntVar(&o.saveMiB, "save-mib", 256, "saves, scattered: size of the memory, and of the files; largesaves has ten times that")
	flag.IntVar(&o.densityMiB, "density-mib", 8192, "density: memory to fill")
	flag.IntVar(&o.steppers, "steppers", 16, "wake: sandboxes, on a host with memory for a quarter of them")
	flag.DurationVar(&o.think, "think", 20*time.Second, "wake: time between the steps of a sandbox")
	flag.DurationVar(&o.limit, "time", time.Hour, "density: stop creating after this time, and report what was done")
	flag.Parse()
	for word := range strings.SplitSeq(*levels, ",") {
		n, err := strconv.Atoi(word)
		if err != nil {
			return fmt.Errorf("-concurrent: %w", err)
		}
		o.levels = append(o.levels, n)
	}
	if min(o.rounds, o.warmCreates, o.forkSize, o.filesMiB, o.smallFiles, o.saves, o.saveMiB, o.densityMiB, slices.Min(o.levels)) < 1 {
		return errors.New("every count and size must be at least 1")
	}
	if o.accel != "kvm" && o.accel != "tcg" {
		return errors.New("-accel must be kvm or tcg")
	}
	if !slices.Contains(allDrivers, o.driver) {
		return fmt.Errorf("-driver must be one of %s", strings.Join(allDrivers, ", "))
	}
	chosen := bench.Must(choose(*only, o.driver))
	for _, dir := range []*string{&o.bin, &o.peers} {
		*dir = bench.Must(filepath.Abs(*dir))
	}
	// A family that fails does not cost the figures of the others.
	var errs []error
	for _, f := range chosen {
		began := time.Now()
		errs = append(errs, bench.Try(f.name, func() { f.measure(ctx, o) }))
		fmt.Fprintf(os.Stderr, "%s took %s\n", f.name, time.Since(began).Round(time.Second))
	}
	return errors.Join(append(errs, bench.Print(os.Stdout, *asJSON, *o.figures...))...)
}

func familyNames() string {
	var names []string
	for _, f := range families {
		names = append(names, f.name)
	}
	return strings.Join(names, ", ")
}

// fewRounds is the number of rounds of a family whose rounds take seconds.
func (o options) fewRounds() int { return min(o.rounds, 5) }

// choose returns the families named in only; without a name, the driver's usual ones.
func choose(only, driver string) (chosen []family, err error) {
	able := slices.DeleteFunc(slices.Clone(families), func(f family) bool { return !slices.Contains(f.able, driver) })
	if only == "" {
		return slices.DeleteFunc(able, func(f family) bool { return !slices.Contains(f.usual, driver) }), nil
	}
	for name := range strings.SplitSeq(only, ",") {
		i := slices.IndexFunc(able, func(f family) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("-only: driver %s has no family %q; see -help", driver, name)
		}
		chosen = append(chosen, able[i])
	}
	return chosen, nil
}

func (o options) report(name string, value float64, unit string, n int, note string) {
	*o.figures = append(*o.figures, bench.Figure{Name: name, Value: value, Unit: unit, N: n, Note: o.label(o.driver) + note})
}

func (o options) median(name string, s samples, note string) {
	o.report(name, bench.P50(s), "ms", len(s), note+"; "+bench.Range(s))
}

// ratio reports the median of a over that of b.
func (o options) ratio(name string, a, b samples, note string) {
	o.report(name, bench.P50(a)/bench.P50(b), "x", len(a), fmt.Sprintf("%.1f over %.1f ms: %s", bench.P50(a), bench.P50(b), note))
}

// samples are the durations of one operation.
type samples []time.Duration

// settleTime passes before a sample, so that it does not pay for what the one before left running.
const settleTime = 50 * time.Millisecond

// take times do.
func (s *samples) take(do func()) {
	time.Sleep(settleTime)
	began := time.Now()
	do()
	*s = append(*s, time.Since(began))
}
