package dockerharnesses_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/test/dockerharnesses/testbed"
)

func TestSWEReX(t *testing.T) {
	image := testbed.PushServer(t, newRegistry(t), "swe-rex", v1.Config{}, "swerex-remote")
	withServer("swe-rex", "with_swe_rex.py", image, 2, sweReXTurn).compare(t)
}

// TestOpenHands uses an image with the user and the entrypoint of OpenHands' own, but without an editor or a browser.
func TestOpenHands(t *testing.T) {
	image := testbed.PushServer(t, newRegistry(t), "openhands", v1.Config{
		User: "openhands", WorkingDir: "/home/openhands", Entrypoint: []string{"tini", "--", "python3", "-m", "openhands.agent_server"},
		Env: append(testbed.Offline(), "LC_ALL=C.UTF-8", "OH_ENABLE_VSCODE=false", "OH_PRELOAD_TOOLS=false"),
	})
	withServer("openhands", "with_openhands.py", image, 1, openHandsTurn).compare(t)
}

// withServer returns a harness that runs its own server in each container. The script saves what each job saw, which
// must include a test that fails and then passes.
func withServer(venv, script, image string, perHost int, turn uint64) harness {
	jobs := 2*perHost + 1
	return harness{
		turn: turn, perHost: perHost, gated: true,
		prepare: func(t *testing.T, dir string) []string {
			path, err := filepath.Abs(script)
			must(t, err, os.WriteFile(filepath.Join(dir, "tests.diff"), []byte(testbed.Read(t, "tests.diff")), 0o600))
			return []string{"env", "SESSION_API_KEY=key-of-the-session", testbed.Program(t, venv, "python"), "-B", path, image, fmt.Sprint(jobs)}
		},
		results: func(t *testing.T, dir string) any {
			results := readJSON[[]any](t, dir, "results.json")
			const test = " tests/test_more.py::LastTests::test_reversed_is_none"
			for _, seen := range results {
				if _, later, failed := strings.Cut(fmt.Sprint(seen), "FAILED"+test); !failed || !strings.Contains(later, "PASSED"+test) {
					t.Errorf("the test did not fail and then pass: %v", seen)
				}
			}
			if len(results) != jobs {
				t.Errorf("%d jobs have results, want %d", len(results), jobs)
			}
			return results
		},
	}
}
