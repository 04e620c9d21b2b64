package main

import (
	_ "embed" // for the client
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
)

//go:embed client.mjs
var script string

const pageSize = 100

type server struct {
	*cluster.Cluster
	options
	tb   cluster.TB
	vars map[string]string
}

func newServer(tb cluster.TB, o options) *server {
	c := cluster.Start(tb, cluster.Options{Env: []string{"PADDOCK_SWEEP_INTERVAL=5s", "PADDOCK_HEARTBEAT_INTERVAL=2s", "PADDOCK_MEM_OVERCOMMIT=3"}})
	// Small enough that two cores admit the whole burst.
	rig.AddBase(tb, c, "--cpu", "350m", "--memory", "128Mi", "--writable-layer-size", "32Mi")
	vars := rig.Env(tb, c)
	vars["MASTER_URL"] = "http://" + c.Getenv("PADDOCK_MASTER_LISTEN")
	return &server{c, o, tb, vars}
}

// client runs one measurement of client.mjs and decodes its result. Durations are nanoseconds.
func (s *server) client(result any, measurement string, n int) {
	cmd := rig.Node(s.tb, s.vars, "--input-type=module", "--eval", script, measurement, strconv.Itoa(n))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	s.Check(err)
	s.Check(json.Unmarshal(out, result))
}

func (s *server) createVersusNative() bench.Figure {
	var took struct{ SDK, Native []time.Duration }
	s.client(&took, "create", s.rounds)
	sdk, native := bench.P50(took.SDK), bench.P50(took.Native)
	return bench.Figure{
		Name: "e2b.create_vs_native", Value: sdk / native, Unit: "x", N: s.rounds,
		Note: fmt.Sprintf("create to the first command's result, alternating in one Node process, without TLS: SDK %.1f ms, native API %.1f ms", sdk, native),
	}
}

func (s *server) burstFailures() bench.Figure {
	var result struct {
		Failed int
		Took   time.Duration
	}
	s.client(&result, "burst", s.burst)
	live, err := s.Master.ListSandboxes(s.tb.Context(), client.SandboxQuery{States: []string{client.SandboxRunning}})
	s.Check(err)
	requests := map[string]bool{}
	for _, one := range live {
		requests[one.Labels["request"]] = true
		s.Check(s.Master.DeleteSandbox(s.tb.Context(), one.SandboxID))
	}
	doubled := len(live) - len(requests)
	return bench.Figure{
		Name: "e2b.burst_failed", Value: float64(result.Failed + doubled), Unit: "count", N: s.burst,
		Note: fmt.Sprintf("creates at once, each running a command: %d failed, %d doubled, in %.1f s", result.Failed, doubled, result.Took.Seconds()),
	}
}

func (s *server) listGrowth() bench.Figure {
	var short, long []time.Duration
	_, err := workload.AddPaused(s.tb.Context(), s.DataDir, s.stored/10, false)
	s.Check(err)
	s.client(&short, "list", s.rounds)
	_, err = workload.AddPaused(s.tb.Context(), s.DataDir, s.stored-s.stored/10, false)
	s.Check(err)
	s.client(&long, "list", s.rounds)
	return bench.Figure{
		Name: "e2b.list_growth", Value: bench.P50(long) / bench.P50(short), Unit: "x", N: s.rounds,
		Note: fmt.Sprintf("a page of %d on SQLite: %.1f ms with %d paused sandboxes, %.1f ms with %d", pageSize, bench.P50(long), s.stored, bench.P50(short), s.stored/10),
	}
}
