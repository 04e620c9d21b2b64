package harnesses_test

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
	"github.com/paddock-dev/paddock/test/dockerrig"
	"github.com/paddock-dev/paddock/test/harnesses/rig"
	incidents "github.com/paddock-dev/paddock/test/incidents/rig"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// Harbor and SWE-bench share two hosts, while a disk fills, the company's proxy stops and runtimes die. Half of the
// solutions are right. Every score must be the deserved one, and only a trial with an incident may lack one.
func TestADisturbedEvaluation(t *testing.T) {
	needHarnesses(t)
	world := incidents.New(t, "40G", "host0", "host1")
	c := cluster.Start(t, cluster.Options{Hosts: 2, Dir: world.Dir, Env: world.Env})
	world.Cluster = c
	env := []string{"PADDOCK_DATA_DIR=" + c.DataDir, service.PythonSDK(t)}
	b := backend{server: server{c, c.Registry + "/tasks:latest"}, env: env}
	c.Check(ociimage.Push(t.Context(), b.image, ociimage.File(service.Downloaded(t, "harness-image.sh")), gzip.NoCompression, v1.Config{Env: []string{rig.Path}}))

	count := 24
	if tier.Full() {
		count = 100
	}
	const work = "sleep 2; curl -fsSk https://" + incidents.Mirror + "/file; head -c 5000000 /dev/urandom >/result\n"
	const policy = "network_mode = \"allowlist\"\nallowed_hosts = [\"" + incidents.Mirror + "\"]"
	tasks, deserved := map[string]task{}, map[string]float64{}
	for i := range count {
		name := fmt.Sprint("task-", i)
		deserved[name] = float64(i % 2)
		tasks[name] = task{
			config:   "[environment]\ndocker_image = \"IMAGE\"\ncpus = 1\nmemory_mb = 256\nstorage_mb = 128\n" + policy,
			solution: work + fmt.Sprintf("echo %d >/answer", i%2), check: work + "grep -x 1 /answer",
		}
	}
	verdicts, instances := map[testbed.Instance]testbed.Verdict{}, make([]testbed.Instance, count/4)
	for i := range instances {
		instances[i] = testbed.Instance{Name: fmt.Sprint("instance-", i), Feature: "LastTests", Patch: []string{"right", "unrelated"}[i%2]}
		instances[i].Conftest = "import time\ntime.sleep(3)" // leaves time for a crash
		verdicts[instances[i]] = []testbed.Verdict{testbed.Resolved, testbed.Unresolved}[i%2]
	}
	jobs, dataset := b.writeTasks(t, tasks), t.TempDir()
	testbed.WriteDataset(t, dataset, testbed.PushImage(t, c.Registry), instances)
	harbor := b.onPaddock(t, jobs, "common", "harbor", append(oracleArgs(harborBackend, "6"), "--yes")...)
	sweBench := dockerrig.Wrap(t, c, []string{"--disk=512Mi", "--memory=512Mi", "--ignore-cap", "SYS_ADMIN"}, testbed.Evaluation(t, 1)...)
	sweBench.Dir, sweBench.Env = dataset, append(sweBench.Env, testbed.Offline()...)
	outputs := map[*exec.Cmd]*strings.Builder{harbor: {}, sweBench: {}}
	for cmd, out := range outputs {
		cmd.Stdout, cmd.Stderr = out, out
		c.Check(cmd.Start())
	}

	awaitEighths := func(eighths int) {
		for ended := 0; ended < count*eighths/8; {
			c.Eventually("another trial ends", func() bool {
				results, err := filepath.Glob(jobs + "/jobs/*/task-*/result.json")
				c.Check(err)
				more := len(results) > ended
				ended = len(results)
				return more
			})
		}
	}
	const solution, pytest = "solution/solve[.]sh", "[p]ytest"
	awaitEighths(1)
	for _, work := range []string{pytest, solution} {
		victim := awaitWork(t, c, work)
		world.Crash(t, victim.HostID, victim.SandboxID)
	}
	awaitEighths(2)
	undo := world.FillDisk(t, awaitWork(t, c, solution).HostID)
	awaitEighths(4)
	undo()
	awaitEighths(5)
	undo = world.StopUpstream()
	awaitEighths(7)
	undo()
	for cmd, out := range outputs {
		if err := cmd.Wait(); err != nil && (cmd == harbor || cmd.ProcessState.ExitCode() != 125) {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
	}

	touched, voided := map[string]int{}, 0
	for name, result := range b.readTrials(t, jobs, tasks) {
		kind := firstIncident(t, jobs, name)
		touched[kind]++
		switch {
		case result.Exception.Type == "":
			result.expect(t, name, deserved[name])
		case kind == "" || len(result.Verifier.Rewards) > 0:
			t.Errorf("%s has the rewards %v, the incident %q and the error %v", name, result.Verifier.Rewards, kind, result.Exception)
		default:
			voided++
		}
	}
	for _, kind := range []string{client.IncidentHostDiskFull, client.IncidentUpstreamProxy, client.IncidentCrash} {
		if touched[kind] == 0 {
			t.Errorf("no trial has had the incident %s", kind)
		}
	}
	report, ungraded := testbed.ReadReport(t, dataset), 0
	_, named, _ := strings.Cut(outputs[sweBench].String(), "Report written to")
	for i, want := range verdicts {
		if got := report.Verdict(i); got == testbed.Error && strings.Contains(named, i.ContainerName()) {
			ungraded++
		} else if got != want {
			t.Errorf("%s is %s, want %s:\n%s\n%s", i.Name, got, want, testbed.Log(dataset, i, "run_instance.log"), named)
		}
	}
	t.Logf("%d of %d trials were voided, by first incident %v; %d of %d instances were not graded", voided, count, touched, ungraded, len(instances))
}

// awaitWork returns a sandbox in which a process matches the pattern.
func awaitWork(t *testing.T, c *cluster.Cluster, pattern string) (found client.Sandbox) {
	c.Eventually("a sandbox runs "+pattern, func() bool {
		running, err := c.Master.ListSandboxes(t.Context(), client.SandboxQuery{States: []string{client.SandboxRunning}})
		c.Check(err)
		return slices.ContainsFunc(running, func(s client.Sandbox) bool {
			found = s
			const script = `grep -aqs "$0" /proc/[0-9]*/cmdline`
			exit, err := c.Master.Exec(t.Context(), client.ExecRequest{SandboxID: s.SandboxID, User: "root", Command: []string{"sh", "-c", script, pattern}}, nil, nil)
			return err == nil && exit.Code == 0
		})
	})
	return found
}

// firstIncident returns the kind of the first incident that a trial's results list, or "".
func firstIncident(t *testing.T, jobs, name string) string {
	files, err := filepath.Glob(filepath.Join(jobs, "jobs", "*", name+"__*", "paddock.json"))
	if err != nil || len(files) != 1 {
		t.Fatalf("%s has the records %v (%v)", name, files, err)
	}
	text, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	var record struct {
		Sandboxes []struct{ Incidents []client.Incident }
	}
	if err := json.Unmarshal(text, &record); err != nil {
		t.Fatal(err)
	}
	for _, s := range record.Sandboxes {
		if len(s.Incidents) > 0 {
			return s.Incidents[0].Kind
		}
	}
	return ""
}
