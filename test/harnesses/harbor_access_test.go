package harnesses_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/harnesses/rig"
)

// checkAccess checks that a Harbor task gets the shell's variables and the outside files that the user allows, and no others.
func (b backend) checkAccess(t *testing.T) {
	b.Cluster = b.For(t)
	image := rig.Registry + "/redis:latest"
	tasks := map[string]task{
		"allowed": {
			compose: "include: [../../../shared/compose.yaml]\nservices:\n  main: {environment: [TOKEN], depends_on: [cache]}",
			files:   map[string]string{"Dockerfile": "FROM " + image + "\nCOPY note /", "note": "copied"},
			check:   "test $TOKEN = listed\ngrep -x copied /note\ngetent hosts cache",
		},
		"unlisted": {instruction: "does not list: OTHER", compose: "services:\n  main: {environment: [OTHER]}"},
		"private":  {instruction: "asks for PADDOCK_DATA_DIR", config: "[verifier.env]\nWHERE = \"${PADDOCK_DATA_DIR}\""},
		"outside":  {instruction: "outside the task's directory", compose: "include: [../../../other.yaml]"},
	}
	dir := b.writeTasks(t, tasks)
	b.Check(os.Mkdir(dir+"/shared", 0o755))
	b.Check(os.WriteFile(dir+"/shared/compose.yaml", []byte("services:\n  cache: {image: '"+image+"', command: [redis-server], mem_limit: 64m}"), 0o644))
	job := b.onPaddock(t, dir, "common", "harbor", append(oracleArgs(harborBackend, "4"), "--yes")...)
	job.Env = append(job.Env, "TOKEN=listed", "OTHER=unlisted", "PADDOCK_EVAL_VARIABLES=TOKEN", "PADDOCK_EVAL_DIRECTORIES="+dir+"/shared")
	check(t, job)
	for name, got := range b.readTrials(t, dir, tasks) {
		if want := tasks[name].instruction; want == "" {
			got.expect(t, name, 1)
		} else if len(got.Verifier.Rewards) > 0 || !strings.Contains(got.Exception.Message, want) {
			t.Errorf("%s: rewards %v and the exception %v, want only an error with %q", name, got.Verifier.Rewards, got.Exception, want)
		}
	}
	logs, err := filepath.Glob(dir + "/jobs/*/allowed__*/trial.log")
	b.Check(err)
	text, err := os.ReadFile(logs[0])
	b.Check(err)
	if !strings.Contains(string(text), "service cache are ignored: mem_limit") {
		t.Errorf("the trial's log does not name the ignored limit:\n%s", text)
	}
}
