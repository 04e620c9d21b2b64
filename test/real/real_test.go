// Package real_test lets the known agents fix published projects, with the README's commands.
package real_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/real/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// task is a project with a planted bug, which replaces right with wrong in one file.
type task struct {
	rig.Project
	agents             []string
	file, right, wrong string
	unitTests, failure string // a command, and a pattern of its output with the bug
	suite, success     string // the same without the bug
	commit             bool   // the agent commits its fix
	readsHistory       bool   // the setup does, so its cache serves only one commit
}

var tasks = []task{{
	Project: rig.Node, agents: []string{"opencode", "codex"},
	file: "lib/parse-url.js", right: "searchParams.set(", wrong: "searchParams.has(",
	unitTests: "node --test", failure: `not ok \d+ - passes query`,
	suite: "npm test", success: `# pass \d{3}\s+# fail 0\s`, // also ESLint, full coverage and the types
}, {
	Project: rig.Python, agents: []string{"opencode", "codex"},
	file: "src/flask/config.py", right: "removeprefix", wrong: "removesuffix", commit: true,
	unitTests: "pytest -q", failure: `FAILED tests/test_config.py::test_from_prefixed_env`,
	suite: "pytest -q", success: `\d{3} passed`,
}, {
	Project: rig.Go, agents: []string{"claude"},
	file: "args.go", right: "len(args) > n {", wrong: "len(args) > n+1 {",
	unitTests: "go test .", failure: `FAIL: TestMaximumNArgs_WithMoreArgs`,
	suite: "go test ./...", success: `ok\s+github.com/spf13/cobra/doc`,
}, {
	Project: rig.Postgres, agents: []string{"gemini"}, readsHistory: true,
	file: "pgspecial/dbcommands.py", right: "AS name, pg_catalog.pg_get_userbyid(n.nspowner)", wrong: "AS name, pg_catalog.pg_get_userbyid(n.oid)",
	unitTests: "pytest -q -rf -k slash_dn", failure: `FAILED tests/test_specials.py::test_slash_dn`,
	// The suite needs a new database, and three of its tests expect the output of an older server.
	suite:   "PGPASSWORD=postgres dropdb -h localhost -U postgres --if-exists _test_db && pytest -q -k 'not slash_ddp and not slash_d_view_verbose'",
	success: `[5-9]\d passed`, // without a server, nearly all are skipped
}}

func TestAgentsFixRealProjects(t *testing.T) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs the published projects: run make test-real")
	}
	r, ran := rig.Start(t), false
	for _, k := range tasks {
		for _, agent := range k.agents {
			t.Run(k.Name+"-"+agent, func(t *testing.T) {
				ran = true
				k.solve(t, r, agent)
			})
		}
	}
	if !ran {
		t.Error("the pattern selects no PROJECT-AGENT pair")
	}
	r.CheckReleased()
}

func (k task) solve(t *testing.T, r *rig.Rig, agent string) {
	c, dir := r.For(t), k.Repository(t)
	k.plant(t, dir)
	c.MustSlowly(c.Dir, "agent", "add", agent)
	run := func(prompt, wantSetup string, steps ...step) (id string) {
		t.Helper()
		addModel(t, c, agent, steps...)
		return runAgent(t, c, dir, prompt, wantSetup, "--agent", agent)
	}

	pass := exits(k.suite, 0, k.success)
	steps := []step{exits(k.unitTests, 1, k.failure), exits(fmt.Sprintf("sed -i 's/%s/%s/' %s", k.wrong, k.right, k.file), 0, ""), pass}
	if k.commit {
		steps = append(steps, exits("git commit -am 'Fix the failing tests'", 0, "1 file changed"))
	}
	cached := func(prompt string, s step) {
		before := r.MirrorRequests.Load()
		run(prompt, "cached", s)
		if n := r.MirrorRequests.Load() - before; n > 0 {
			t.Errorf("a run with a cached setup made %d requests to the mirror", n)
		}
	}
	fixed := run("Fix the failing tests", "succeeded", steps...)
	if k.readsHistory {
		cached("Test the same commit", steps[0])
	}
	c.MustIn(dir, "run", "fetch", fixed, "--branch", "fix")
	if diff := service.Git(t, dir, "diff", "--stat", "main~", "fix"); diff != "" {
		t.Errorf("the branch differs from the project without the bug:\n%s", diff)
	}
	if log := service.Git(t, dir, "log", "--format=%s", "main..fix"); !strings.Contains(log, "Fix the failing tests") || strings.Contains(log, "\n") {
		t.Errorf("want one commit that names the task, got:\n%s", log)
	}

	// The setup was cached at the commit with the bug, so this also fails if the cache brings back its files.
	if !k.readsHistory {
		service.Git(t, dir, "switch", "fix")
		cached("Test the fetched branch", pass)
	}
}

// runAgent runs an agent until its model has seen every step succeed.
func runAgent(t *testing.T, c *cluster.Cluster, dir, prompt, wantSetup string, flags ...string) (id string) {
	t.Helper()
	began := time.Now()
	out := c.Exec(c.SlowCommand(dir, append([]string{"run", "-v", "--setup-allow-out", service.OutsideAddress, prompt}, flags...)...))
	started := regexp.MustCompile(`Started run (\S+)`).FindStringSubmatch(out.Stderr + out.Stdout)
	if out.Code != 0 || started == nil || !strings.Contains(out.Stdout, finished) {
		t.Fatalf("%s: status %d\n%s%s", prompt, out.Code, out.Stdout, out.Stderr)
	}
	t.Logf("%s: %.0f s", prompt, time.Since(began).Seconds())
	if got := c.WaitDone(started[1]).SetupStatus; got != wantSetup {
		t.Errorf("%s: the setup's status is %q, want %s", prompt, got, wantSetup)
	}
	return started[1]
}

// exits returns a step whose command must print a pattern and exit with a status.
func exits(command string, status int, pattern string) step {
	return step{command + `; echo "exit status $?."`, fmt.Sprintf(`(?s)%s.*exit status %d\.`, pattern, status)}
}

// plant commits the bug.
func (k task) plant(t *testing.T, dir string) {
	t.Helper()
	path := filepath.Join(dir, k.file)
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, []byte(strings.Replace(string(text), k.right, k.wrong, 1)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	service.Git(t, dir, "commit", "-am", "Plant a bug")
}
