// Command runs measures agent runs on one host, through the real binaries and gVisor, with a
// trivial ACP agent. It needs root and `make build`. The families setup and upload use the Node
// project of test/real, and download it if it is missing; setup runs a real agent. The family publish
// uses a real Gitea.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
)

type options struct {
	rounds, setups, historyMB, publishes int
	agent                                string
}

// family is figures that are measured on one cluster.
type family struct {
	name           string
	start, measure func(*rig)
	needsProjects  bool
}

var families = []family{
	{"direct", startSplit, measureDirect, false},
	{"events", startSplit, measureEvents, false},
	{"setup", startDefault, measureSetup, true},
	{"upload", startSplit, measureUpload, true},
	{"publish", startGitea, measurePublish, false},
}

func main() { bench.Main("bench/runs", run) }

func run(ctx context.Context) error {
	var o options
	flags := flag.NewFlagSet("runs", flag.ExitOnError) // the default set gets the flags of package testing
	asJSON := flags.Bool("json", false, "print one JSON object for each figure")
	only := flags.String("only", "direct,events,setup,upload,publish", "families of figures, with commas")
	flags.IntVar(&o.rounds, "n", 11, "direct, events: rounds")
	flags.IntVar(&o.setups, "setups", 3, "setup: rounds")
	flags.StringVar(&o.agent, "agent", "opencode", "setup: the agent, opencode or codex")
	flags.IntVar(&o.historyMB, "history", 500, "upload, publish: megabytes of history")
	flags.IntVar(&o.publishes, "publishes", 7, "publish: rounds")
	_ = flags.Parse(os.Args[1:]) // it exits on an error
	if min(o.rounds, o.setups, o.historyMB, o.publishes) < 1 {
		return errors.New("-n, -setups, -publishes and -history must be positive")
	}
	var chosen []family
	for name := range strings.SplitSeq(*only, ",") {
		i := slices.IndexFunc(families, func(f family) bool { return f.name == name })
		if i < 0 {
			return fmt.Errorf("-only: unknown family %q; use some of %s", name, flags.Lookup("only").DefValue)
		}
		chosen = append(chosen, families[i])
	}
	projects := slices.ContainsFunc(chosen, func(f family) bool { return f.needsProjects })
	gitea := slices.ContainsFunc(chosen, func(f family) bool { return f.name == "publish" })
	if projects {
		bench.Script(ctx, "scripts/setup.sh", "real")
	}
	if gitea {
		bench.Script(ctx, "scripts/setup.sh", "forge")
	}
	if projects || gitea {
		if err := bench.Isolate(); err != nil {
			return err
		}
	}

	var figures []bench.Figure
	for _, f := range chosen {
		err := cluster.Standalone(ctx, func(tb cluster.TB) {
			r := &rig{options: o, tb: tb, figures: &figures}
			f.start(r)
			f.measure(r)
			r.CheckReleased()
		})
		if err != nil {
			return errors.Join(fmt.Errorf("%s: %w", f.name, err), bench.Print(os.Stdout, *asJSON, figures...))
		}
	}
	return bench.Print(os.Stdout, *asJSON, figures...)
}
