package harnesses_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/dockerrig"
	egress "github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/harnesses/rig"
	incidents "github.com/paddock-dev/paddock/test/incidents/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// gate is where each trial's tests wait until the test has injected its incident.
const gate = "sleep 4242"

// findGate sets $gate to the waiting process, or fails. The sandbox of a task with services has no pgrep.
const findGate = `gate=$(grep -lzsx '424[2]' /proc/[0-9]*/cmdline | cut -d/ -f3); test -n "$gate"`

// disturbed is a backend in a world that can cause incidents.
type disturbed struct {
	backend
	world *incidents.World
}

// Under each harness, with and without services, a trial that an incident has failed gets an error, and every other its score.
func TestIncidents(t *testing.T) {
	needHarnesses(t)
	world := incidents.New(t, "40G")
	images := map[string]string{"tasks": service.Downloaded(t, "harness-image.sh")}
	// Nine sandboxes run at once, and most of them only wait.
	c, env := rig.StartIn(t, world.Dir, images, append(world.Env, "PADDOCK_CPU_OVERCOMMIT=10", "PADDOCK_MEM_OVERCOMMIT=3")...)
	world.Cluster = c
	env = append(env, service.PythonSDK(t), "PADDOCK_EVAL_DEFAULT_CPUS=0.5", "PADDOCK_EVAL_DEFAULT_MEMORY_MB=256", "PADDOCK_EVAL_DEFAULT_STORAGE_MB=128")
	d := disturbed{backend{server{c, rig.Registry + "/tasks:latest"}, images, env}, world}
	d.AddTemplate("base", d.image, "--registry-username", "tester", "--registry-password", rig.Password)

	// A server's error and a refused connection are no incidents. This run also makes the recording that others replay.
	d.Must("volume", "create", "replayed", "--size", "64Mi")
	t.Run("none", func(t *testing.T) {
		d.check(t, incidents.Injection{Work: incidents.Download + "; test 1 = 2", Downloads: incidents.Record}, "replayed", true)
		denied := "curl -f https://" + incidents.Mirror + "/busy || curl -fm 5 http://" + egress.Address + ":25 || false"
		d.check(t, incidents.Injection{Work: denied}, "", false)
	})
	d.Must("volume", "create", "other", "--size", "64Mi")
	d.Must("sandbox", "run", "base", "--record", "other", "--", "true")
	byKind := map[string]incidents.Injection{}
	for _, injection := range incidents.Injections {
		byKind[injection.Kind] = injection
	}
	for kind, injection := range sample(t, 3, byKind) {
		volume := map[incidents.Downloads]string{incidents.Record: "other", incidents.Replay: "replayed", incidents.ReplayUnknown: "other"}
		if injection.Downloads == incidents.Record {
			volume[incidents.Record] = "scratch-" + kind
			d.Must("volume", "create", volume[incidents.Record], "--size", "64Mi")
		}
		t.Run(injection.Kind, func(t *testing.T) { d.check(t, injection, volume[injection.Downloads], injection.Fatal) })
	}
	d.checkNoSandboxes(t)
}

// check runs all three harnesses at once. Unless it is to `cleanUp`, Inspect keeps its sandboxes.
func (d disturbed) check(t *testing.T, injection incidents.Injection, volume string, cleanUp bool) {
	d.Cluster = d.For(t)
	fails, passes := gate+" || true\n"+injection.Work, gate+" || true\n{ "+injection.Work+"; } || true"
	scripts := map[string]string{"fails": fails, "passes": passes, "services-fails": fails, "services-passes": passes}
	mode, _, _ := strings.Cut(string(injection.Downloads), "-")

	tasks := map[string]task{}
	for name, script := range scripts {
		k := task{config: "[environment]\ndocker_image = \"IMAGE\"", solution: "true", check: script}
		if strings.Contains(name, "services") {
			k.compose = "services: {main: {hostname: needs-docker}}"
		}
		tasks[name] = k
	}
	jobs, scores := d.writeTasks(t, tasks), t.TempDir()
	harbor := d.onPaddock(t, jobs, "common", "harbor", append(oracleArgs(harborBackend, "4"), "--yes")...)
	script, err := filepath.Abs("with_inspect_incidents.py")
	d.Check(err)
	encoded, err := json.Marshal(scripts)
	d.Check(err)
	inspect := d.onPaddock(t, scores, "common", "python", script, d.image, string(encoded), map[bool]string{true: "cleanup", false: "keep"}[cleanUp])
	flags := []string{"--cpu", "500m", "--memory", "256Mi", "--disk", "128Mi"}
	if mode != "" {
		harbor.Args = append(harbor.Args, "--ek", mode+"="+volume)
		inspect.Env = append(inspect.Env, "PADDOCK_EVAL_"+strings.ToUpper(mode)+"="+volume)
		flags = append(flags, "--"+mode, volume)
	}
	docker := dockerrig.Wrap(t, d.Cluster, flags, "sh", "-c",
		`docker run -d --name trial base sleep 1d >/dev/null; docker exec trial bash -ec "$0"; docker rm -f trial`, fails)

	outputs := map[*exec.Cmd]*strings.Builder{harbor: {}, inspect: {}, docker: {}}
	ended := make(chan *exec.Cmd, len(outputs))
	for cmd, out := range outputs {
		cmd.Stdout, cmd.Stderr = out, out
		d.Check(cmd.Start())
		go func() {
			_ = cmd.Wait() // Its state is checked below.
			ended <- cmd
		}()
	}
	var ids []string
	for !testkit.Poll(func() bool { return len(ended) > 0 || d.allWait(t, &ids, 2*len(scripts)+1) }) {
		t.Logf("%d trials wait", len(ids)) // The first round builds images. Harbor's own timeouts end a wait that is in vain.
	}
	if len(ended) > 0 {
		cmd := <-ended
		t.Fatalf("%s has ended before its tests:\n%s", cmd, outputs[cmd])
	}
	undo := func() {}
	if injection.Inject != nil {
		undo = injection.Inject(t, d.world, ids)
	}
	for _, id := range ids {
		d.Try("sandbox", "exec", id, "--user", "root", "--", "sh", "-c", findGate+" && kill $gate") // It may have crashed.
	}
	for range outputs {
		if cmd := <-ended; cmd != docker && !cmd.ProcessState.Success() {
			t.Errorf("%s: %v\n%s", cmd, cmd.ProcessState, outputs[cmd])
		}
	}
	undo()
	d.Must("sandbox", "delete", "--label", "harness=inspect")

	want := func(harness, name, got string) {
		failed, voided := strings.HasSuffix(name, "fails"), got != "0" && got != "1"
		switch {
		case injection.Fatal && voided:
		case injection.Kind != "" && failed && strings.Contains(got, injection.Kind):
		case injection.Kind == "" && failed && got == "0", !injection.Fatal && !failed && got == "1":
		case injection.Kind == client.IncidentHostDiskFull && voided: // The harness's own files cannot be written either.
		case injection.Kind == client.IncidentHostDiskFull && got == "1": // A trial that ends frees room, so a slower one's write may succeed.
		default:
			t.Errorf("under %s, the trial that %s got: %s", harness, name, got)
		}
	}
	for name, result := range d.readTrials(t, jobs, tasks) {
		want("Harbor", name, cmp.Or(result.Exception.Message, fmt.Sprint(result.Verifier.Rewards["reward"])))
	}
	var got map[string]string
	text, err := os.ReadFile(filepath.Join(scores, "scores.json"))
	d.Check(cmp.Or(err, json.Unmarshal(text, &got)))
	for name := range scripts {
		want("Inspect", name, got[name])
	}
	report, isVoid := outputs[docker].String(), docker.ProcessState.ExitCode() == 125
	namesCause := injection.Fatal || strings.Contains(report, injection.Kind) || strings.Contains(report, "missed a download")
	if isVoid != (injection.Kind != "") || !namesCause {
		t.Errorf("paddock docker ended with %v:\n%s", docker.ProcessState, report)
	}
}

// allWait adds the sandboxes whose trials wait at the gate to ids, and reports whether there are n.
func (d disturbed) allWait(t *testing.T, ids *[]string, n int) bool {
	running, err := d.Master.ListSandboxes(t.Context(), client.SandboxQuery{States: []string{client.SandboxRunning}})
	d.Check(err)
	for _, s := range running {
		if slices.Contains(*ids, s.SandboxID) || len(running) < n {
			continue
		}
		exit, err := d.Master.Exec(t.Context(), client.ExecRequest{SandboxID: s.SandboxID, User: "root", Command: []string{"sh", "-c", findGate}}, nil, nil)
		if err == nil && exit.Code == 0 {
			*ids = append(*ids, s.SandboxID)
		}
	}
	return len(*ids) == n
}
