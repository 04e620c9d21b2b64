package dockerharnesses_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
)

// TestMultiSWEBench runs the whole evaluation, which builds an image for each instance and mounts the patch as a file.
// The harness knows only its own repositories, so the instances claim to be Flask's, whose tests pytest runs too.
func TestMultiSWEBench(t *testing.T) {
	registry := newRegistry(t)
	patches := []string{"right", "unrelated"}                                 // An instance's number is the index of its patch.
	images := []testbed.StandIn{testbed.Project(t, "mswebench/nix_swe:v1.0")} // The harness runs it once, and keeps the container.
	for number := range patches {
		images = append(images, testbed.Project(t, fmt.Sprintf("swebench/sweb.eval.x86_64.pallets_1776_flask-%d:latest", number)))
	}
	const class = "tests/test_more.py::LastTests"
	kept, fixed := []string{class + "::test_basic", class + "::test_default", class + "::test_empty"}, []string{class + "::test_reversed_is_none"}

	withDefaults{
		images: images, kept: "nix_swe",
		prepare: func(t *testing.T, dir string) []string {
			commit := testbed.Clone(t, filepath.Join(dir, "repos/pallets/flask"))
			var dataset, predictions []string
			for number, patch := range patches {
				dataset = append(dataset, jsonLine(t, map[string]any{
					"org": "pallets", "repo": "flask", "number": number, "state": "closed", "title": "Fix last()", "body": "", "resolved_issues": []any{},
					"base":      map[string]string{"label": "main", "sha": commit, "ref": "python3 -m pytest -rA " + class}, // The harness runs ref.
					"fix_patch": testbed.Read(t, "right.diff"), "test_patch": testbed.Read(t, "tests.diff"),
					"run_result":        testResult(kept, []string{}),
					"test_patch_result": testResult(kept, fixed),
					"fix_patch_result":  testResult(slices.Concat(kept, fixed), []string{}),
				}))
				predictions = append(predictions, jsonLine(t, map[string]any{
					"org": "pallets", "repo": "flask", "number": number, "fix_patch": testbed.Read(t, patch+".diff"),
				}))
			}
			writeFiles(t, dir, map[string]string{"dataset.jsonl": strings.Join(dataset, "\n"), "patches.jsonl": strings.Join(predictions, "\n")})
			return []string{
				testbed.Program(t, "multi-swe-bench", "python"), "-m", "multi_swe_bench.harness.run_evaluation", "--workdir", ".", "--repo_dir", "repos",
				"--dataset_files", "dataset.jsonl", "--patch_files", "patches.jsonl", "--output_dir", "out", "--log_dir", "logs",
			}
		},
		results: func(t *testing.T, dir string) any {
			final := readJSON[struct {
				Resolved   []string `json:"resolved_ids"`
				Unresolved []string `json:"unresolved_ids"`
				Errors     []string `json:"error_ids"`
			}](t, dir, "out/final_report.json")
			if got, want := fmt.Sprint(final), "{[pallets/flask:pr-0] [pallets/flask:pr-1] []}"; got != want {
				t.Errorf("the resolved, unresolved and failed instances are %s, want %s", got, want)
			}
			results := []any{final}
			for number, patch := range patches {
				tests := readJSON[struct {
					Tests struct {
						Passed []string `json:"passed_tests"`
						Failed []string `json:"failed_tests"`
					} `json:"fix_patch_result"`
				}](t, dir, fmt.Sprintf("pallets/flask/evals/pr-%d/report.json", number)).Tests
				slices.Sort(tests.Passed)
				passed, failed := kept, fixed
				if patch == "right" {
					passed, failed = slices.Concat(kept, fixed), nil
				}
				if !slices.Equal(tests.Passed, passed) || !slices.Equal(tests.Failed, failed) {
					t.Errorf("the %s patch has the results %+v, want %q to pass and %q to fail", patch, tests, passed, failed)
				}
				results = append(results, tests)
			}
			return results
		},
	}.compare(t, registry)
}

// testResult describes a run of tests in the format of Multi-SWE-bench's data sets.
func testResult(passed, failed []string) map[string]any {
	return map[string]any{
		"passed_count": len(passed), "failed_count": len(failed), "skipped_count": 0,
		"passed_tests": passed, "failed_tests": failed, "skipped_tests": []string{},
	}
}

func jsonLine(t *testing.T, value any) string {
	line, err := json.Marshal(value)
	must(t, err)
	return string(line)
}
