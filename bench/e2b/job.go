package main

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerrig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// harbor runs the same tasks on each side of the comparison.
type harbor struct {
	options
	dir      string // has the directories tasks and jobs
	registry string
	env      []string
}

// jobPair is a side's first job, which pulls the bases and builds every task, and its repetition.
type jobPair struct{ cold, repeated jobTimes }

// measureJobs times whole Harbor jobs. The sides run one after the other, and each starts with no images.
func measureJobs(tb cluster.TB, o options, tasks []task) (figures []bench.Figure) {
	h := prepareHarbor(tb, o, tasks)
	jobs := map[string]jobPair{}
	// Docker comes last, because its firewall rules outlive it.
	for _, side := range []string{"runsc", "oci", "docker"} {
		testkit.Must(tb, cluster.Standalone(tb.Context(), func(tb cluster.TB) {
			backend, env := h.startSide(tb, side)
			jobs[side] = jobPair{h.runJob(tb, side+"-cold", backend, env), h.runJob(tb, side+"-repeated", backend, env)}
		}))
		figures = append(figures, jobs[side].cold.figure("evals."+side+".cold_job_s"), jobs[side].repeated.figure("evals."+side+".job_s"))
	}
	ratio := func(name, what string, paddock, docker jobTimes) bench.Figure {
		return bench.Figure{
			Name: name, Value: paddock.whole.Seconds() / docker.whole.Seconds(), Unit: "x", N: 1,
			Note: fmt.Sprintf("%d tasks, %d at once, %s: %.1f over Docker's %.1f s", o.tasks, o.concurrency, what, paddock.whole.Seconds(), docker.whole.Seconds()),
		}
	}
	return append(figures,
		ratio("evals.cold_job_vs_docker", "with their builds, under gVisor", jobs["runsc"].cold, jobs["docker"].cold),
		ratio("evals.job_vs_docker", "repeated under gVisor", jobs["runsc"].repeated, jobs["docker"].repeated),
		ratio("evals.oci_job_vs_docker", "repeated under oci", jobs["oci"].repeated, jobs["docker"].repeated))
}

// prepareHarbor writes the tasks, and starts the registry and the package mirror that all sides share.
func prepareHarbor(tb cluster.TB, o options, tasks []task) *harbor {
	downloads := service.Downloaded(tb, "job-packages.sh")
	h := &harbor{options: o, dir: tb.TempDir(), registry: service.Registry(tb)}
	if o.jobDir != "" {
		var err error
		h.dir, err = filepath.Abs(o.jobDir)
		testkit.Must(tb, err)
		testkit.Must(tb, os.Mkdir(h.dir, 0o755)) // Harbor would resume the jobs of an existing directory.
	}
	service.ServeOutside(tb, http.FileServer(http.Dir(filepath.Join(downloads, "mirror"))))
	pushBases(tb, h.registry, downloads)
	for _, t := range tasks {
		t.write(tb, filepath.Join(h.dir, "tasks"), h.registry, downloads)
	}
	h.env = []string{"HOME=" + tb.TempDir(), "PATH=/usr/bin:/bin", "HARBOR_TELEMETRY=off", "LITELLM_LOCAL_MODEL_COST_MAP=True", service.PythonSDK(tb)}
	// This compiles and reads Harbor's modules, so that the first job does not pay for that.
	h.run(tb, nil, "python", "-c", "import harbor.cli.main, harbor.job, harbor.environments.docker.docker, paddock_sandbox.harbor")
	return h
}

// startSide starts Docker, or Paddock with its default settings and a driver. It returns Harbor's name for the
// backend, and the variables with which that finds the server.
func (h *harbor) startSide(tb cluster.TB, side string) (backend string, env []string) {
	if side == "docker" {
		return "docker", dockerrig.EngineWithCompose(tb, h.dir).Env()
	}
	c := cluster.Start(tb, cluster.Options{Defaults: true, Driver: side})
	return "paddock_sandbox.harbor:PaddockEnvironment", []string{"PADDOCK_DATA_DIR=" + c.DataDir}
}

// runJob times Harbor from its start to its exit, and fails unless every trial has the reward 1.
func (h *harbor) runJob(tb cluster.TB, name, backend string, env []string) jobTimes {
	syscall.Sync() // No job pays for what an earlier one has written.
	began := time.Now()
	h.run(tb, env, "harbor", "run", "--path", "tasks", "--agent", "oracle", "--env", backend, "--job-name", name, "--n-concurrent", fmt.Sprint(h.concurrency))
	whole := time.Since(began)
	times, err := readJob(filepath.Join(h.dir, "jobs", name), h.tasks, whole)
	testkit.Must(tb, err)
	tb.Logf("%s: %.1f s; %s", name, whole.Seconds(), times)
	return times
}

// run runs a program of Harbor's virtual environment.
func (h *harbor) run(tb cluster.TB, env []string, program string, args ...string) {
	cmd := exec.CommandContext(tb.Context(), service.Tool("harnesses", "common", "bin", program), args...)
	cmd.Dir, cmd.Env = h.dir, slices.Concat(h.env, env)
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, time.Minute // Harbor then removes its containers.
	if out, err := cmd.CombinedOutput(); err != nil {
		tb.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}
