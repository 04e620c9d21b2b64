package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/testkit"
)

const passedTrial = `{
	"verifier_result": {"rewards": {"reward": 1.0}}, "exception_info": null,
	"started_at": "2027-01-01T00:00:00Z", "finished_at": "2027-01-01T00:00:31Z",
	"environment_setup": {"started_at": "2027-01-01T00:00:00Z", "finished_at": "2027-01-01T00:00:16Z"},
	"agent_execution": {"started_at": "2027-01-01T00:00:17Z", "finished_at": "2027-01-01T00:00:25Z"},
	"verifier": {"started_at": "2027-01-01T00:00:25Z", "finished_at": "2027-01-01T00:00:29Z"}
}`

func writeJob(t *testing.T, results ...string) string {
	dir := t.TempDir()
	for _, result := range results {
		trial, err := os.MkdirTemp(dir, "")
		testkit.Must(t, err)
		testkit.Must(t, os.WriteFile(filepath.Join(trial, "result.json"), []byte(result), 0o600))
	}
	return dir
}

func TestPhasesAreSummedOverTrials(t *testing.T) {
	const s = time.Second
	got, err := readJob(writeJob(t, passedTrial, strings.ReplaceAll(passedTrial, "T00:00:", "T00:01:")), 2, 100*s)
	want := jobTimes{whole: 100 * s, outsideTrials: 9 * s, environment: 32 * s, solution: 16 * s, tests: 8 * s, end: 4 * s, between: 2 * s}
	if err != nil || got != want {
		t.Errorf("got %v (%v), want %v", got, err, want)
	}
}

func TestAJobFailsUnlessEveryTrialPassed(t *testing.T) {
	for want, results := range map[string][]string{
		"1 results for 2 tasks": {passedTrial},
		"reward:0":              {passedTrial, strings.Replace(passedTrial, "1.0", "0.0", 1)},
		"timed out":             {passedTrial, strings.Replace(passedTrial, "null", `{"exception_message": "timed out"}`, 1)},
	} {
		if _, err := readJob(writeJob(t, results...), 2, time.Minute); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
