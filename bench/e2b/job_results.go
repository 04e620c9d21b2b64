package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/paddock-dev/paddock/bench"
)

// interval is the time of a trial, or of one of its phases, in Harbor's result.json.
type interval struct {
	Started  time.Time `json:"started_at"`
	Finished time.Time `json:"finished_at"`
}

func (i interval) duration() time.Duration { return i.Finished.Sub(i.Started) }

// trialResult is a trial's result.json.
type trialResult struct {
	interval
	Environment interval                             `json:"environment_setup"`
	Solution    interval                             `json:"agent_execution"`
	Tests       interval                             `json:"verifier"`
	Verdict     struct{ Rewards map[string]float64 } `json:"verifier_result"`
	Exception   struct {
		Message string `json:"exception_message"`
	} `json:"exception_info"`
}

// jobTimes has the time of a job, and that of each phase summed over its trials.
type jobTimes struct {
	whole         time.Duration
	outsideTrials time.Duration // before the first trial and after the last

	environment time.Duration // the build, the waits for a builder and for capacity, and the start
	solution    time.Duration
	tests       time.Duration // with their upload, and the download of their results
	end         time.Duration // the last downloads, and the delete
	between     time.Duration // the rest of the trials, such as the agent's setup and the download of its logs
}

func (j jobTimes) String() string {
	return fmt.Sprintf("summed over the trials: build and start %.1f, solution %.1f, tests %.1f, end %.1f, between these %.1f s; Harbor's own start and exit %.1f s",
		j.environment.Seconds(), j.solution.Seconds(), j.tests.Seconds(), j.end.Seconds(), j.between.Seconds(), j.outsideTrials.Seconds())
}

func (j jobTimes) figure(name string) bench.Figure {
	return bench.Figure{Name: name, Value: j.whole.Seconds(), Unit: "s", N: 1, Note: j.String()}
}

// readJob sums the phases of the job in dir. It fails unless the job has that many trials, each with the reward 1.
func readJob(dir string, trials int, whole time.Duration) (jobTimes, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*", "result.json"))
	if len(paths) != trials {
		return jobTimes{}, errors.Join(err, fmt.Errorf("%s has %d results for %d tasks", dir, len(paths), trials))
	}
	j := jobTimes{whole: whole}
	var span interval
	for i, path := range paths {
		r, failure := readTrial(path)
		err = errors.Join(err, failure)
		j.environment += r.Environment.duration()
		j.solution += r.Solution.duration()
		j.tests += r.Tests.duration()
		j.end += r.Finished.Sub(r.Tests.Finished)
		j.between += r.Tests.Started.Sub(r.Started) - r.Environment.duration() - r.Solution.duration()
		if i == 0 || r.Started.Before(span.Started) {
			span.Started = r.Started
		}
		if r.Finished.After(span.Finished) {
			span.Finished = r.Finished
		}
	}
	j.outsideTrials = whole - span.duration()
	return j, err
}

func readTrial(path string) (r trialResult, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, fmt.Errorf("%s: %w", path, err)
	}
	if r.Verdict.Rewards["reward"] == 1 && r.Exception.Message == "" {
		return r, nil
	}
	dir := filepath.Dir(path)
	return r, fmt.Errorf("%s has the rewards %v and the exception %q\nits solution printed:\n%s\nits tests printed:\n%s",
		dir, r.Verdict.Rewards, r.Exception.Message, endOf(dir, "agent/oracle.txt"), endOf(dir, "verifier/test-stdout.txt"))
}

// endOf returns the end of a trial's log.
func endOf(dir, name string) []byte {
	text, _ := os.ReadFile(filepath.Join(dir, name)) // A trial that failed early has no such log.
	return text[max(0, len(text)-3000):]
}
