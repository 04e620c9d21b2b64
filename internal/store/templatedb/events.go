package templatedb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// addTemplateEvent records that d has reached its state, unless it was there already.
func addTemplateEvent(ctx context.Context, tx *store.Tx, d template.Definition, from template.State) error {
	if d.State == from {
		return nil
	}
	e := eventdb.Event{
		Owner: d.Tenant, Type: "template." + string(d.State), Subject: string(d.ID), From: string(from),
		Detail: map[string]string{"alias": d.Alias, "job_id": string(d.JobID)},
	}
	if d.State == template.Failed || d.State == template.PartiallyReady {
		e.Reason = d.Error
	}
	return eventdb.Add(ctx, tx, e)
}

// addJobEvent is addTemplateEvent for a job. A build that fails has no template.
func addJobEvent(ctx context.Context, tx *store.Tx, j template.Job, from template.JobState) error {
	if j.State == from {
		return nil
	}
	return eventdb.Add(ctx, tx, eventdb.Event{
		Owner: j.Tenant, Type: "job." + string(j.State), Subject: string(j.ID), From: string(from), Reason: j.Error,
		Detail: map[string]string{"template_id": string(j.TemplateID)},
	})
}
