package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
	projects "github.com/paddock-dev/paddock/test/real/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// startDefault starts `paddock up` with its default settings and the starter template.
func startDefault(r *rig) { r.Cluster = projects.Start(r.tb).Cluster }

// measureSetup times `paddock run` until the first model request, twice on each new repository of
// the Node project. The second run is one commit ahead.
func measureSetup(r *rig) {
	var firstRequest atomic.Pointer[time.Time]
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		firstRequest.CompareAndSwap(nil, new(time.Now()))
		r.Mock.ServeHTTP(w, req)
	}))
	defer model.Close()
	r.AddModel(cluster.Model, "openai", model.URL, r.ModelKey)
	r.Must("agent", "add", r.agent)

	measure := func(dir, wantSetup string) time.Duration {
		bench.Settle(r.DataDir)
		firstRequest.Store(nil)
		began := time.Now()
		id := strings.TrimSpace(r.MustIn(dir, "run", "--detach", "--setup-allow-out", service.OutsideAddress, "@@run node_modules/.bin/eslint --version@@"))
		r.MustSlowly(dir, "run", "wait", id)
		if run := r.WaitDone(id); run.SetupStatus != wantSetup || !strings.Contains(r.Output(id), "v9.") {
			r.tb.Fatalf("want the setup %s and ESLint installed: %+v\n%s", wantSetup, run, r.Output(id))
		}
		return firstRequest.Load().Sub(began)
	}
	var cold, cached []time.Duration
	for range r.setups {
		dir := projects.Node.Repository(r.tb)
		cold = append(cold, measure(dir, "succeeded"))
		r.commitLine(dir)
		cached = append(cached, measure(dir, "cached"))
	}
	r.median("runs.setup_cold_ms", cold, "npm ci from a local mirror")
	r.median("runs.setup_cached_ms", cached, "the next run")
	r.report("runs.cached_setup_vs_cold", bench.P50(cached)/bench.P50(cold), "x", len(cold), fmt.Sprintf("submit to %s's first model request; bound 0.3", r.agent))
}
