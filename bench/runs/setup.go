package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	projects "github.com/paddock-dev/paddock/test/real/rig"
	"github.com/paddock-dev/paddock/test/service"
)

const (
	setupTask = "@@run node_modules/.bin/eslint --version@@"
	phasePoll = 25 * time.Millisecond
)

// phases divide the time from `paddock run` to the first model request. Each lasts until ended is true.
var phases = []struct {
	name, note string
	ended      func(workspaces.Run) bool
}{
	{"submit", "`paddock run` uploads the commit and creates the run", func(workspaces.Run) bool { return true }},
	{"provision", "the sandbox, the clone and the agent's package", func(r workspaces.Run) bool { return r.Phase != "provisioning" }},
	{"setup", "the session begins, and runs or restores the setup", func(r workspaces.Run) bool { return r.SetupStatus != "" && r.SetupStatus != "running" }},
	{"agent", "the agent starts and sends its first request", nil},
}

// startDefault starts a process for each role, with the default settings and the starter template.
func startDefault(r *rig) { r.Cluster = projects.StartRoles(r.tb, cluster.SplitRoles).Cluster }

// measureSetup times `paddock run` until the first model request, twice on each new repository of
// the Node project. The second run is one commit ahead. Its peer starts the same agent by exec.
func measureSetup(r *rig) {
	var firstRequest atomic.Pointer[time.Time]
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		firstRequest.CompareAndSwap(nil, new(time.Now()))
		r.Mock.ServeHTTP(w, req)
	}))
	defer model.Close()
	r.AddModel(cluster.Model, "openai", model.URL, r.ModelKey)
	r.Must("agent", "add", r.agent)

	took := map[string][]time.Duration{}
	measure := func(kind, dir, wantSetup string) {
		bench.Settle(r.DataDir)
		firstRequest.Store(nil)
		marks := []time.Time{time.Now()}
		id := r.detachIn(dir)
		for _, phase := range phases[:len(phases)-1] {
			r.awaitPhase(id, phase.ended)
			marks = append(marks, time.Now())
		}
		r.MustSlowly(dir, "run", "wait", id)
		if run := r.WaitDone(id); run.SetupStatus != wantSetup || !strings.Contains(r.Output(id), "v9.") {
			r.tb.Fatalf("want the setup %s and ESLint installed: %+v\n%s", wantSetup, run, r.Output(id))
		}
		marks = append(marks, *firstRequest.Load())
		took[kind] = append(took[kind], marks[len(phases)].Sub(marks[0]))
		for i, phase := range phases {
			took[kind+phase.name] = append(took[kind+phase.name], marks[i+1].Sub(marks[i]))
		}
	}
	for range r.setups {
		dir := projects.Node.Repository(r.tb)
		measure("cold", dir, "succeeded")
		r.commitLine(dir)
		measure("cached", dir, "cached")
		took["exec"] = append(took["exec"], r.timeAgent(dir))
	}
	for _, kind := range [][2]string{{"cold", "npm ci from a local mirror"}, {"cached", "the next run"}} {
		r.median("runs.setup_"+kind[0]+"_ms", took[kind[0]], kind[1])
		for _, phase := range phases {
			r.median("runs.setup_"+kind[0]+"_ms."+phase.name, took[kind[0]+phase.name], phase.note)
		}
	}
	cached, what := bench.P50(took["cached"]), fmt.Sprintf("submit to %s's first model request", r.agent)
	r.median("runs.agent_exec_ms", took["exec"], "peer: exec in a ready sandbox with the same files, to the first model request")
	r.report("runs.cached_start_vs_agent", cached/bench.P50(took["exec"]), "x", r.setups, what+" with a cached setup, over its peer; bound 1.3")
	r.report("runs.cached_setup_vs_cold", cached/bench.P50(took["cold"]), "x", r.setups, what+"; bound 0.25")
	for _, role := range []string{"cloud", "controller"} {
		r.report("runs.setup_"+role+"_mb", peakMB(r.Process(role).PID), "MB", 1, "peak resident memory with those runs; bound 200")
	}
}

func (r *rig) detachIn(dir string, flags ...string) (id string) {
	return strings.TrimSpace(r.MustIn(dir, append([]string{"run", "--detach", "--setup-allow-out", service.OutsideAddress, setupTask}, flags...)...))
}

// awaitPhase returns when ended is true of a run, or the run has ended.
func (r *rig) awaitPhase(id string, ended func(workspaces.Run) bool) workspaces.Run {
	for ; ; time.Sleep(phasePoll) {
		run, err := r.API.GetRun(r.tb.Context(), id)
		if r.Check(err); ended(run) || run.EndedAt != "" {
			return run
		}
	}
}
