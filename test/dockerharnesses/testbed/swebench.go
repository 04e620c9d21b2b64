package testbed

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/testkit"
)

// Features are the classes of tests of which at least one fails without the right patch.
var Features = []string{"LastTests", "DerangementsTests", "InterleaveRandomlyTests", "IsliceExtendedTests", "ArgMinArgMaxTests", "ExtractTests"}

// Instance is a task, and a model's answer to it.
type Instance struct {
	Name     string
	Feature  string // one of Features, or empty for all tests of the file
	Patch    string // a patch of scripts/testbed.sh, such as "right", or empty for no answer
	Conftest string // Python for pytest's conftest.py
}

// ID returns the instance's name in the data set and the reports.
func (i Instance) ID() string { return "more-itertools__more-itertools-" + i.Name }

const (
	runID    = "run"
	model    = "scripted"
	testFile = "tests/test_more.py"
)

// selection returns the prefixes of the instance's tests. They include tests that no right patch changes.
func (i Instance) selection() []string {
	if i.Feature == "" {
		return []string{testFile}
	}
	return []string{testFile + "::" + i.Feature, testFile + "::FirstTests", testFile + "::ChunkedTests"}
}

// evalScript has the form of the scripts in SWE-bench's data sets. The shell traces the markers to standard error,
// and pytest prints the results between them to standard output.
func (i Instance) evalScript(testPatch string) string {
	return strings.Join([]string{
		"#!/bin/bash", "set -uxo pipefail", "cd /testbed", "git status", "git -c core.fileMode=false diff",
		"git checkout " + testFile, "git apply -v - <<'END_OF_PATCH'\n" + testPatch + "END_OF_PATCH",
		"cat >conftest.py <<'END_OF_FILE'\n" + i.Conftest + "\nEND_OF_FILE",
		": '>>>>> Start Test Output'", "python3 -m pytest -rA " + strings.Join(i.selection(), " "), ": '>>>>> End Test Output'",
		"git checkout " + testFile,
	}, "\n")
}

// WriteDataset writes dataset/test.jsonl and predictions.jsonl into dir.
func WriteDataset(tb testing.TB, dir, image string, instances []Instance) {
	tb.Helper()
	before, after := strings.Fields(Read(tb, "before.txt")), strings.Fields(Read(tb, "after.txt"))
	testPatch, patches := Read(tb, "tests.diff"), map[string]string{"": ""}
	var dataset, predictions []any
	for _, i := range instances {
		var fixed, kept []string
		for _, test := range after {
			switch {
			case !slices.ContainsFunc(i.selection(), func(prefix string) bool { return strings.HasPrefix(test, prefix+"::") }):
			case slices.Contains(before, test):
				kept = append(kept, test)
			default:
				fixed = append(fixed, test)
			}
		}
		if len(fixed) == 0 {
			tb.Fatalf("the instance %s has no failing test", i.Name)
		}
		if _, ok := patches[i.Patch]; !ok {
			patches[i.Patch] = Read(tb, i.Patch+".diff")
		}
		dataset = append(dataset, map[string]any{
			"instance_id": i.ID(), "repo": "more-itertools/more-itertools", "version": "10.7", "image": image, "image_name": image,
			"problem_statement": "Make these tests pass: " + strings.Join(fixed, ", "), "FAIL_TO_PASS": fixed, "PASS_TO_PASS": kept,
			"log_parser": "parse_log_pytest", "eval_type": "pass_and_fail", "eval_script": i.evalScript(testPatch),
		})
		predictions = append(predictions, map[string]string{"instance_id": i.ID(), "model_name_or_path": model, "model_patch": patches[i.Patch]})
	}
	testkit.Must(tb, os.MkdirAll(filepath.Join(dir, "dataset"), 0o755))
	writeLines(tb, filepath.Join(dir, "dataset", "test.jsonl"), dataset)
	writeLines(tb, filepath.Join(dir, "predictions.jsonl"), predictions)
}

func writeLines(tb testing.TB, path string, values []any) {
	tb.Helper()
	var text []byte
	for _, value := range values {
		line, err := json.Marshal(value)
		testkit.Must(tb, err)
		text = append(append(text, line...), '\n')
	}
	testkit.Must(tb, os.WriteFile(path, text, 0o600))
}

// Evaluation returns the command line of SWE-bench's harness, to run in the directory of [WriteDataset].
func Evaluation(tb testing.TB, workers int, flags ...string) []string {
	tb.Helper()
	return append([]string{
		Program(tb, "swe-bench", "python"), "-m", "swebench.harness.run_evaluation", "--dataset_name", "dataset/test.jsonl",
		"--predictions_path", "predictions.jsonl", "--run_id", runID, "--max_workers", strconv.Itoa(workers),
	}, flags...)
}

// Verdict is how SWE-bench counts an instance.
type Verdict string

// The verdicts, as the report names them.
const (
	Resolved   Verdict = "resolved"
	Unresolved Verdict = "unresolved" // a wrong answer
	Error      Verdict = "error"      // not graded; another run of the harness repeats the instance
	EmptyPatch Verdict = "empty_patch"
)

// Report is the harness's final report.
type Report map[string]any

// ReadReport returns the report of an [Evaluation] in dir.
func ReadReport(tb testing.TB, dir string) (r Report) {
	tb.Helper()
	text, err := os.ReadFile(filepath.Join(dir, model+"."+runID+".json"))
	testkit.Must(tb, err)
	testkit.Must(tb, json.Unmarshal(text, &r))
	return r
}

// Verdict returns the verdict on an instance, or "" if the report has none.
func (r Report) Verdict(i Instance) Verdict {
	for _, v := range []Verdict{Resolved, Unresolved, Error, EmptyPatch} {
		if ids, _ := r[string(v)+"_ids"].([]any); slices.Contains(ids, any(i.ID())) {
			return v
		}
	}
	return ""
}

// Log returns one of the files that the harness writes for an instance, such as report.json, or "" if it is missing.
func Log(dir string, i Instance, name string) string {
	text, _ := os.ReadFile(filepath.Join(dir, "logs", "run_evaluation", runID, model, i.ID(), name))
	return string(text)
}

// ContainerName returns the name that the harness gives to the container of an instance.
func (i Instance) ContainerName() string { return "sweb.eval." + i.ID() + "." + runID }
