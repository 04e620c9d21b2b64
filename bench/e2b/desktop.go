package main

import (
	_ "embed" // for the client
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
)

//go:embed desktop.py
var desktopScript string

const desktopIdle = 20 * time.Second

// desktopStep is the result of a step of desktop.py. Its sandboxes are still running.
type desktopStep struct {
	IDs                 []string
	Cold, First, Second []time.Duration
}

func measureDesktops(tb cluster.TB, o options) []bench.Figure {
	// Without pools, each sandbox's cgroup has its ID.
	c := cluster.Start(tb, cluster.Options{Env: []string{
		"PADDOCK_SWEEP_INTERVAL=5s", "PADDOCK_HEARTBEAT_INTERVAL=2s", "PADDOCK_MEM_OVERCOMMIT=3", "PADDOCK_WARM_MAX_TOTAL=0",
	}})
	rig.AddDesktop(tb, c, o.desktopImage)
	step := func(args ...string) (result desktopStep) {
		cmd := rig.DesktopPython(tb, rig.Env(tb, c), append([]string{"-c", desktopScript}, args...)...)
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		c.Check(err)
		c.Check(json.Unmarshal(out, &result))
		return result
	}
	idleMemory := func(ids []string) (bytes int64) {
		c.Check(backoff.Sleep(tb.Context(), desktopIdle))
		c.Check(bench.Try("memory", func() { bytes = bench.ProportionalBytes(ids) }))
		if bytes == 0 {
			tb.Fatalf("found no processes of the sandboxes %v", ids)
		}
		return bytes
	}
	remove := func(ids []string) {
		for _, id := range ids {
			c.Check(c.Master.DeleteSandbox(tb.Context(), id))
		}
	}

	started := step("start", strconv.Itoa(o.desktops))
	separate := idleMemory(started.IDs)
	remove(started.IDs[1:])
	clones := step("clone", strconv.Itoa(o.desktops), started.IDs[0]).IDs
	remove(started.IDs[:1]) // or it would take a part of the shared pages
	shared := idleMemory(clones)
	remove(clones)

	cold, first := bench.P50(started.Cold), bench.P50(started.First)
	return []bench.Figure{{
		Name: "desktop.fork_vs_cold", Value: first / cold, Unit: "x", N: o.desktops,
		Note: fmt.Sprintf("to the first screenshot of an open page, without pools: a desktop's first fork %.0f ms with its snapshot, its second %.0f ms, a create and launch %.0f ms; bound 0.25",
			first, bench.P50(started.Second), cold),
	}, {
		Name: "desktop.clone_memory_share", Value: float64(shared) / float64(separate), Unit: "x", N: o.desktops,
		Note: fmt.Sprintf("PSS of clones that were idle for %s after a screenshot, over as many desktops that started cold: %d over %d MiB; bound 0.5", desktopIdle, shared>>20, separate>>20),
	}}
}
