package harnesses_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/harnesses/rig"
	"github.com/paddock-dev/paddock/test/service"
)

func (b backend) checkInspect(t *testing.T) {
	t.Run("types", func(t *testing.T) { checkTypes(t, "suite-inspect", "inspect") })
	t.Run("evaluation", func(t *testing.T) {
		script, err := filepath.Abs("with_inspect_backend.py")
		b.For(t).Check(err)
		before := b.countTemplates(t)
		check(t, b.onPaddock(t, t.TempDir(), "suite-inspect", "python", script, rig.Registry, service.OutsideAddress))
		// The Dockerfile, the image, the project with services, and the latter's base.
		if built := b.countTemplates(t) - before; built != 4 {
			t.Errorf("%d templates were built, want 4. These exist:\n%s", built, b.For(t).Must("tpl", "list"))
		}
	})
	t.Run("untrusted", func(t *testing.T) {
		script, err := filepath.Abs("with_untrusted_tasks.py")
		b.For(t).Check(err)
		check(t, b.onPaddock(t, t.TempDir(), "suite-inspect", "python", script, rig.Registry))
	})
	t.Run("faults", func(t *testing.T) {
		script, err := filepath.Abs("with_inspect_faults.py")
		b.For(t).Check(err)
		check(t, b.onPaddock(t, t.TempDir(), "suite-inspect", "python", script, rig.Registry))
	})
	for name, compare := range sample(t, 1, map[string]func(*testing.T){
		"evals":              b.compareComposeFiles,
		"self-check":         func(t *testing.T) { b.compareSelfChecks(t, "") },
		"self-check-compose": func(t *testing.T) { b.compareSelfChecks(t, "    hostname: needs-docker\n") }, // It makes Paddock use Compose.
	}) {
		t.Run(name, compare)
	}
}

// compareSelfChecks checks that each case of Inspect's suite that passes under Docker passes under Paddock.
// Under Paddock, the service also has the further settings.
func (b backend) compareSelfChecks(t *testing.T, further string) {
	const compose = "services:\n  default:\n    image: " + rig.Registry + "/redis:latest\n    command: tail -f /dev/null\n    init: true\n    network_mode: none\n"
	reference := b.selfCheck(t, b.startDocker(t), "docker", compose)
	for name, problem := range b.selfCheck(t, b.onPaddock, "paddock", compose+further) {
		if reference[name] == "" {
			t.Errorf("%s passes only under Docker: %s", name, problem)
		}
	}
}

// checkCleanupKeepsToItsTenant runs Inspect's cleanup with the operator's key, while another tenant has a sample too.
func (b backend) checkCleanupKeepsToItsTenant(t *testing.T) {
	c := b.For(t)
	c.Must("tenant", "create", "neighbor")
	c.Must("tenant", "set", "neighbor", "--grant", "capabilities")
	c.Must("tpl", "share", "docker")
	c.Must("sandbox", "create", "docker", "--label", "harness=inspect")
	other := strings.TrimSpace(c.Must("sandbox", "create", "docker", "--label", "harness=inspect", "--as-tenant", "neighbor"))
	check(t, b.onPaddock(t, t.TempDir(), "suite-inspect", "inspect", "sandbox", "cleanup", "paddock"))
	left, err := b.Master.ListSandboxes(t.Context(), client.SandboxQuery{States: []string{client.SandboxRunning}})
	c.Check(err)
	if len(left) != 1 || left[0].SandboxID != other {
		t.Errorf("after the cleanup, these sandboxes run: %+v; want only %s", left, other)
	}
	c.Must("sandbox", "delete", other)
}

// compareComposeFiles checks that each Compose file of inspect_evals means the same to the backend as to
// Docker Compose, or is refused for a documented reason.
func (b backend) compareComposeFiles(t *testing.T) {
	c, dir := b.For(t), t.TempDir()
	script, err := os.ReadFile("with_inspect_evals.py")
	c.Check(err)
	c.Check(os.WriteFile(dir+"/compare.py", script, 0o644))
	check(t, b.startDocker(t)(t, dir, "suite-inspect", "python", "compare.py", "docker"))
	check(t, b.onPaddock(t, dir, "suite-inspect", "python", "compare.py", "paddock"))
}

// selfCheck runs Inspect's suite, and returns the problem of each test that has not passed.
func (b backend) selfCheck(t *testing.T, launch launcher, name, compose string) map[string]string {
	c, dir := b.For(t), t.TempDir()
	suite, err := os.ReadFile("suites/test_inspect_backend.py")
	c.Check(err)
	c.Check(os.WriteFile(dir+"/test_suite.py", suite, 0o644))
	c.Check(os.WriteFile(dir+"/compose.yaml", []byte(compose), 0o644))
	cmd := launch(t, dir, "suite-inspect", "python", pytestArgs("test_suite.py", "-o", "asyncio_mode=auto",
		"-o", "asyncio_default_test_loop_scope=module", "-o", "asyncio_default_fixture_loop_scope=module")...)
	cmd.Env = append(cmd.Env, "TEST_BACKEND="+name, "TEST_COMPOSE=compose.yaml")
	cases, problems := b.report(t, cmd, dir), map[string]string{}
	for _, test := range cases {
		if problem := test.problem(); problem != "" {
			problems[test.Name] = problem
		}
	}
	t.Logf("%s passes %d of %d", name, len(cases)-len(problems), len(cases))
	if len(cases) != 50 || len(problems) > 3 {
		t.Errorf("%s: %d of %d tests did not pass", name, len(problems), len(cases))
	}
	return problems
}
