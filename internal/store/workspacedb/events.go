package workspacedb

import (
	"cmp"
	"context"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// runProgress is the part of a run whose changes are events. It is zero for other records.
type runProgress struct {
	status string
	phase  workspace.RunState
}

func progressOf(record any) runProgress {
	r, ok := record.(*workspace.Run)
	switch {
	case !ok:
		return runProgress{}
	case r.Deleted:
		return runProgress{status: "deleted"}
	}
	return runProgress{string(r.Status()), r.State}
}

// addEvents compares runs with their stored state, so that no rule can omit an event.
func addEvents(ctx context.Context, tx *store.Tx, writes []Write) error {
	for _, w := range writes {
		was, now := w.row.progress, progressOf(w.row.record)
		if was == now {
			continue
		}
		r := w.row.record.(*workspace.Run)
		e := eventdb.Event{
			Owner: string(r.Tenant), Type: "run." + now.status, Subject: string(r.ID), From: was.status, Reason: string(cmp.Or(r.Failure, r.End)),
			Detail: map[string]string{"phase": string(now.phase)},
		}
		if was.status == now.status {
			e.Type, e.From = "run.updated", ""
		}
		if failure := r.Explanation(); failure != nil {
			e.Detail["error_code"] = failure.Code
		}
		if err := eventdb.Add(ctx, tx, e); err != nil {
			return err
		}
	}
	return nil
}
