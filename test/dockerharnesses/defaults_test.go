package dockerharnesses_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
	"github.com/paddock-dev/paddock/test/dockerrig"
)

// withDefaults says how to run a harness that builds images, mounts directories or uses Compose. The harness
// keeps its own settings for Docker, and only the images of Docker Hub are replaced.
type withDefaults struct {
	images []testbed.StandIn
	// prepare writes the harness's input into dir, and returns its command line.
	prepare func(t *testing.T, dir string) []string
	// results checks what the harness has left in dir, and returns the part that must be equal on both engines.
	results func(t *testing.T, dir string) any
	kept    string // the name of a container that the harness never removes, if there is one
}

// compare runs the harness on Docker and then on Paddock. The registry serves the stand-ins.
func (h withDefaults) compare(t *testing.T, registry string) {
	references := map[string]string{}
	for _, image := range h.images {
		references[image.Name] = image.Push(t, registry)
	}

	var onDocker string
	passed := t.Run("Docker", func(t *testing.T) {
		dir := t.TempDir()
		engine := dockerrig.EngineWithCompose(t, dir)
		for name, reference := range references {
			engine.Must("pull", reference)
			engine.Must("tag", reference, name)
		}
		onDocker = h.run(t, dir, func(line []string) *exec.Cmd { return engine.Command(line[0], line[1:]...) })
	})
	if !passed {
		return
	}

	t.Run("Paddock", func(t *testing.T) {
		c := cluster.Start(t, cluster.Options{Env: []string{"PADDOCK_REGISTRY_MIRRORS=docker.io=" + registry}})
		flags := []string{"--log-calls", "--disk=1Gi"} // By default, each container would reserve 10 GiB of this machine's disk.
		onPaddock := h.run(t, t.TempDir(), func(line []string) *exec.Cmd { return dockerrig.Wrap(t, c, flags, line...) })
		if onDocker != "" && onPaddock != onDocker { // It is empty if -run has selected only this subtest.
			t.Errorf("the results differ from Docker's:\n%s", difference(t, onDocker, onPaddock))
		}
		awaitNoSandboxes(t, c)
	})
}

// run runs the harness in dir, and returns its results as text. The harness's temporary files are in dir too, because
// the real engine can mount nothing else.
func (h withDefaults) run(t *testing.T, dir string, command func(line []string) *exec.Cmd) string {
	temporary := filepath.Join(dir, "tmp")
	must(t, os.Mkdir(temporary, 0o755))
	j := start(t, dir, command(slices.Concat([]string{"env", "TMPDIR=" + temporary}, h.prepare(t, dir))))
	if status := j.wait(); status != 0 {
		t.Fatalf("the exit status is %d", status)
	}
	if h.kept != "" {
		// env finds the CLI in the PATH of the engine's clients, and not in that of the test.
		if out, err := command([]string{"env", "docker", "rm", h.kept}).CombinedOutput(); err != nil {
			t.Errorf("removing the container %s: %v: %s", h.kept, err, out)
		}
	}
	text, err := json.MarshalIndent(h.results(t, dir), "", " ")
	must(t, err)
	return string(text)
}

// script returns a prepare function that runs one of this directory's scripts in a harness's virtual environment.
func script(venv, name string) func(*testing.T, string) []string {
	return func(t *testing.T, _ string) []string {
		path, err := filepath.Abs(name)
		must(t, err)
		return []string{testbed.Program(t, venv, "python"), "-B", path}
	}
}

// saved returns a results function for a script that saves results.json, which must equal the JSON text want.
func saved(want string) func(*testing.T, string) any {
	return func(t *testing.T, dir string) any {
		var wanted any
		must(t, json.Unmarshal([]byte(want), &wanted))
		got := readJSON[any](t, dir, "results.json")
		if !reflect.DeepEqual(got, wanted) {
			t.Errorf("the results are\n%s\nwant\n%s", readText(t, dir, "results.json"), want)
		}
		return got
	}
}

// writeFiles writes executable files below dir, and ends each with a newline.
func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text+"\n"), 0o755))
	}
}

func readText(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(text)
}

// onlyMatch returns the one path that matches a pattern.
func onlyMatch(t *testing.T, pattern ...string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(pattern...))
	if err != nil || len(paths) != 1 {
		t.Fatalf("%s matches %q, want one path (error: %v)", filepath.Join(pattern...), paths, err)
	}
	return paths[0]
}
