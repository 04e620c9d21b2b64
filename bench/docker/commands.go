package main

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerrig"
)

var (
	//go:embed execs.py
	execsScript string
	//go:embed crowd.py
	crowdScript string
)

// engines are the two servers of Docker's API, which both have a small image.
type engines struct {
	options
	tb              cluster.TB
	cluster         *cluster.Cluster
	docker, paddock *dockerrig.Daemon
	image           string
}

func startEngines(tb cluster.TB, o options) *engines {
	// Only admission differs from the defaults, so that two cores accept all containers at once, as Docker does.
	c := cluster.Start(tb, cluster.Options{Defaults: true, Env: []string{
		"PADDOCK_DRIVERS=runsc,oci", "PADDOCK_CPU_OVERCOMMIT=20", "PADDOCK_MEM_OVERCOMMIT=2", fmt.Sprint("PADDOCK_MAX_SANDBOXES=", o.containers+256),
	}})
	e := &engines{o, tb, c, dockerrig.Engine(tb), dockerrig.Serve(tb, c), c.Registry + "/busybox:latest"}
	dockerrig.PushBusybox(tb, e.image, v1.Config{})
	e.docker.Must("pull", e.image)
	e.paddock.Must("pull", e.image)
	return e
}

func versus(name, what string, paddock, docker []time.Duration) bench.Figure {
	return bench.Figure{
		Name: name, Value: bench.P50(paddock) / bench.P50(docker), Unit: "x", N: len(paddock),
		Note: fmt.Sprintf("%s: %.1f ms under gVisor (%s) over Docker's %.1f ms (%s)", what, bench.P50(paddock), bench.Range(paddock), bench.P50(docker), bench.Range(docker)),
	}
}

// run times `docker run --rm` on the two engines in turn.
func (e *engines) run() []bench.Figure {
	times := map[*dockerrig.Daemon][]time.Duration{}
	for round := range e.runs + 1 { // the first warms up and is not counted
		for _, d := range []*dockerrig.Daemon{e.paddock, e.docker} {
			time.Sleep(300 * time.Millisecond) // Neither engine pays for the other's cleanup in the background.
			start := time.Now()
			out := d.Must("run", "--rm", e.image, "echo", "hello")
			if round > 0 {
				times[d] = append(times[d], time.Since(start))
			}
			if out != "hello\n" {
				e.tb.Fatalf("%s printed %q", d.Host, out)
			}
		}
	}
	return []bench.Figure{versus("docker.run_vs_engine", "docker run --rm of echo", times[e.paddock], times[e.docker])}
}

// exec times docker-py's exec_run on the two engines in turn.
func (e *engines) exec() []bench.Figure {
	var times [2][]time.Duration
	e.cluster.Check(json.Unmarshal(e.python(e.paddock, execsScript, e.image, fmt.Sprint(e.execs), e.paddock.Host, e.docker.Host), &times))
	return []bench.Figure{versus("docker.exec_vs_engine", "docker-py's exec_run of echo", times[0], times[1])}
}

// client measures the memory of a `paddock docker` of its own. The driver does not matter to it, so it uses the cheapest.
func (e *engines) client() []bench.Figure {
	d := dockerrig.Serve(e.tb, e.cluster, "--driver=oci", "--cpu=0.05", "--memory=64Mi", "--disk=16Mi")
	e.python(d, crowdScript, e.image, fmt.Sprint(e.containers))
	kib, err := bench.PeakKiB(d.PID)
	e.cluster.Check(err)
	return []bench.Figure{{
		Name: "docker.client_mb", Value: float64(kib<<10) / 1e6, Unit: "MB", N: 1,
		Note: fmt.Sprintf("peak resident memory of paddock docker with %d containers, each with a command attached at the same time", e.containers),
	}}
}

func (e *engines) python(d *dockerrig.Daemon, script string, args ...string) []byte {
	cmd := d.Python(append([]string{"-c", script}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	e.cluster.Check(err)
	return out
}
