package dockerharnesses_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
	"github.com/paddock-dev/paddock/test/tier"
)

var sweBenchFlags = []string{"--ignore-cap", "SYS_ADMIN"}

// longSummary prints 600 kB just before pytest's results. They count only if they arrive before the end marker, which
// follows on standard error.
const longSummary = `
def pytest_terminal_summary(terminalreporter):
    terminalreporter.write("a line of a long summary\n" * 24000)
`

func TestSWEBench(t *testing.T) {
	image := testbed.PushImage(t, newRegistry(t))
	verdicts := map[testbed.Instance]testbed.Verdict{
		{Name: "whole-file", Patch: "right"}:                                                testbed.Resolved,
		{Name: "long-summary", Feature: "LastTests", Patch: "right", Conftest: longSummary}: testbed.Resolved,
		{Name: "unrelated", Feature: "LastTests", Patch: "unrelated"}:                       testbed.Unresolved,
		{Name: "regression", Feature: "ExtractTests", Patch: "regression"}:                  testbed.Unresolved,
		{Name: "syntax-error", Feature: "LastTests", Patch: "syntax-error"}:                 testbed.Unresolved,
		{Name: "inapplicable", Feature: "LastTests", Patch: "inapplicable"}:                 testbed.Error,
		{Name: "no-answer", Feature: "LastTests"}:                                           testbed.EmptyPatch,
	}
	features := testbed.Features
	if !tier.Full() {
		features = []string{features[tier.Seed(t)%uint64(len(features))]}
	}
	for _, feature := range features {
		verdicts[testbed.Instance{Name: strings.ToLower(feature), Feature: feature, Patch: "right"}] = testbed.Resolved
	}
	h := sweBench(image, verdicts)
	h.compare(t)
}

// TestSWEBenchTimeout checks that a patch whose tests never end is the patch's error, and no failure of Paddock. The
// harness then signals the process that an inspect of the exec names.
func TestSWEBenchTimeout(t *testing.T) {
	endless := testbed.Instance{Name: "endless", Feature: "LastTests", Patch: "endless"}
	h := sweBench(testbed.PushImage(t, newRegistry(t)), map[testbed.Instance]testbed.Verdict{endless: testbed.Error}, "--timeout", "10")
	for name, command := range map[string]func([]string) *exec.Cmd{
		"Docker":  onDocker(t),
		"Paddock": h.onPaddock(t, cluster.Start(t, cluster.Options{})),
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if status := start(t, dir, command(h.prepare(t, dir))).wait(); status != 0 {
				t.Fatalf("the exit status is %d", status)
			}
			h.results(t, dir)
			if log := testbed.Log(dir, endless, "test_output.txt"); !strings.HasSuffix(log, "Timeout error: 10 seconds exceeded.") {
				t.Errorf("the log does not end with the timeout:\n%s", log)
			}
		})
	}
}

// sweBench returns SWE-bench's harness, with a worker for each instance. Its results are its final report, and the
// outcome of each test of each instance.
func sweBench(image string, verdicts map[testbed.Instance]testbed.Verdict, flags ...string) harness {
	var instances []testbed.Instance
	for i := range verdicts {
		instances = append(instances, i)
	}
	return harness{
		turn: sweBenchTurn, flags: sweBenchFlags, perHost: 2,
		prepare: func(t *testing.T, dir string) []string {
			testbed.WriteDataset(t, dir, image, instances)
			return testbed.Evaluation(t, len(instances), flags...)
		},
		results: func(t *testing.T, dir string) any {
			report := testbed.ReadReport(t, dir)
			results := map[string]any{"report": report}
			for i, want := range verdicts {
				if got := report.Verdict(i); got != want {
					t.Errorf("%s is %s, want %s:\n%s", i.Name, got, want, logsOf(dir, i))
				}
				results[i.Name] = strings.Split(testbed.Log(dir, i, "report.json"), "\n")
			}
			return results
		},
	}
}

// logsOf returns the ends of the harness's log and of the tests' output for an instance.
func logsOf(dir string, i testbed.Instance) (text string) {
	for _, name := range []string{"run_instance.log", "test_output.txt"} {
		log := testbed.Log(dir, i, name)
		text += "--- " + name + "\n" + log[max(0, len(log)-2500):] + "\n"
	}
	return text
}
