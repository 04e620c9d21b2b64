package runs

import (
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
)

// finish waits for an operation, and ends the test unless it reaches the state.
func finish(t *testing.T, c *cluster.Cluster, op workspaces.Operation, err error, state string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	c.Eventually("the end of "+op.Kind, func() bool {
		now, err := c.API.GetOperation(t.Context(), op.ID)
		if err == nil {
			op = now
		}
		return slices.Contains([]string{"succeeded", "failed", "blocked"}, op.State)
	})
	if op.State != state {
		w, _ := c.API.GetWorkspace(t.Context(), op.WorkspaceID)
		t.Fatalf("%s is %s at step %s, want %s: %+v", op.Kind, op.State, op.Step, state, w.Error)
	}
}

func awaitWorkspace(t *testing.T, c *cluster.Cluster, id, what string, ok func(workspaces.Workspace) bool) (w workspaces.Workspace) {
	t.Helper()
	c.Eventually(what, func() bool {
		var err error
		w, err = c.API.GetWorkspace(t.Context(), id)
		return err == nil && ok(w)
	})
	return w
}

func awaitObserved(t *testing.T, c *cluster.Cluster, id, state string) workspaces.Workspace {
	t.Helper()
	return awaitWorkspace(t, c, id, "a Workspace that is "+state, func(w workspaces.Workspace) bool { return w.ObservedState == state })
}

func workspaceKeepsCheckout(t *testing.T, c *cluster.Cluster) {
	ctx := t.Context()
	project, err := c.API.CreateProject(ctx, workspaces.ProjectRequest{
		Name: "lifecycle", RepositoryURL: c.Git.URL(cluster.PrivateRepo), DefaultBranch: "main", CredentialRefID: cluster.Credential,
	})
	finish(t, c, project.Operation, err, "succeeded")
	id := project.Workspace.ID
	succeed := func(change workspaces.WorkspaceChange, err error) {
		t.Helper()
		finish(t, c, change.Operation, err, "succeeded")
	}

	// Each generation appends a line, and must find those of all earlier ones in a new sandbox.
	want, sandboxID := "# App\n", ""
	edit := func(line string) {
		t.Helper()
		w := awaitObserved(t, c, id, "ready")
		if w.SandboxID == sandboxID {
			t.Fatalf("%s: the sandbox is still %s", line, sandboxID)
		}
		want, sandboxID = want+line+"\n", w.SandboxID
		wantEqual(t, "README.md", shell(t, c, sandboxID, "cd /workspace/repo && echo "+line+" >>README.md && cat README.md"), want)
	}
	edit("created")

	succeed(c.API.StopWorkspace(ctx, id))
	if box, err := c.Master.GetSandbox(ctx, sandboxID); err != nil || box.Status != "TERMINATED" {
		t.Errorf("the sandbox of a stopped Workspace is %+v (%v)", box, err)
	}
	succeed(c.API.StartWorkspace(ctx, id))
	edit("started")

	succeed(c.API.RestartWorkspace(ctx, id))
	edit("restarted")

	if _, err := c.API.ForceStopWorkspace(ctx, id, "test"); err != nil {
		t.Fatal(err)
	}
	awaitObserved(t, c, id, "stopped")
	succeed(c.API.StartWorkspace(ctx, id))
	edit("force stopped")

	c.Must("sandbox", "delete", sandboxID)
	if w := awaitObserved(t, c, id, "stopped"); w.Error == nil || w.Error.Code != "sandbox_gone" {
		t.Errorf("the Workspace whose sandbox was deleted has the error %+v", w.Error)
	}
	succeed(c.API.StartWorkspace(ctx, id))
	edit("lost")

	isolated, err := c.API.CreateWorkspace(ctx, project.Project.ID, "deleted alone", "")
	succeed(isolated, err)
	succeed(c.API.DeleteWorkspace(ctx, isolated.Workspace.ID))
	if volume, err := c.Master.GetVolume(ctx, "workspace-"+isolated.Workspace.ID); err == nil {
		t.Errorf("a deleted Workspace still has %+v", volume)
	}
	succeed(c.API.CreateWorkspace(ctx, project.Project.ID, "deleted with the Project", ""))
	deleted, err := c.API.DeleteProject(ctx, project.Project.ID)
	finish(t, c, deleted.Operation, err, "succeeded")
}

func blockedCreateIsRetried(t *testing.T, c *cluster.Cluster) {
	ctx := t.Context()
	project, err := c.API.CreateProject(ctx, workspaces.ProjectRequest{Name: "late", RepositoryURL: c.Git.URL("late"), DefaultBranch: "main"})
	finish(t, c, project.Operation, err, "blocked")
	if w := awaitObserved(t, c, project.Workspace.ID, "starting"); w.Error == nil || w.Error.Code != "repository_not_found" {
		t.Errorf("the Workspace has the error %+v", w.Error)
	}

	c.Git.Create(t, "late", map[string]string{"README.md": "late\n"})
	retried, err := c.API.RetryOperation(ctx, project.Operation.ID)
	finish(t, c, retried, err, "succeeded")
	deleted, err := c.API.DeleteProject(ctx, project.Project.ID)
	finish(t, c, deleted.Operation, err, "succeeded")
}
