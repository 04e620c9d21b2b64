// Command create measures what the control plane adds to a sandbox: whole
// create transactions through the master's HTTP face, on hosts that run nothing
// but answer as cubelets do, beside plain commits of one row on the same
// database by as many clients in the same run.
//
// Clients, master and hosts are processes of their own, so that a profile of
// the master is of it alone. It must never measure ours and the peer's on
// different databases.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/bench"
)

// counts are how many clients create at once.
var counts = []int{1, 16, 64}

type options struct {
	json     bool
	n, hosts int
	each     int
	clients  int
	changes  int
	waiting  int
	jobTime  time.Duration
	profile  string
	only     string
}

func main() {
	var o options
	role := flag.String("role", "", "what this process is; the one that measures starts the others")
	slots := flag.Int64("slots", 1000, "with -role hosts: the sandboxes that each holds")
	flag.BoolVar(&o.json, "json", false, "print one JSON object for each figure")
	flag.IntVar(&o.n, "n", 3, "rounds")
	flag.IntVar(&o.hosts, "hosts", 100, "hosts")
	flag.IntVar(&o.each, "each", 300, "creates of each round")
	flag.IntVar(&o.changes, "changes", 10_000, "changes of sandboxes for events.missed")
	flag.IntVar(&o.waiting, "waiting", 10_000, "growth: creates in the longer backlog; the shorter one has a tenth")
	flag.DurationVar(&o.jobTime, "job-time", 5*time.Second, "backlog, fleet: how long each job runs")
	flag.StringVar(&o.profile, "cpuprofile", "", "write profiles of the master to files whose names begin so")
	flag.IntVar(&o.clients, "clients", 0, "measure only with 1, 16 or 64 clients (default: all three)")
	flag.StringVar(&o.only, "only", "", "measure only creates on sqlite or mariadb, with followers (events), from an image (image; needs root), or waiting creates: backlog (needs root), fleet or growth")
	flag.Parse()
	bench.Main("bench/create", func(ctx context.Context) error {
		switch {
		case *role == "master":
			return master(ctx, o.profile)
		case *role == "hosts":
			return hosts(ctx, o.hosts, *slots)
		case o.clients != 0 && !slices.Contains(counts, o.clients):
			return fmt.Errorf("-clients %d: use one of %v", o.clients, counts)
		case o.waiting < 10*growthHosts || o.waiting > 10_000 || o.jobTime <= 0:
			return fmt.Errorf("-waiting must be %d to 10000, and -job-time positive", 10*growthHosts)
		case o.n < 1 || o.hosts < 1 || o.each < slices.Max(counts) || o.each > 100*o.hosts:
			return fmt.Errorf("-n %d -hosts %d -each %d: at least 1, 1 and %d, and at most 100 creates for each host", o.n, o.hosts, o.each, slices.Max(counts))
		}
		if os.Geteuid() == 0 {
			bench.Check(bench.Isolate())
		}
		return bench.Print(os.Stdout, o.json, measure(ctx, o)...)
	})
}

func measure(ctx context.Context, o options) (all []bench.Figure) {
	per := 0.0
	part := func(name string, do func() []bench.Figure) {
		if o.only == "" || o.only == name {
			bench.Check(bench.Try(name, func() { all = append(all, do()...) }))
		}
	}
	// MariaDB first: it counts what a create costs it, SQLite does not.
	for _, db := range []string{"mariadb", "sqlite"} {
		part(db, func() []bench.Figure { return on(ctx, o, db, &per) })
	}
	part("backlog", func() []bench.Figure { return realBacklog(ctx, o) })
	part("fleet", func() []bench.Figure { return []bench.Figure{fleetBacklog(ctx, o)} })
	part("growth", func() []bench.Figure { return waitingGrowth(ctx, o) })
	part("events", func() []bench.Figure { return eventsCost(ctx, o) })
	part("events", func() []bench.Figure { return []bench.Figure{eventsMissed(ctx, o)} })
	part("image", func() []bench.Figure { return []bench.Figure{imageVsTemplate(ctx, o)} })
	if len(all) == 0 {
		bench.Check(fmt.Errorf("-only %q: no such part", o.only))
	}
	return all
}

// on measures on one kind of database. per is how many commits a create makes,
// if that is known; a database that counts them sets it.
func on(ctx context.Context, o options, db string, per *float64) (figures []bench.Figure) {
	r := newRig(ctx, o, db)
	for _, clients := range counts {
		if o.clients != 0 && o.clients != clients {
			continue
		}
		r.round(ctx, clients, o.each, new(samples)) // warms up and is not counted
		var s samples
		for range o.n {
			r.round(ctx, clients, o.each, &s)
		}
		if s.commits > 0 && clients == 1 {
			*per = s.commits / float64(len(s.create))
		}
		figures = append(figures, s.figures(db, clients, *per)...)
	}
	if o.clients > 1 {
		return figures
	}
	return append(figures, r.parts(ctx, db, *per)...)
}

// samples are what rounds gave.
type samples struct {
	create, remove, commit             []time.Duration
	createRate, removeRate, commitRate []float64
	cpu                                time.Duration // that the master worked while creates were made
	commits, asked                     float64       // of the database for these; 0: it does not tell
}

func (s *samples) figures(db string, clients int, per float64) []bench.Figure {
	n := len(s.create)
	name := func(what string) string { return fmt.Sprintf("create.%s.%s.%d", what, db, clients) }
	rate, commits := bench.Median(s.createRate), bench.Median(s.commitRate)
	all := []bench.Figure{
		{Name: name("control_plane_per_s"), Value: rate, Unit: "/s", N: n, Note: fmt.Sprintf("whole creates per second by %d clients, of whom all share this machine with master, hosts and database; the master works %.2f ms for each", clients, ms(s.cpu)/float64(n))},
		{Name: name("p99_ms"), Value: bench.LowerP99(s.create), Unit: "ms", N: n, Note: fmt.Sprintf("median %.1f ms", bench.P50(s.create))},
		{Name: name("delete_per_s"), Value: bench.Median(s.removeRate), Unit: "/s", N: n, Note: fmt.Sprintf("whole deletes; median %.1f ms, p99 %.1f ms", bench.P50(s.remove), bench.LowerP99(s.remove))},
		{Name: name("plain_commit_per_s"), Value: commits, Unit: "/s", N: len(s.commit), Note: fmt.Sprintf("the peer: commits of one row by as many clients on the same database; median %.1f ms, p99 %.1f ms", bench.P50(s.commit), bench.LowerP99(s.commit))},
	}
	if db == "mariadb" && clients == slices.Max(counts) {
		all = append(all, bench.Figure{Name: "create.per_commit", Value: rate / commits, Unit: "x", N: n, Note: fmt.Sprintf("%.0f whole creates per second over %.0f plain commits, with %d clients on MariaDB; bound: at least 0.3", rate, commits, clients)})
	}
	if per > 0 && clients == 1 { // concurrent creates share commits
		all = append(all, bench.Figure{Name: name("vs_commit"), Value: 100 * rate * per / commits, Unit: "%", N: n, Note: fmt.Sprintf("of the peer's commits per second, as a create makes %.1f commits", per)})
	}
	if s.commits > 0 {
		all = append(all, bench.Figure{Name: name("commits"), Value: s.commits / float64(n), Unit: "commits", N: n, Note: fmt.Sprintf("of a create, and %.1f statements; what the master does besides was measured before and is left out", s.asked/float64(n))})
	}
	return all
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
