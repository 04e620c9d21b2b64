package runs

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// user does one thing through the API while roles are being killed, and checks the outcome.
type user struct {
	t      *testing.T
	ctx    context.Context // bounds the scenario
	c      *cluster.Cluster
	rng    *rand.Rand
	name   string
	events *atomic.Int64
}

// turn is a prompt and the records that it must produce, as [describeRecord] gives them.
type turn struct {
	prompt  string
	records []string
}

const (
	holdMark = "holding"
	holdFile = "/tmp/proceed"
)

// newTurn returns a turn that logs its prompt in the checkout, asks the model and writes a file.
func (u *user) newTurn(n int, held bool) turn {
	var steps, records []string
	add := func(step string, produces ...string) {
		steps, records = append(steps, step), append(records, produces...)
	}
	tool := func(title string) []string { return []string{title + ": in_progress", title + ": completed"} }
	emit := func() {
		count := 1 + u.rng.IntN(20)
		add(fmt.Sprint("emit ", count))
		for i := range count {
			records = append(records, fmt.Sprint("record ", i+1))
		}
	}
	add("log prompts.log")
	emit()
	if held {
		add("say "+holdMark, holdMark)
		add("await " + holdFile)
	}
	add(fmt.Sprintf("model @@say answer %d@@", n), fmt.Sprint("answer ", n))
	add(fmt.Sprintf("write turn%d.txt %s", n, u.name), tool(fmt.Sprintf("write turn%d.txt", n))...)
	if u.rng.IntN(3) == 0 {
		add("commit Turn", tool("git commit")...)
	}
	emit()
	prompt := strings.Join(steps, "\n")
	return turn{prompt, append(records, "turnEnded end_turn")}
}

func describeRecord(t *testing.T, line []byte) string {
	var r struct {
		Type       string
		StopReason string `json:"stop_reason"`
		Update     struct {
			Title, Status string
			Content       struct{ Text string }
		}
	}
	must(t, json.Unmarshal(line, &r))
	switch {
	case r.Type != "update":
		return strings.TrimSpace(r.Type + " " + r.StopReason)
	case r.Update.Title != "":
		return r.Update.Title + ": " + r.Update.Status
	}
	return strings.TrimSuffix(r.Update.Content.Text, "\n")
}

func (u *user) completeRun() {
	turns := make([]turn, 1+u.rng.IntN(4))
	for i := range turns {
		turns[i] = u.newTurn(i, false)
	}
	u.converse(turns, nil)
}

// completeHeldRun closes reached in the middle of the first turn, and holds the agent until proceed is closed.
func (u *user) completeHeldRun(reached chan<- struct{}, proceed <-chan struct{}) {
	u.converse([]turn{u.newTurn(0, true), u.newTurn(1, false)}, func(id string) {
		close(reached)
		select {
		case <-proceed:
		case <-u.ctx.Done():
			u.t.Fatal("no handover happened")
		}
		run, err := u.c.API.GetRun(u.ctx, id)
		must(u.t, err)
		u.shell(run.SandboxID, "touch "+holdFile)
	})
}

// converse follows a run from start to end. It sends a follow-up either while the turn before is
// in progress or when that has ended. A run of one turn ends by itself.
func (u *user) converse(turns []turn, onHold func(id string)) {
	t, api := u.t, u.c.API
	run, err := api.CreateRun(u.ctx, workspaces.RunRequest{
		Repository: u.c.Git.URL(cluster.PrivateRepo), Credential: cluster.Credential, Agent: cluster.Agent, Model: cluster.Model,
		Prompt: turns[0].prompt, KeepOpen: len(turns) > 1,
	})
	must(t, err)
	var followed []workspaces.Entry
	sent, ended, eager := 1, 0, u.rng.IntN(2) == 0
	for event, err := range api.Follow(u.ctx, run.ID, 0) {
		if err != nil {
			t.Fatalf("%v; run %s was in phase %s after %d entries, error %+v", err, run.ID, run.Phase, len(followed), run.Error)
		}
		if event.Run != nil {
			if event.Run.Phase != run.Phase {
				u.events.Add(1)
			}
			run = *event.Run
			continue
		}
		u.events.Add(1)
		if followed = append(followed, *event.Entry); event.Entry.Source != "node" {
			continue
		}
		record := describeRecord(t, event.Entry.Record)
		if event.Entry.Kind == "turnEnded" {
			ended++
		}
		switch {
		case record == holdMark:
			onHold(run.ID)
		case sent < len(turns) && (ended == sent || eager && ended == sent-1):
			_, err = api.SendMessage(u.ctx, run.ID, turns[sent].prompt)
			sent++
		case event.Entry.Kind == "turnEnded" && ended == len(turns) && len(turns) > 1:
			_, err = api.EndRun(u.ctx, run.ID)
		}
		if err != nil {
			t.Errorf("run %s: %v", run.ID, err) // its end may explain this
		}
	}
	if !run.Succeeded() || run.Residual || run.Error != nil {
		t.Fatalf("the run ended as %+v, error %+v", run, run.Error)
	}
	u.checkThread(run, turns, followed)
	u.checkRevision(run, turns)
}

// checkThread compares what was followed, what is stored and the Revision's history with the script.
func (u *user) checkThread(run workspaces.Run, turns []turn, followed []workspaces.Entry) {
	t := u.t
	var prompts, messages, records []string
	want, wantHistory := []string{"meta"}, []string{"meta"}
	for _, turn := range turns {
		prompts, want = append(prompts, turn.prompt), append(want, turn.records...)
		wantHistory = slices.Concat(wantHistory, []string{turn.prompt}, turn.records)
	}
	stored := u.c.Thread(run.ID)
	for _, entry := range stored {
		if entry.Source == "node" {
			records = append(records, describeRecord(t, entry.Record))
		} else if messages = append(messages, entry.Text()); entry.Source == "user" {
			wantEqual(t, "the status of a message", entry.Status, "delivered")
		}
	}
	wantLines(t, "messages", messages, prompts)
	wantLines(t, "records", records, want)
	if !slices.EqualFunc(followed, stored, func(a, b workspaces.Entry) bool {
		return a.Seq == b.Seq && a.Text() == b.Text() && string(a.Record) == string(b.Record)
	}) {
		t.Errorf("the %d followed entries differ from the %d stored ones", len(followed), len(stored))
	}

	var history strings.Builder
	must(t, u.c.API.DownloadHistory(u.ctx, run, &history))
	records = nil
	for line := range strings.Lines(history.String()) {
		records = append(records, describeRecord(t, []byte(line)))
	}
	wantLines(t, "history", records[:len(records)-2], wantHistory) // the last lines are the patches and the summary
}

// checkRevision also checks the agent's own log of the prompts that reached it.
func (u *user) checkRevision(run workspaces.Run, turns []turn) {
	t, revision := u.t, run.Delivery.Revision
	clone := u.c.Git.Clone(t, cluster.PrivateRepo)
	bundle, err := os.Create(filepath.Join(clone, ".git", "revision.bundle"))
	must(t, err)
	defer bundle.Close()
	must(t, u.c.API.DownloadBundle(u.ctx, run, bundle))
	service.Git(t, clone, "pull", "--quiet", "--ff-only", bundle.Name(), revision.Ref)
	wantEqual(t, "final commit", service.Git(t, clone, "rev-parse", "HEAD"), revision.FinalCommitID)

	want := map[string]string{"README.md": "# App\n"}
	for i, turn := range turns {
		logged, err := json.Marshal(turn.prompt)
		must(t, err)
		want["prompts.log"] += string(logged) + "\n"
		want[fmt.Sprintf("turn%d.txt", i)] = u.name + "\n"
	}
	files := strings.Fields(service.Git(t, clone, "ls-files"))
	wantEqual(t, "number of files", len(files), len(want))
	for _, name := range files {
		text, err := os.ReadFile(filepath.Join(clone, name))
		must(t, err)
		wantEqual(t, name, string(text), want[name])
	}
}

func wantLines(t *testing.T, what string, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s:\n got %q\nwant %q", what, got, want)
	}
}

// cycleWorkspace takes a Workspace through the steps that runs lack: those of its volume, and a force stop.
func (u *user) cycleWorkspace() {
	t, ctx, api := u.t, u.ctx, u.c.API
	created, err := api.CreateProject(ctx, workspaces.ProjectRequest{Name: u.name, RepositoryURL: u.c.Git.URL(cluster.Repo), DefaultBranch: "main"})
	must(t, err)
	id := created.Workspace.ID
	finish := func(o workspaces.Operation) {
		o, err := api.WaitOperation(ctx, o.ID, nil)
		if err != nil || o.State != "succeeded" {
			w, _ := api.GetWorkspace(t.Context(), id)
			t.Fatalf("%v: the operation is %+v, the Workspace %+v, error %+v", err, o, w, w.Error)
		}
	}
	shell := func(script string) string {
		w, err := api.GetWorkspace(ctx, id)
		must(t, err)
		return u.shell(w.SandboxID, "cd /workspace/repo && "+script)
	}
	finish(created.Operation)
	shell("echo " + u.name + " | dd of=note conv=fsync")

	_, err = api.ForceStopWorkspace(ctx, id, "test")
	must(t, err)
	_, err = api.WaitForceStop(ctx, id)
	must(t, err)
	started, err := api.StartWorkspace(ctx, id)
	must(t, err)
	finish(started.Operation)
	wantEqual(t, "the checkout", shell("cat README.md note"), "# App\n"+u.name+"\n")

	deleted, err := api.DeleteProject(ctx, created.Project.ID)
	must(t, err)
	finish(deleted.Operation)
}

// shell repeats a script in a sandbox until the master and the cubelet stay up for all of it.
func (u *user) shell(sandboxID, script string) string {
	var out strings.Builder
	var exit client.ExecExit
	u.c.Eventually("an exec in sandbox "+sandboxID, func() bool {
		out.Reset()
		var err error
		exit, err = u.c.Master.Exec(u.ctx, client.ExecRequest{SandboxID: sandboxID, Command: []string{"sh", "-c", script}}, &out, &out)
		must(u.t, u.ctx.Err())
		return err == nil
	})
	if exit.Code != 0 {
		u.t.Fatalf("%s: %+v: %s", script, exit, out.String())
	}
	return out.String()
}
