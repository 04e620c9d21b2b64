package cluster

import (
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// RunArgs returns the arguments of a `paddock run` of the scripted agent on [Repo]. Flags override
// these defaults.
func (c *Cluster) RunArgs(script string, flags ...string) []string {
	return slices.Concat([]string{"run", "--repo", c.Git.URL(Repo), "--agent", Agent, "--model", Model, "--template", Template}, flags, []string{script})
}

// Detach starts a run with [Cluster.RunArgs] and returns its id.
func (c *Cluster) Detach(script string, flags ...string) string {
	c.tb.Helper()
	return strings.TrimSpace(c.Must(c.RunArgs(script, append([]string{"--detach"}, flags...)...)...))
}

// WaitRun waits until a run satisfies ok. It fails the test at once if the run ends without that.
func (c *Cluster) WaitRun(id, what string, ok func(workspaces.Run) bool) workspaces.Run {
	c.tb.Helper()
	var run workspaces.Run
	var err error
	met := false
	testkit.Poll(func() bool {
		run, err = c.API.GetRun(c.tb.Context(), id)
		met = err == nil && ok(run)
		return met || run.Phase == "done"
	})
	if !met {
		c.tb.Fatalf("run %s: waited in vain for %s: %+v, error %+v (%v)", id, what, run, run.Error, err)
	}
	return run
}

// WaitDone waits until a run has ended and released its Workspace.
func (c *Cluster) WaitDone(id string) workspaces.Run {
	c.tb.Helper()
	return c.WaitRun(id, "its end", func(r workspaces.Run) bool { return r.Phase == "done" })
}

// WaitOutput waits until the agent's part of the thread contains text, and returns the run as it is after that.
func (c *Cluster) WaitOutput(id, text string) workspaces.Run {
	c.tb.Helper()
	c.WaitRun(id, "the output "+text, func(workspaces.Run) bool { return strings.Contains(c.Output(id), text) })
	return c.WaitRun(id, "its state", func(workspaces.Run) bool { return true })
}

// Thread returns a run's whole thread.
func (c *Cluster) Thread(id string) (entries []workspaces.Entry) {
	c.tb.Helper()
	for entry, err := range c.API.Thread(c.tb.Context(), id) {
		c.Check(err)
		entries = append(entries, entry)
	}
	return entries
}

// Output returns the thread's records as JSON lines, without the echoes of prompts.
func (c *Cluster) Output(id string) string {
	c.tb.Helper()
	var b strings.Builder
	for _, entry := range c.Thread(id) {
		if record := string(entry.Record); record != "" && !strings.Contains(record, `"user_message_chunk"`) {
			b.WriteString(record + "\n")
		}
	}
	return b.String()
}

// Delivered fetches a run's Revision into a new clone of a repository, and returns the content of one file.
func (c *Cluster) Delivered(id, repo, path string) string {
	c.tb.Helper()
	clone := c.Git.Clone(c.tb, repo)
	c.MustIn(clone, "run", "fetch", id, "--branch", "result")
	return service.Git(c.tb, clone, "show", "result:"+path)
}

// CheckReleased fails the test unless all runs are done, and no sandbox or volume remains.
func (c *Cluster) CheckReleased() {
	c.tb.Helper()
	for run, err := range c.API.Runs(c.tb.Context()) {
		c.Check(err)
		if run = c.WaitDone(run.ID); run.Residual {
			c.tb.Errorf("run %s was abandoned: %+v", run.ID, run)
		}
	}
	var sandboxes []client.Sandbox
	var err error
	if !testkit.Poll(func() bool {
		sandboxes, err = c.Master.ListSandboxes(c.tb.Context(), client.SandboxQuery{})
		return err == nil && len(sandboxes) == 0
	}) {
		c.tb.Errorf("sandboxes left behind: %+v (%v)", sandboxes, err)
	}
	if volumes, err := c.Master.ListVolumes(c.tb.Context()); err != nil || len(volumes) > 0 {
		c.tb.Errorf("volumes left behind: %+v (%v)", volumes, err)
	}
}
