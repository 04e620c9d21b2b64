package schedulecmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler/sim"
)

type simFlags struct {
	run          sim.Run
	trace, fleet string // file names; empty means synthetic
	rules        string // file name; empty means the defaults
	load         sim.Load
	hosts        sim.Fleet
	cpu, mem     string // of a synthetic host
	sizes        []string
	tenants      []string
	noTiming     bool
}

// simResult is the output of `paddock sim`.
type simResult struct {
	Hosts   int    `json:"hosts"`
	Creates int    `json:"creates"`
	Masters int    `json:"masters"`
	Seed    uint64 `json:"seed"`
	sim.Result
}

// SimCommand returns `paddock sim`.
func SimCommand(a *cli.App) *cobra.Command {
	s := simFlags{run: sim.Defaults()}
	c := &cobra.Command{
		Use: "sim", Short: "Simulate the scheduler on a recorded or synthetic load", Args: cli.Args(0, 0),
		Long: `Run create requests through the real scheduler in virtual time. Each simulated master knows only
its own decisions and the hosts' reports, and each host admits sandboxes by its actual usage.

The load and fleet are synthetic, unless --trace and --fleet name recordings from "paddock
schedule trace" and "paddock schedule fleet". The same input and seed give exactly the same
decisions, and with --no-timing the same output. The exit status is 1 if a host was oversold, a
sandbox was duplicated, or capacity leaked.`,
		Example: `  paddock sim --hosts 50 --creates 1000 --lifetime 1m
  paddock schedule fleet > fleet.jsonl
  paddock schedule trace | paddock sim --trace - --fleet fleet.jsonl`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s.run.Stop = func() bool { return cmd.Context().Err() != nil }
			out, err := simulate(a, s)
			if err != nil {
				return err
			}
			if err := a.Show(out, func(w io.Writer) { printSimResult(w, out) }); err != nil {
				return err
			}
			if out.Oversold+out.Duplicated+out.Leaked > 0 {
				return cli.ExitStatus(1)
			}
			return nil
		},
	}
	s.add(c)
	return c
}

func (s *simFlags) add(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&s.trace, "trace", "", "`FILE` of create requests from \"paddock schedule trace\"; - reads standard input (default: a synthetic load)")
	f.StringVar(&s.rules, "rules", "", "`FILE` of scheduler rules; external scorers are not called (default: the built-in rules)")
	f.StringVar(&s.fleet, "fleet", "", "`FILE` of hosts from \"paddock schedule fleet\" (default: a synthetic fleet)")
	f.Uint64Var(&s.run.Seed, "seed", 1, "random seed")
	f.IntVar(&s.run.Masters, "masters", s.run.Masters, "number of masters that share the load")
	f.IntVar(&s.run.InFlight, "in-flight", s.run.InFlight, "maximum number of concurrent creates per master")
	f.DurationVar(&s.run.Report, "report-interval", s.run.Report, "interval between a host's reports")
	f.DurationVar(&s.run.Create, "create-time", s.run.Create, "mean time that a host takes to create a sandbox")
	f.Float64Var(&s.run.Lost, "loss-rate", 0, "fraction of host responses that are lost, 0 to 1")
	f.BoolVar(&s.noTiming, "no-timing", false, "omit wall-clock measurements")

	f.IntVar(&s.load.Creates, "creates", 10_000, "synthetic load: number of creates")
	f.Float64Var(&s.load.PerSecond, "rate", 40, "synthetic load: creates per second")
	f.DurationVar(&s.load.Lifetime, "lifetime", 20*time.Second, "synthetic load: mean lifetime of a sandbox; 0 means forever")
	f.DurationVar(&s.load.Deadline, "deadline", 0, "synthetic load: time after which a create is abandoned; 0 means never")
	f.IntVar(&s.load.Templates, "templates", 20, "synthetic load: number of templates; 0 means none")
	f.Float64Var(&s.load.Skew, "skew", 1, "synthetic load: skew of template popularity; 0 is uniform, 1 is Zipf's law")
	f.StringSliceVar(&s.tenants, "tenant", nil, "synthetic load: a tenant and its share of creates, as NAME=WEIGHT")
	f.StringSliceVar(&s.sizes, "size", []string{"1:1Gi:3", "2:8Gi:1", "8:4Gi:1"}, "synthetic load: a sandbox size and its share of creates, as CPU:MEMORY:WEIGHT")

	f.IntVar(&s.hosts.Hosts, "hosts", 100, "synthetic fleet: number of hosts")
	f.StringVar(&s.cpu, "host-cpu", "32", "synthetic fleet: CPU per host")
	f.StringVar(&s.mem, "host-memory", "64Gi", "synthetic fleet: memory per host")
	f.Int64Var(&s.hosts.Capacity.Slots, "host-slots", 100, "synthetic fleet: maximum number of sandboxes per host")
	f.IntVar(&s.hosts.Zones, "zones", 3, "synthetic fleet: number of zones")
	f.Float64Var(&s.hosts.TemplateShare, "template-coverage", 0.3, "synthetic fleet: fraction of hosts that have each template")
}

// These limits bound the memory and time of a synthetic run.
const (
	maxHosts   = 100_000
	maxCreates = 2_000_000
)

func simulate(a *cli.App, s simFlags) (out simResult, err error) {
	if s.rules != "" {
		rules, _, err := readRules(a, "--rules", s.rules)
		if err != nil {
			return out, err
		}
		s.run.Config, s.run.Breaker, s.run.Retry, s.run.Queue = rules.Scheduler, rules.Breaker, rules.Retry, rules.Queue
	}
	if s.fleet != "" {
		s.run.Hosts, err = readFile(a, s.fleet, sim.ReadFleet)
	} else {
		s.run.Hosts, err = s.generateHosts()
	}
	if err != nil {
		return out, err
	}
	if s.trace != "" {
		s.run.Trace, err = readFile(a, s.trace, sim.Read)
		sim.FillLifetimes(s.run.Trace)
	} else {
		s.run.Trace, err = s.generateLoad()
	}
	if err != nil {
		return out, err
	}
	if s.fleet == "" {
		sim.DistributeArtifacts(s.run.Seed, s.run.Hosts, s.run.Trace, s.hosts.TemplateShare)
	}
	if began := time.Now(); !s.noTiming {
		s.run.Stopwatch = func() time.Duration { return time.Since(began) }
	}
	out = simResult{Hosts: len(s.run.Hosts), Creates: len(s.run.Trace), Masters: s.run.Masters, Seed: s.run.Seed}
	out.Result, err = s.run.Do()
	return out, err
}

func readFile[T any](a *cli.App, name string, read func(io.Reader) ([]T, error)) ([]T, error) {
	if name == "-" {
		return read(a.Stdin)
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "simulation")
	}
	defer f.Close()
	list, err := read(f)
	if err != nil {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return list, err
}

func (s *simFlags) generateHosts() ([]host.Record, error) {
	if s.hosts.Hosts < 1 || s.hosts.Hosts > maxHosts || s.hosts.Zones < 0 || !(s.hosts.TemplateShare >= 0 && s.hosts.TemplateShare <= 1) || s.hosts.Capacity.Slots < 0 {
		return nil, fault.New(fault.InvalidInput, "--hosts must be 1 to %d, --zones and --host-slots at least 0, --template-coverage 0 to 1", maxHosts)
	}
	var err error
	if s.hosts.Capacity.MilliCPU, err = sandbox.MilliCPU(s.cpu); err != nil {
		return nil, fmt.Errorf("--host-cpu: %w", err)
	}
	if s.hosts.Capacity.MemBytes, err = sandbox.Bytes(s.mem, "Mi"); err != nil {
		return nil, fmt.Errorf("--host-memory: %w", err)
	}
	s.hosts.Capacity.DiskBytes, s.hosts.Templates = 1<<40, max(0, s.load.Templates)
	return s.hosts.Build(s.run.Seed), nil
}

func (s *simFlags) generateLoad() ([]sim.Event, error) {
	l := &s.load
	if l.Creates < 0 || l.Creates > maxCreates || !(l.PerSecond > 0 && l.PerSecond <= 1e9) || l.Lifetime < 0 || l.Deadline < 0 || l.Templates < 0 || l.Templates > maxHosts || !(l.Skew >= 0 && l.Skew <= 100) {
		return nil, fault.New(fault.InvalidInput, "--creates must be 0 to %d, --rate over 0, --lifetime and --deadline at least 0, --templates 0 to %d, --skew 0 to 100", maxCreates, maxHosts)
	}
	const longest = 31 * 24 * time.Hour
	if took := float64(l.Creates) / l.PerSecond; took > longest.Seconds() || l.Lifetime > longest || l.Deadline > longest {
		return nil, fault.New(fault.InvalidInput, "the duration of --creates %d at --rate %g, --lifetime and --deadline must each be at most %s", l.Creates, l.PerSecond, longest)
	}
	for _, text := range s.sizes {
		one := strings.Split(text, ":")
		if len(one) != 3 {
			return nil, fault.New(fault.InvalidInput, "--size %q: write CPU:MEMORY:WEIGHT, such as 2:8Gi:1", text)
		}
		r := host.Resources{DiskBytes: 1 << 30, Slots: 1}
		weight, err := parseWeight("--size", one[2])
		if err == nil {
			r.MilliCPU, err = sandbox.MilliCPU(one[0])
		}
		if err == nil {
			r.MemBytes, err = sandbox.Bytes(one[1], "Mi")
		}
		if err != nil {
			return nil, fmt.Errorf("--size %s: %w", text, err)
		}
		l.Sizes = append(l.Sizes, sim.Size{Resources: r, Weight: weight})
	}
	if len(l.Sizes) == 0 {
		return nil, fault.New(fault.InvalidInput, "--size is missing")
	}
	for _, text := range s.tenants {
		name, weight, _ := strings.Cut(text, "=")
		if name == "" {
			return nil, fault.New(fault.InvalidInput, "--tenant %q: write NAME=WEIGHT", text)
		}
		w, err := parseWeight("--tenant "+text, cmp.Or(weight, "1"))
		if err != nil {
			return nil, err
		}
		l.Tenants = append(l.Tenants, sim.Tenant{Name: name, Weight: w})
	}
	return sim.Generate(s.run.Seed, *l), nil
}

func parseWeight(what, text string) (float64, error) {
	w, err := strconv.ParseFloat(text, 64)
	if err != nil || !(w > 0 && w <= 1e9) {
		return 0, fault.New(fault.InvalidInput, "%s: weight %q must be a number over 0", what, text)
	}
	return w, nil
}

func printSimResult(w io.Writer, s simResult) {
	cli.Printf(w, "hosts:\t%d\nmasters:\t%d\nseed:\t%d\n", s.Hosts, s.Masters, s.Seed)
	cli.Printf(w, "creates:\t%d\nplaced:\t%d\n", s.Creates, s.Placed)
	for _, one := range []struct {
		n          int
		name, note string
	}{
		{s.Rejected, "refused", "no host was eligible"},
		{s.Shed, "turned away", "the queue was full"},
		{s.Late, "late", "the deadline passed in the queue"},
		{s.Failed, "given up", "after retries"},
	} {
		if one.n > 0 {
			cli.Printf(w, "%s:\t%d, %s\n", one.name, one.n, one.note)
		}
	}
	cli.Printf(w, "decisions:\t%d\n", s.Decisions)
	if s.PerSecond > 0 {
		cli.Printf(w, "decisions/s:\t%.0f, p50 %s, p99 %s\n", s.PerSecond, s.Result.P50.Round(time.Microsecond/10), s.Result.P99.Round(time.Microsecond/10))
	}
	cli.Printf(w, "retries:\t%d, %d rejections by full hosts, %d responses lost\n", s.Retries, s.HostRejections, s.RepliesLost)
	for _, tenant := range slices.Sorted(maps.Keys(s.Latency)) {
		l := s.Latency[tenant]
		cli.Printf(w, "latency%s:\tp50 %s, p99 %s of %d\n", map[bool]string{true: "", false: " of " + tenant}[tenant == ""], l.P50.Round(time.Microsecond), l.P99.Round(time.Microsecond), l.N)
	}
	cli.Printf(w, "fairness:\t%.4f between tenants, %.4f between hosts (Jain)\n", s.Fairness, s.Jain)
	cli.Printf(w, "template hits:\t%.1f%%\nactive hosts:\t%.1f\ncpu used:\t%.1f%%\nstranded:\t%.1f%% of the CPU\n", 100*s.Hits, s.Active, 100*s.Used, 100*s.Stranded)
	cli.Printf(w, "oversold:\t%d\ndoubled:\t%d\nleaked:\t%d\ndigest:\t%s\n", s.Oversold, s.Duplicated, s.Leaked, s.Digest)
}
