package dockerharnesses_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
)

const reproduce = `python3 -c 'import more_itertools as mi
class NotReversible:
    __reversed__ = None
    def __iter__(self): return iter([1, 2, 3])
print(mi.last(NotReversible()))' 2>&1`

// agentCommands are the steps of a scripted model. It finds and fixes a real bug, and also does what agents often do to
// a shell. No command writes to both streams, because Docker does not keep the order between them.
var agentCommands = []string{
	"pwd; id; echo $PAGER $LESS $HOME; git log --format=%s; git status --short; ls",
	"grep -n __reversed__ more_itertools/more.py",
	reproduce,
	"cat absent.py",
	"no-such-program",
	"cat", // its input is empty
	"cat more_itertools/more.py",
	`printf 'not UTF-8: \377\376, a NUL: \0, no newline'`,
	"kill -KILL $$",
	"sleep 600 & echo $! >/tmp/server.pid; echo started", // the child keeps the output open
	"kill $(cat /tmp/server.pid) && echo it survived its command",
	`sed -i "s/if hasattr(iterable, '__reversed__'):/if getattr(iterable, '__reversed__', None):/" more_itertools/more.py`,
	reproduce,
	"python3 -m pytest -rA tests/test_more.py::LastTests | grep ^PASSED",
	"echo COMPLETE_TASK_AND_SUBMIT_FINAL_OUTPUT && git diff",
}

// TestMiniSWEAgent runs the agent's own runner for SWE-bench, with its own settings and its deterministic model.
func TestMiniSWEAgent(t *testing.T) {
	image := testbed.PushImage(t, newRegistry(t))
	var instances []testbed.Instance
	for n := range 6 {
		instances = append(instances, testbed.Instance{Name: fmt.Sprint(n), Feature: "LastTests"})
	}
	var outputs []any
	for _, command := range agentCommands {
		outputs = append(outputs, map[string]any{"role": "assistant", "content": "", "extra": map[string]any{"actions": []any{map[string]string{"command": command}}}})
	}
	harness{
		turn: miniTurn, perHost: 2,
		prepare: func(t *testing.T, dir string) []string {
			testbed.WriteDataset(t, dir, image, instances)
			settings, err := json.Marshal(map[string]any{
				"model":       map[string]any{"outputs": outputs, "cost_per_call": 0},
				"environment": map[string]any{"pull_timeout": patience.Seconds()}, // it also bounds the wait for capacity
			})
			must(t, err, os.WriteFile(filepath.Join(dir, "scripted.yaml"), settings, 0o600))
			return []string{
				testbed.Program(t, "swe-bench", "mini-extra"), "swebench", "--subset", "./dataset", "--split", "test", "--output", "out",
				"--workers", fmt.Sprint(len(instances)), "--model-class", "deterministic", "-c", "swebench.yaml", "-c", "scripted.yaml",
			}
		},
		results: func(t *testing.T, dir string) any {
			results := map[string]any{}
			for _, i := range instances {
				trajectory := readJSON[struct {
					Info     struct{ Submission string }
					Messages []struct {
						Extra struct {
							Output *string `json:"raw_output,omitempty"`
							Status *int    `json:"returncode,omitempty"`
						}
					}
				}](t, dir, "out", i.ID(), i.ID()+".traj.json")
				if !strings.Contains(trajectory.Info.Submission, "+        if getattr(iterable, '__reversed__', None):") {
					t.Errorf("instance %s has submitted %q", i.Name, trajectory.Info.Submission)
				}
				observed := 0
				for _, m := range trajectory.Messages {
					if m.Extra.Output != nil && m.Extra.Status != nil {
						observed++
					}
				}
				if observed != len(agentCommands)-1 {
					t.Errorf("instance %s has the results of %d commands before its submission, want %d", i.Name, observed, len(agentCommands)-1)
				}
				results[i.Name] = trajectory
			}
			return results
		},
	}.compare(t)
}
