package harnesses_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
)

func (s server) harbor(t *testing.T) {
	s.oracle(t, tasks, 1, "2")

	templates := func() int {
		all, err := s.Master.ListTemplates(t.Context(), client.TemplateQuery{})
		s.For(t).Check(err)
		return len(all)
	}
	before, wrong := templates(), maps.Clone(tasks)
	for name, k := range wrong {
		k.solution = "echo wrong >/tmp/answer"
		wrong[name] = k
	}
	s.oracle(t, wrong, 0, "2")
	if after := templates(); after != before {
		t.Errorf("the second job built %d templates again", after-before)
	}
}

// The host holds four of these tasks. They are long enough that some creates outlast their wait.
func TestHarborBeyondCapacity(t *testing.T) {
	s, many := start(t, "PADDOCK_CAPACITY_CPU_MILLI=2000"), map[string]task{}
	for i := range 40 {
		many[fmt.Sprint("task-", i)] = task{
			instruction: "Write the task's number to /tmp/answer.",
			config:      "[environment]\ndocker_image = \"IMAGE\"\ncpus = 1\nmemory_mb = 512",
			solution:    fmt.Sprintf("sleep 12; echo %d >/tmp/answer", i),
			check:       fmt.Sprintf("grep -x %d /tmp/answer", i),
			files:       map[string]string{"README": "A task needs this directory."},
		}
	}
	s.oracle(t, many, 1, "20")
	if s.Metric(s.Getenv("PADDOCK_MASTER_LISTEN"), `paddock_sandbox_create_seconds_count{outcome="wait_expired"}`) == 0 {
		t.Error("no create outlasted its wait, so Harbor never had to try again")
	}
}

// oracle runs one job, in which Harbor's oracle agent executes each task's solution.
func (s server) oracle(t *testing.T, tasks map[string]task, want float64, concurrency string) {
	c, dir := s.For(t), t.TempDir()
	for name, k := range tasks {
		for file, text := range k.layout() {
			path := filepath.Join(dir, "tasks", name, file)
			c.Check(os.MkdirAll(filepath.Dir(path), 0o755))
			c.Check(os.WriteFile(path, []byte(strings.ReplaceAll(text, "IMAGE", s.image)+"\n"), 0o644))
		}
	}
	s.run(t, dir, "common", "harbor", "run", "--path", "tasks", "--agent", "oracle", "--env", "e2b", "--n-concurrent", concurrency)

	for name := range tasks {
		trials, err := filepath.Glob(filepath.Join(dir, "jobs", "*", name+"__*"))
		if err != nil || len(trials) != 1 {
			t.Fatalf("%s has the trials %v (%v)", name, trials, err)
		}
		read := func(file string) []byte {
			text, _ := os.ReadFile(filepath.Join(trials[0], file)) // a failed trial lacks some
			return text
		}
		var result struct {
			Verifier  struct{ Rewards map[string]float64 } `json:"verifier_result"`
			Exception map[string]any                       `json:"exception_info"`
		}
		c.Check(json.Unmarshal(read("result.json"), &result))
		if got, ok := result.Verifier.Rewards["reward"]; !ok || got != want || result.Exception != nil {
			t.Errorf("%s: rewards %v, want %v; exception: %v\n%s%s", name, result.Verifier.Rewards, want, result.Exception["exception_message"],
				read("agent/oracle.txt"), read("verifier/test-stdout.txt"))
		}
	}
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
	for name, text := range k.files {
		files["environment/"+name] = text
	}
	return files
}
