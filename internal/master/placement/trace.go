package placement

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler/sim"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	defaultTraceLimit = 100_000
	maxTraceLimit     = 2_000_000
	tracePage         = 1000 // rows per transaction
)

// serveTrace streams recorded creates as a trace, in the order of their first decision.
func (pl *Placer) serveTrace(w http.ResponseWriter, r *http.Request) error {
	since, limit, err := parseWindow(r)
	var page []sandboxdb.CreateRecord
	if err == nil {
		page, err = pl.readTracePage(r.Context(), sandboxdb.CreateCursor{At: since}, min(limit, tracePage))
	}
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	lines := json.NewEncoder(w)
	var start time.Time // The times in a trace are relative to the first create.
	if len(page) > 0 {
		start = page[0].At
	}
	for len(page) > 0 {
		for _, a := range page {
			e, err := eventOf(a, start)
			if err == nil {
				err = lines.Encode(e)
			}
			if err != nil {
				pl.abortTrace(r.Context(), err)
			}
		}
		limit -= len(page)
		last := page[len(page)-1]
		if limit == 0 || len(page) < tracePage {
			break
		}
		page, err = pl.readTracePage(r.Context(), sandboxdb.CreateCursor{At: last.At, ID: last.SandboxID}, min(limit, tracePage))
		if err != nil {
			pl.abortTrace(r.Context(), err)
		}
	}
	return nil
}

// abortTrace aborts a response that has started: a truncated trace must not look complete.
func (pl *Placer) abortTrace(ctx context.Context, err error) {
	pl.Log.WarnContext(ctx, "aborted a trace export", slog.String("error", err.Error()))
	panic(http.ErrAbortHandler)
}

func (pl *Placer) readTracePage(ctx context.Context, after sandboxdb.CreateCursor, limit int) ([]sandboxdb.CreateRecord, error) {
	return store.Read(ctx, pl.DB, func(tx *store.Tx) ([]sandboxdb.CreateRecord, error) {
		return sandboxdb.ListCreates(ctx, tx, after, limit)
	})
}

func parseWindow(r *http.Request) (since time.Time, limit int, err error) {
	q := r.URL.Query()
	if given := q.Get("since"); given != "" {
		if since, err = time.Parse(time.RFC3339Nano, given); err != nil || since.Before(time.UnixMicro(0)) {
			return since, 0, fault.New(fault.InvalidInput, "since %.40q: must be a time such as 2026-01-02T15:04:05Z", given)
		}
	}
	limit, err = httpapi.ParseLimitUpTo(r, defaultTraceLimit, maxTraceLimit)
	return since.Truncate(time.Microsecond), limit, err
}

// eventOf converts a create to a simulator event. One that never ran has no lifetime, and the
// simulator gives it the average.
func eventOf(a sandboxdb.CreateRecord, start time.Time) (sim.Event, error) {
	var d client.Decision
	if err := json.Unmarshal(a.Body, &d); err != nil {
		return sim.Event{}, err
	}
	p := d.Request
	e := sim.Event{
		At: a.At.Sub(start), Sandbox: a.SandboxID, Tenant: p.Tenant,
		TemplateID: template.ID(p.TemplateID), Artifact: template.ArtifactID(p.ArtifactID),
		InstanceType: p.InstanceType, Driver: p.Driver, Size: host.Resources(p.Resources),
		Labels: p.Labels, Rejected: !a.Ran && (a.Kind == sandboxdb.DecisionRefused || !a.Ended.IsZero()),
	}
	if a.Ran && !a.Ended.IsZero() {
		e.Lifetime = max(1, a.Ended.Sub(a.At))
	}
	for _, id := range p.Scope {
		e.Scope = append(e.Scope, host.ID(id))
	}
	if p.Affinity != nil {
		for _, t := range p.Affinity.Terms {
			var term scheduler.Term
			for _, r := range t {
				term = append(term, scheduler.Requirement{Key: r.Key, Operator: scheduler.Operator(r.Operator), Values: r.Values})
			}
			e.Terms = append(e.Terms, term)
		}
	}
	return e, nil
}

// serveFleet streams the hosts in the simulator's format, without their sandboxes.
func (pl *Placer) serveFleet(w http.ResponseWriter, r *http.Request) error {
	v, _, err := pl.Fleet.View(r.Context())
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	if err := sim.WriteFleet(w, v.Hosts()); err != nil {
		pl.Log.WarnContext(r.Context(), "aborted a fleet export", slog.String("error", err.Error()))
	}
	return nil
}
