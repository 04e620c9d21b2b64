package runs

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
)

func TestWorkspaceCommandsAndRetention(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{})
	stored := func(id string) []string {
		found, _ := filepath.Glob(filepath.Join(c.DataDir, "objects/revisions/*", id, "*/*")) // the pattern is valid
		return found
	}
	id := c.Detach("write a.txt a")
	if c.WaitDone(id); len(stored(id)) != 2 {
		t.Fatalf("the Revision is stored as %q", stored(id))
	}
	c.Must("run", "delete", id)
	workspaceCommands(t, c) // meanwhile, the collector waits for resumes that may be in flight
	c.Eventually("the removal of a deleted run's objects", func() bool { return len(stored(id)) == 0 })
	c.CheckReleased()
}

func workspaceCommands(t *testing.T, c *cluster.Cluster) {
	prints := func(want string, args ...string) {
		t.Helper()
		if got := c.Must(append([]string{"workspace"}, args...)...); !strings.Contains(got, want) {
			t.Fatalf("%q printed %q, want %q", args, got, want)
		}
	}
	fails := func(want string, args ...string) string {
		t.Helper()
		got := c.Try(append([]string{"workspace"}, args...)...)
		if got.Code == 0 || !strings.Contains(got.Stderr, want) {
			t.Fatalf("%+v, want a failure with %q", got, want)
		}
		return got.Stderr
	}

	_, retry, _ := strings.Cut(fails("repository_not_found", "project", "create", "site", "--repo", c.Git.URL("site")), "`paddock workspace ")
	retry, _, _ = strings.Cut(retry, "`")
	prints("repository_not_found", "info", "site")
	c.Git.Create(t, "site", map[string]string{"README.md": "# Site\n"})
	prints(" succeeded\n", strings.Fields(retry)...)

	prints("", "exec", "site", "--", "sh", "-c", "echo edited >>README.md")
	fails("main Workspace", "delete", "site")
	prints(" ready\n", "restart", "site") // the rejected delete has released its control session
	for range 2 {
		prints(" stopped\n", "stop", "site")
	}
	fails("paddock workspace start", "exec", "site", "--", "true")
	prints(" ready\n", "start", "site")
	shell := c.Command("workspace", "shell", "site")
	shell.Stdin = strings.NewReader("git status --short; exit 3\n")
	if got := c.Exec(shell); got.Stdout != " M README.md\n" || got.Code != 3 {
		t.Errorf("the shell: %+v", got)
	}
	prints(" stopped\n", "force-stop", "site")

	id := strings.TrimSpace(c.Must("workspace", "create", "site", "experiment"))
	control, err := c.API.AcquireControl(t.Context(), id)
	if err == nil {
		control, err = c.API.RenewControl(t.Context(), id, control.SessionID)
	}
	if err != nil || control.State != "held" {
		t.Fatalf("control: %+v, %v", control, err)
	}
	fails("resource_in_use", "project", "delete", "site")
	prints(id+" stopped\n", "stop", "site/experiment", "--admin")
	prints(id+" deleted\n", "delete", "site/experiment")
	prints(" deleted\n", "project", "delete", "site")
	fails("not_found", "info", "site")
}
