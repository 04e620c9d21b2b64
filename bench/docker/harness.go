package main

import (
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
	"github.com/paddock-dev/paddock/test/dockerrig"
)

const workers = 4 // the harness's default

// stopAtOnce edits the harness's calls of the CLI. Its containers ignore SIGTERM, so each stop would wait 15 seconds on
// either engine.
const stopAtOnce = `set -- "${@/#--time=15/--time=0}"`

// harness times SWE-bench's harness, from its start to its report, with the image already pulled.
func (e *engines) harness() []bench.Figure {
	image := testbed.PushImage(e.tb, e.cluster.Registry)
	var instances []testbed.Instance
	for n := range e.instances {
		instances = append(instances, testbed.Instance{Name: fmt.Sprint(n), Feature: testbed.Features[n%len(testbed.Features)], Patch: "right"})
	}
	measure := func(d *dockerrig.Daemon) float64 {
		d.Must("pull", image)
		e.evaluate(d, image, instances[:1]) // This warms up the image and the harness's own files.
		return e.evaluate(d, image, instances).Seconds()
	}
	docker := measure(e.docker)
	var figures []bench.Figure
	for _, one := range []struct{ name, driver string }{{"docker.harness_vs_engine", "runsc"}, {"docker.harness_oci_vs_engine", "oci"}} {
		paddock := measure(dockerrig.Serve(e.tb, e.cluster, "--ignore-cap=SYS_ADMIN", "--disk=1Gi", "--driver="+one.driver))
		figures = append(figures, bench.Figure{
			Name: one.name, Value: paddock / docker, Unit: "x", N: 1,
			Note: fmt.Sprintf("SWE-bench on %d instances with %d workers, without waits in stops: %.1f s under %s over Docker's %.1f s", len(instances), workers, paddock, one.driver, docker),
		})
	}
	return figures
}

// evaluate runs the harness, and checks that it has resolved all instances.
func (e *engines) evaluate(d *dockerrig.Daemon, image string, instances []testbed.Instance) time.Duration {
	dir := e.tb.TempDir()
	testbed.WriteDataset(e.tb, dir, image, instances)
	line := testbed.Evaluation(e.tb, workers)
	cmd := d.EditArguments(stopAtOnce).Command(line[0], line[1:]...)
	cmd.Dir, cmd.Env = dir, append(cmd.Env, testbed.Offline()...)
	start := time.Now()
	out, err := cmd.CombinedOutput()
	took := time.Since(start)
	if err != nil {
		e.tb.Fatalf("SWE-bench on %s: %v\n%s", d.Host, err, out)
	}
	report := testbed.ReadReport(e.tb, dir)
	for _, i := range instances {
		if verdict := report.Verdict(i); verdict != testbed.Resolved {
			e.tb.Fatalf("SWE-bench on %s: instance %s is %s\n%s", d.Host, i.Name, verdict, testbed.Log(dir, i, "run_instance.log"))
		}
	}
	return took
}
