package harnesses_test

import (
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/tier"
)

// task is a task for Harbor. IMAGE stands for the base image, and REGISTRY for the registry of the services' images.
type task struct {
	instruction, config    string
	dockerfile             string            // the lines after FROM
	compose                string            // docker-compose.yaml
	files                  map[string]string // of the build context
	solution, wrong, check string            // bash scripts
}

// layout returns the files of a task's directory.
func (k task) layout() map[string]string {
	files := map[string]string{
		"instruction.md": k.instruction, "task.toml": k.config, "solution/solve.sh": "#!/bin/bash\nset -ex\n" + k.solution, "tests/check.sh": k.check,
		"tests/test.sh": "#!/bin/bash\nbash -ex /tests/check.sh\necho $(($? == 0)) >/logs/verifier/reward.txt",
	}
	if !strings.Contains(k.config, "docker_image") {
		files["environment/Dockerfile"] = "FROM IMAGE\n" + k.dockerfile
	}
	if k.compose != "" {
		files["environment/docker-compose.yaml"] = k.compose
	}
	for name, text := range k.files {
		files["environment/"+name] = text
	}
	return files
}

func merge(sets ...map[string]task) map[string]task {
	all := map[string]task{}
	for _, set := range sets {
		maps.Copy(all, set)
	}
	return all
}

// sample returns all cases in a full pass. Otherwise it returns n of them, and the next seed selects the next n.
func sample[T any](t *testing.T, n int, cases map[string]T) map[string]T {
	if tier.Full() {
		return cases
	}
	names, chosen := slices.Sorted(maps.Keys(cases)), map[string]T{}
	for i := range n {
		name := names[(int(tier.Seed(t))*n+i)%len(names)]
		chosen[name] = cases[name]
	}
	return chosen
}

func solvedWrongly(tasks map[string]task) map[string]task {
	tasks = maps.Clone(tasks)
	for name, k := range tasks {
		k.solution = cmp.Or(k.wrong, "echo wrong >/tmp/answer")
		tasks[name] = k
	}
	return tasks
}

// writeTasks returns the directory of a new job.
func (s server) writeTasks(t *testing.T, tasks map[string]task) string {
	c, dir := s.For(t), t.TempDir()
	names := strings.NewReplacer("IMAGE", s.image, "REGISTRY", filepath.Dir(s.image))
	for name, k := range tasks {
		for file, text := range k.layout() {
			path := filepath.Join(dir, "tasks", name, file)
			c.Check(os.MkdirAll(filepath.Dir(path), 0o755))
			c.Check(os.WriteFile(path, []byte(names.Replace(text)+"\n"), 0o644))
		}
	}
	return dir
}

// oracleArgs are Harbor's arguments for a job in which its oracle agent executes each task's solution.
func oracleArgs(backend, concurrency string) []string {
	return []string{"run", "--path", "tasks", "--agent", "oracle", "--env", backend, "--n-concurrent", concurrency, "--timeout-multiplier", "4"}
}

// trial is the result of a task.
type trial struct {
	Verifier  struct{ Rewards map[string]float64 } `json:"verifier_result"`
	Exception struct {
		Type    string `json:"exception_type"`
		Message string `json:"exception_message"`
	} `json:"exception_info"`
	output string
}

func (s server) readTrials(t *testing.T, dir string, tasks map[string]task) map[string]trial {
	results := map[string]trial{}
	for name := range tasks {
		trials, err := filepath.Glob(filepath.Join(dir, "jobs", "*", name+"__*"))
		if err != nil || len(trials) != 1 {
			t.Fatalf("%s has the trials %v (%v)", name, trials, err)
		}
		results[name] = s.readTrial(t, trials[0])
	}
	return results
}

func (s server) readTrial(t *testing.T, dir string) trial {
	read := func(file string) []byte {
		text, _ := os.ReadFile(filepath.Join(dir, file)) // a failed trial lacks some
		return text
	}
	result := trial{output: string(read("agent/oracle.txt")) + string(read("verifier/test-stdout.txt"))}
	s.For(t).Check(json.Unmarshal(read("result.json"), &result))
	return result
}

func (r trial) expect(t *testing.T, name string, want float64) {
	t.Helper()
	if got, ok := r.Verifier.Rewards["reward"]; !ok || got != want || r.Exception.Type != "" {
		t.Errorf("%s: rewards %v, want %v; exception: %v\n%s", name, r.Verifier.Rewards, want, r.Exception, r.output)
	}
}

// countTemplates leaves out the cached steps of builds, and failed builds. A build fails if the trials have reserved
// nearly all of the disk, and the backend then repeats it.
func (s server) countTemplates(t *testing.T) int {
	all, err := s.Master.ListTemplates(t.Context(), client.TemplateQuery{})
	s.For(t).Check(err)
	return len(slices.DeleteFunc(all, func(t client.Template) bool {
		return t.Status == client.StatusFailed || strings.HasPrefix(t.ImageInfo, "build://sandbox")
	}))
}
