package e2b

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
)

// commands checks how commands start through E2B's API, and that the directories which are open there
// stay closed in every other sandbox.
func commands(t *testing.T, c *cluster.Cluster, vars map[string]string) {
	cmd := rig.Python(t, vars, "main.py", "commands")
	cmd.Dir, cmd.Env = "python", append(cmd.Env, "E2B_TEST_FLAVOR=sync")
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	check(t, err)

	create := func(template string, e2b *client.E2BOptions) string {
		created, err := c.Master.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: template, E2B: e2b})
		check(t, err)
		return created.SandboxID
	}
	expect := func(id, script, want string) {
		t.Helper()
		if got := strings.TrimSpace(c.Must("sandbox", "exec", id, "--", "sh", "-c", script)); got != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
	const modes = "echo $(stat -c %a /usr/local /usr/local/bin /code 2>/dev/null)"

	native := create("base", nil)
	expect(native, modes, "755 755")
	expect(native, `stat -L -c %F /dev/stdin; [ "$(cut -d' ' -f5,6 /proc/$$/stat)" = "$$ $$" ] && echo leader`, "character special file\nleader")
	if got := c.Must("sandbox", "exec", "-i", native, "--", "stat", "-L", "-c", "%F", "/dev/stdin"); strings.TrimSpace(got) != "character special file" {
		t.Errorf("with /dev/null as the CLI's input, the command's is a %s", got)
	}
	c.Must("sandbox", "delete", native)

	opened := create("base", &client.E2BOptions{})
	expect(opened, "touch /usr/local/bin/tool /code/file; "+modes, "777 777 777")
	c.Must("tpl", "commit", opened, "--alias", "committed")
	c.Must("sandbox", "delete", opened)
	for want, e2b := range map[string]*client.E2BOptions{"755 755 755": nil, "777 777 777": {}} {
		id := create("committed", e2b)
		expect(id, "stat /usr/local/bin/tool /code/file >/dev/null && "+modes, want)
		c.Must("sandbox", "delete", id)
	}
	c.Must("tpl", "delete", "committed")
}
