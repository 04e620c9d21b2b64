package workspacedb

import (
	"context"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func TestChangesOfARunAreEvents(t *testing.T) {
	withTenant(t, func(ctx context.Context, tx *store.Tx, m tenant.Member) {
		_, err := tx.Exec(ctx, `PRAGMA defer_foreign_keys = ON`) // the run has no Workspace, and is removed below
		must(t, err)
		flushUnit(t, NewUnit(tx), &workspace.Run{ID: "r", Tenant: m.Tenant, State: workspace.RunProvisioning, RunSpec: workspace.RunSpec{Kind: workspace.StandaloneRun}, Thread: workspace.Thread{State: workspace.ThreadPending}})
		for _, change := range []func(*workspace.Run){
			func(r *workspace.Run) { r.Title = "no event" },
			func(r *workspace.Run) { r.State, r.Session = workspace.RunRunning, "s" },
			func(r *workspace.Run) { r.State, r.End = workspace.RunReleasing, workspace.Cancelled },
			func(r *workspace.Run) { r.State = workspace.RunDone },
			func(r *workspace.Run) { r.Deleted = true },
		} {
			u := NewUnit(tx)
			r, err := Runs.Get(ctx, u, "r")
			must(t, err)
			change(r)
			flushUnit(t, u)
		}
		must(t, tx.ExecVersioned(ctx, `DELETE FROM run`))
		_, err = eventdb.Publish(ctx, tx, m.Tenant, 10)
		must(t, err)
		list, _, err := eventdb.List(ctx, tx, eventdb.Filter{Owner: new(tenant.OperatorOwner), Subject: "r"}, eventdb.Page{Limit: 10})
		must(t, err)
		var got []string
		for _, e := range list {
			got = append(got, e.Type)
		}
		if strings.Join(got, " ") != "run.queued run.running run.cancelled run.updated run.deleted" || list[2].Reason != string(workspace.Cancelled) {
			t.Errorf("%+v", list)
		}
	})
}
