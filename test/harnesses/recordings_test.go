package harnesses_test

import (
	"compress/gzip"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/test/cluster"
	egress "github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/harnesses/rig"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const mirrorURL = "https://mirror." + egress.Domain

// downloading returns a task whose solution and tests each download a file, and which passes if both get the same.
// The solution always exits with 0, because Harbor records only the first error of a trial, and counts another status as one.
func downloading(solved, tested string) task {
	return task{
		config:   "[environment]\ndocker_image = \"IMAGE\"",
		solution: "curl -fo /tmp/answer " + mirrorURL + "/" + solved + " || true",
		check:    "curl -X POST " + mirrorURL + "/audit\ncurl -fo /tmp/wanted " + mirrorURL + "/" + tested + "\ncmp /tmp/answer /tmp/wanted",
	}
}

// judgedApart returns a task whose solution and separate verifier each download a file.
func judgedApart(solved, tested string) task {
	k := downloading(solved, tested)
	k.config += "\n[verifier]\nenvironment_mode = \"separate\""
	k.check = "curl -f " + mirrorURL + "/" + tested
	return k
}

// runFrozen runs one job of Harbor with the option that records or replays.
func (b backend) runFrozen(t *testing.T, option string, tasks map[string]task, flags ...string) (dir string, _ map[string]trial) {
	dir = b.writeTasks(t, tasks)
	check(t, b.onPaddock(t, dir, "common", "harbor", slices.Concat(oracleArgs(harborBackend, "4"), []string{"--yes", "--ek", option}, flags)...))
	return dir, b.readTrials(t, dir, tasks)
}

func (r trial) expectError(t *testing.T, part string) {
	t.Helper()
	if len(r.Verifier.Rewards) > 0 || !strings.Contains(r.Exception.Message, part) {
		t.Errorf("rewards %v and the exception %v, want only an error with %q", r.Verifier.Rewards, r.Exception, part)
	}
}

// startForRecordings starts a server with the template base. sizes are the defaults of its trials.
func startForRecordings(t *testing.T, o cluster.Options, sizes ...string) backend {
	o.Defaults = true
	c := cluster.Start(t, o)
	b := backend{server: server{c, c.Registry + "/tasks:latest"}, env: []string{
		service.PythonSDK(t), "PADDOCK_ADDRESS=http://" + c.Getenv("PADDOCK_MASTER_LISTEN"), "PADDOCK_API_KEY=" + c.APIKey,
	}}
	for _, size := range append(sizes, "CPUS=0.5") {
		b.env = append(b.env, "PADDOCK_EVAL_DEFAULT_"+size)
	}
	root := ociimage.File(service.Downloaded(t, "harness-image.sh"))
	c.Check(ociimage.Push(t.Context(), b.image, root, gzip.NoCompression, v1.Config{Env: []string{rig.Path}}))
	c.AddTemplate("base", b.image, "--writable-layer-size", "64Mi")
	return b
}

func TestRecordings(t *testing.T) {
	needHarnesses(t)
	var requests atomic.Int64
	secret := rand.Text()
	internet := egress.NewInternet(t)
	internet.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1); r.URL.Path == "/outage" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, secret, r.URL.Path) // A replay can know it only from the recording.
	}))
	b := startForRecordings(t, cluster.Options{Env: internet.Env}, "MEMORY_MB=256", "STORAGE_MB=64")
	c := b.Cluster

	t.Run("inspect", func(t *testing.T) {
		c.For(t).Must("volume", "create", "samples", "--size", "32Mi")
		script, err := filepath.Abs("with_inspect_recording.py")
		c.For(t).Check(err)
		check(t, b.onPaddock(t, t.TempDir(), "common", "python", script, b.image, mirrorURL))
	})
	t.Run("harbor", func(t *testing.T) {
		c.For(t).Must("volume", "create", "tasks", "--size", "32Mi")
		_, got := b.runFrozen(t, "record=tasks", map[string]task{
			"same": downloading("a", "a"), "agent": downloading("b", "b"), "tests": downloading("c", "c"), "outage": downloading("outage", "d"),
			"apart": judgedApart("e", "f"), "apart-miss": judgedApart("e", "f"),
		})
		for _, name := range []string{"same", "agent", "tests", "apart", "apart-miss"} {
			got[name].expect(t, name, 1)
		}
		got["outage"].expectError(t, mirrorURL+"/outage")
		b.runFrozen(t, "record=tasks", map[string]task{"untested": downloading("a", "a")}, "--disable-verification")

		recorded := requests.Load()
		internet.CutOff()
		dir, got := b.runFrozen(t, "replay=tasks", map[string]task{
			"same": downloading("a", "a"), "agent": downloading("a", "b"), "tests": downloading("c", "new"), "outage": downloading("outage", "d"),
			"apart": judgedApart("e", "f"), "apart-miss": judgedApart("e", "e"),
		})
		got["apart"].expect(t, "apart", 1)
		got["apart-miss"].expectError(t, mirrorURL+"/e") // Only the agent's sandbox has recorded it.
		got["same"].expect(t, "same", 1)
		got["agent"].expect(t, "agent", 0) // It asked for the file of another task.
		got["tests"].expectError(t, mirrorURL+"/new")
		got["outage"].expectError(t, "does not have this task")
		reports, err := filepath.Glob(dir + "/jobs/*/agent__*/paddock.json")
		c.For(t).Check(err)
		if report, err := os.ReadFile(reports[0]); !strings.Contains(string(report), mirrorURL+`/a"`) || requests.Load() != recorded {
			t.Errorf("after %d requests to the mirror, the agent's report is %s (%v)", requests.Load()-recorded, report, err)
		}
	})
	if volumes := c.Must("volume", "list"); strings.Contains(volumes, ".part-") {
		t.Errorf("volumes of single trials are left:\n%s", volumes)
	}
	b.checkNoSandboxes(t)
}

// checkRecordedServices has a service download a file when it starts, and the main container install packages with apt and pip.
func (b backend) checkRecordedServices(t *testing.T, internet *egress.Internet) {
	b.Cluster = b.For(t)
	mux, secret := http.NewServeMux(), rand.Text()
	mux.Handle("/", internet.Packages())
	mux.HandleFunc("/random/", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, secret, r.URL.Path) })
	internet.Serve(mux)
	b.AddTemplate("base", b.image, "--writable-layer-size", "64Mi", "--registry-username", "tester", "--registry-password", rig.Password)
	b.Must("volume", "create", "tasks", "--size", "128Mi")
	withService := func(tested string) map[string]task {
		return map[string]task{"services": {
			config: downloading("", "").config,
			compose: `services:
  main: {volumes: [data:/data], depends_on: {seed: {condition: service_completed_successfully}}}
  seed: {image: IMAGE, volumes: [data:/data], command: [curl, -fo, /data/seed, "` + mirrorURL + `/random/a"]}
volumes: {data: {}}`,
			check: "curl -f " + mirrorURL + "/random/" + tested + " | cmp - /data/seed\n" + egress.InstallPackagesQuickly,
		}}
	}
	_, got := b.runFrozen(t, "record=tasks", withService("a"))
	got["services"].expect(t, "recording", 1)
	internet.CutOff()
	_, got = b.runFrozen(t, "replay=tasks", withService("a"))
	got["services"].expect(t, "replay", 1)
	_, got = b.runFrozen(t, "replay=tasks", withService("b"))
	got["services"].expectError(t, mirrorURL+"/random/b")
}

// Trials that install real packages score the same on two hosts that cannot reach the mirror.
func TestManyReplayedTrials(t *testing.T) {
	needHarnesses(t)
	trials := 4
	if tier.Full() {
		trials = 100
	}
	internet := egress.NewInternet(t)
	internet.Serve(internet.Packages())
	b := startForRecordings(t, cluster.Options{Hosts: 2, Env: append(internet.Env, "PADDOCK_DRIVERS=runsc,oci")}, "MEMORY_MB=768", "STORAGE_MB=512")
	b.Must("volume", "create", "tasks", "--size", "128Mi")
	solved := task{config: downloading("", "").config, solution: "touch /solved", check: egress.InstallPackagesQuickly + "test -e /solved"}
	unsolved := solved
	unsolved.solution = "true"
	scores := map[string]float64{"solved": 1, "unsolved": 0}
	run := func(attempts int, option, driver string) {
		dir := b.writeTasks(t, map[string]task{"solved": solved, "unsolved": unsolved})
		cmd := b.onPaddock(t, dir, "common", "harbor", append(oracleArgs(harborBackend, "3"), "--yes", "-k", strconv.Itoa(attempts), "--ek", option)...)
		cmd.Env = append(cmd.Env, "PADDOCK_EVAL_DRIVER="+driver)
		check(t, cmd)
		for name, score := range scores {
			results, err := filepath.Glob(filepath.Join(dir, "jobs", "*", name+"__*"))
			if err != nil || len(results) != attempts {
				t.Fatalf("%s has %d trials (%v)", name, len(results), err)
			}
			for _, result := range results {
				b.readTrial(t, result).expect(t, name, score)
			}
		}
	}
	run(1, "record=tasks", "runsc")
	internet.CutOff()
	hosts, err := b.Master.ListHosts(t.Context())
	b.Check(err)
	for i, other := range hosts { // Each host runs half of the trials, with a driver of its own.
		b.Must("host", "cordon", other.NodeID)
		run(trials/4, "replay=tasks", []string{"runsc", "oci"}[i])
		b.Must("host", "uncordon", other.NodeID)
	}
}
