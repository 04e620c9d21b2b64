package harnesses_test

import (
	"fmt"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

func (s server) harbor(t *testing.T) {
	tasks := merge(sample(t, 2, simpleTasks), sample(t, 1, policyTasks))
	s.oracle(t, tasks, 1, "2")

	before := s.countTemplates(t)
	s.oracle(t, solvedWrongly(tasks), 0, "2")
	if after := s.countTemplates(t); after != before {
		t.Errorf("the second job built %d templates again", after-before)
	}
}

// The host holds four of these tasks. They are long enough that some creates outlast their wait.
func TestHarborBeyondCapacity(t *testing.T) {
	s, many := start(t, "PADDOCK_CAPACITY_CPU_MILLI=2000"), map[string]task{}
	count := 20
	if tier.Full() {
		count = 40
	}
	for i := range count {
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

// oracle runs one job through Harbor's E2B backend, in which each task must have the score want.
func (s server) oracle(t *testing.T, tasks map[string]task, want float64, concurrency string) {
	dir := s.writeTasks(t, tasks)
	s.run(t, dir, "common", "harbor", oracleArgs("e2b", concurrency)...)
	for name, got := range s.readTrials(t, dir, tasks) {
		got.expect(t, name, want)
	}
}
