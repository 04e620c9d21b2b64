package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// poolSize is the number of warm sandboxes.
const poolSize = 2

// rig is the cluster of one family of figures.
type rig struct {
	*cluster.Cluster
	options
	tb         cluster.TB
	figures    *[]bench.Figure
	bundle     []byte
	repository string
	gitea      *service.Gitea
	cpuMillis  int64 // of each run; 0 is the default of one core
}

// startSplit starts one process for each role, and uploads a repository as a bundle.
func startSplit(r *rig) {
	tb := r.tb
	r.Cluster = cluster.New(tb, cluster.Options{Roles: cluster.SplitRoles, Env: []string{
		fmt.Sprintf("PADDOCK_WARM_TEMPLATES=%s=%d", cluster.Template, poolSize), "PADDOCK_WARM_MAX_PER_TEMPLATE=1",
		"PADDOCK_HEARTBEAT_INTERVAL=2s",
	}})
	path := filepath.Join(r.Dir, "repository.bundle")
	service.Git(tb, r.Git.Dir(cluster.Repo), "bundle", "create", path, "main")
	var err error
	r.bundle, err = os.ReadFile(path)
	r.Check(err)
	upload, err := r.API.Upload(tb.Context(), bytes.NewReader(r.bundle), int64(len(r.bundle)))
	r.Check(err)
	r.repository = upload.URL
}

func (r *rig) submit(script string, keepOpen bool) (id string) {
	run, err := r.API.CreateRun(r.tb.Context(), workspaces.RunRequest{
		Repository: r.repository, Ref: "main", Agent: cluster.Agent, Model: cluster.Model, Template: cluster.Template,
		Prompt: script, KeepOpen: keepOpen, CPUMillis: r.cpuMillis,
	})
	r.Check(err)
	return run.ID
}

// awaitRevision returns when the run has delivered a bundle.
func (r *rig) awaitRevision(id string) workspaces.Run {
	run, err := r.API.WaitRun(r.tb.Context(), id)
	r.Check(err)
	if !run.Succeeded() || run.Delivery.Revision.Bundle == nil {
		r.tb.Fatalf("run %s delivered no bundle: %+v, error %+v", id, run, run.Error)
	}
	return run
}

func (r *rig) awaitIdle(id string) {
	r.WaitRun(id, "the end of its turn", func(run workspaces.Run) bool { return run.ThreadState == "idle" })
}

func (r *rig) end(id string) {
	_, err := r.API.EndRun(r.tb.Context(), id)
	r.Check(err)
}

func (r *rig) cubeletMetric(series string) float64 {
	return r.Metric(r.Getenv("PADDOCK_CUBELET_METRICS_LISTEN"), series)
}

func (r *rig) awaitPool() {
	r.Eventually("a full warm pool", func() bool {
		return r.cubeletMetric("paddock_warm_ready_sandboxes") == poolSize && r.cubeletMetric("paddock_warm_sandboxes") == poolSize
	})
}

func (r *rig) report(name string, value float64, unit string, n int, note string) {
	*r.figures = append(*r.figures, bench.Figure{Name: name, Value: value, Unit: unit, N: n, Note: note})
}

func (r *rig) median(name string, all []time.Duration, note string) {
	r.report(name, bench.P50(all), "ms", len(all), bench.Range(all)+"; "+note)
}

// peakMB returns the most resident memory that a process has had, or 0 if it has exited.
func peakMB(pid int) float64 {
	kib, _ := bench.PeakKiB(pid) // 0 if the process has exited
	return float64(kib) * 1024 / 1e6
}
