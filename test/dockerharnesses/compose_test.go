package dockerharnesses_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
)

// The task for Harbor and terminal-bench is to sort the words of two files. The build copies one file and makes the other.
const (
	sortingImage       = "python:3.11"
	sortingInstruction = "Sort the lines of words and origin into the file answer."
	sortingDockerfile  = "FROM " + sortingImage + "\nWORKDIR /app\nCOPY words .\nRUN echo built >origin"
	sortingWords       = "cherry\napple"
	sortingTests       = `from pathlib import Path

def test_answer_exists():
    assert Path("/app/answer").exists()

def test_answer_is_sorted():
    assert Path("/app/answer").read_text() == "apple\nbuilt\ncherry\n"`
)

// sortingAnswer is an attempt at the sorting task.
type sortingAnswer struct {
	name, command, output string
	right                 bool
}

var sortingAnswers = []sortingAnswer{
	{"right", "sort words origin | tee answer", "apple\nbuilt\ncherry\n", true},
	{"wrong", "cat words origin | tee answer", "cherry\napple\nbuilt\n", false},
}

// TestHarbor uses Harbor's default environment, which builds a task with Compose and mounts the trial's log directories.
// The reward and the agent's output reach Harbor only through those mounts.
func TestHarbor(t *testing.T) {
	registry := newRegistry(t)
	withDefaults{
		images: []testbed.StandIn{testbed.Python(t, sortingImage)},
		prepare: func(t *testing.T, dir string) []string {
			for _, answer := range sortingAnswers {
				writeFiles(t, filepath.Join(dir, "tasks", answer.name), map[string]string{
					"instruction.md":         sortingInstruction,
					"task.toml":              "",
					"environment/Dockerfile": sortingDockerfile,
					"environment/words":      sortingWords,
					"solution/solve.sh":      "#!/bin/bash\n" + answer.command + "\ncp answer /logs/artifacts/",
					"tests/test_answer.py":   sortingTests,
					"tests/test.sh":          "#!/bin/bash\npytest /tests/test_answer.py\necho $(($? == 0)) >/logs/verifier/reward.txt",
				})
			}
			return []string{testbed.Program(t, "common", "harbor"), "run", "--path", "tasks", "--agent", "oracle"}
		},
		results: func(t *testing.T, dir string) any {
			type trial struct {
				Exception any                                  `json:"exception_info"`
				Verifier  struct{ Rewards map[string]float64 } `json:"verifier_result"`
			}
			results := map[string]trial{}
			for _, answer := range sortingAnswers {
				trialDir := onlyMatch(t, dir, "jobs", "*", answer.name+"__*")
				got := readJSON[trial](t, trialDir, "result.json")
				reward, graded := got.Verifier.Rewards["reward"]
				if got.Exception != nil || !graded || (reward == 1) != answer.right {
					t.Fatalf("the %s answer has the result %+v", answer.name, got)
				}
				for _, file := range []string{"agent/oracle.txt", "artifacts/logs/artifacts/answer"} {
					if text := readText(t, trialDir, file); text != answer.output {
						t.Errorf("%s of the %s answer has %q, want %q", file, answer.name, text, answer.output)
					}
				}
				results[answer.name] = got
			}
			return results
		},
	}.compare(t, registry)
}

// TestTerminalBench runs the original CLI on tasks with the Compose file that its wizard gives every new task. The agent
// types into tmux, and the session's log and recording reach the CLI through a mount.
func TestTerminalBench(t *testing.T) {
	registry := newRegistry(t)
	tb := testbed.Program(t, "terminal-bench", "tb")
	compose := readText(t, onlyMatch(t, filepath.Dir(tb), "../lib/python3.*/site-packages/terminal_bench/cli/template-task/docker-compose.yaml"))
	withDefaults{
		images: []testbed.StandIn{testbed.Python(t, sortingImage)},
		prepare: func(t *testing.T, dir string) []string {
			for _, answer := range sortingAnswers {
				writeFiles(t, filepath.Join(dir, "tasks", answer.name), map[string]string{
					// The reference agent finds a task's solution by its instruction, so the instructions must differ.
					"task.yaml":             "difficulty: easy\ninstruction: " + sortingInstruction + " This attempt is " + answer.name + ".",
					"docker-compose.yaml":   compose,
					"Dockerfile":            sortingDockerfile,
					"words":                 sortingWords,
					"solution.sh":           answer.command,
					"tests/test_outputs.py": sortingTests,
					"run-tests.sh":          "pytest -rA $TEST_DIR/test_outputs.py",
				})
			}
			return []string{tb, "run", "--dataset-path", "tasks", "--agent", "oracle"}
		},
		results: func(t *testing.T, dir string) any {
			type trial struct {
				Resolved bool              `json:"is_resolved"`
				Failure  string            `json:"failure_mode"`
				Tests    map[string]string `json:"parser_results"`
			}
			results := map[string]trial{}
			for _, answer := range sortingAnswers {
				trialDir := onlyMatch(t, dir, "runs", "*", answer.name, answer.name+".*")
				got := readJSON[trial](t, trialDir, "results.json")
				if got.Resolved != answer.right || got.Failure != "unset" || len(got.Tests) != 2 || got.Tests["test_answer_exists"] != "passed" {
					t.Fatalf("the %s answer has the result %+v", answer.name, got)
				}
				for _, file := range []string{"sessions/agent.log", "sessions/agent.cast"} {
					if text := readText(t, trialDir, file); !strings.Contains(text, "cherry") {
						t.Errorf("%s of the %s answer lacks the solution's output: %q", file, answer.name, text)
					}
				}
				results[answer.name] = got
			}
			return results
		},
	}.compare(t, registry)
}

// TestInspect uses both Compose files that Inspect generates, and a task's own file with Compose's default network.
func TestInspect(t *testing.T) {
	registry := newRegistry(t)
	withDefaults{
		images:  []testbed.StandIn{testbed.Python(t, "python:3.12-bookworm")},
		prepare: script("common", "with_inspect.py"),
		results: saved(`{
			"default image": {"score": 1, "answer": "a\nc\n", "tool": "a\nc\n"},
			"wrong":         {"score": 0, "answer": "wrong\n", "tool": "wrong\n"},
			"Dockerfile":    {"score": 1, "answer": "/app\nbuilt\nready\n", "tool": "/app\nbuilt\nready\n"},
			"Compose file":  {"score": 1, "answer": "compose\n", "tool": "compose\n"}
		}`),
	}.compare(t, registry)
}
