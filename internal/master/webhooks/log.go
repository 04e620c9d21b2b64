package webhooks

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/events"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
)

// parseFilter returns the filter for the attempts of the request's webhook.
func parseFilter(r *http.Request, tx *store.Tx) (f eventdb.AttemptFilter, err error) {
	q := r.URL.Query()
	h, err := find(r, tx)
	since, errSince := httpapi.ParseTime(q, "since")
	until, errUntil := httpapi.ParseTime(q, "until")
	result := q.Get("result")
	f = eventdb.AttemptFilter{Webhook: h.ID, Types: q["type"], Since: since, Until: until, Failed: result == "failed", Succeeded: result == "success"}
	if result != "" && f.Failed == f.Succeeded {
		return f, fault.New(fault.InvalidInput, "result %.20q: must be success or failed", result)
	}
	return f, cmp.Or(err, errSince, errUntil, events.CheckTypes(f.Types))
}

func (svc *Service) serveDeliveries(r *http.Request) (client.WebhookDeliveriesResponse, error) {
	ctx, cursor := r.Context(), r.URL.Query().Get("cursor")
	resp := client.WebhookDeliveriesResponse{Envelope: httpapi.OK(r, ""), Data: []client.WebhookDelivery{}}
	if cursor != "" && !isID(cursor) {
		return resp, httpapi.ErrCursor
	}
	limit, errLimit := httpapi.ParseLimit(r)
	oldestFirst, errOrder := httpapi.ParseBool(r.URL.Query(), "oldest_first")
	list, err := store.Read(ctx, svc.db, func(tx *store.Tx) ([]eventdb.Attempt, error) {
		f, err := parseFilter(r, tx)
		if err := cmp.Or(err, errLimit, errOrder); err != nil {
			return nil, err
		}
		list, more, err := eventdb.ListAttempts(ctx, tx, f, cursor, oldestFirst, limit)
		if more {
			resp.NextCursor = list[len(list)-1].ID
		}
		return list, err
	})
	view := svc.feed.Viewer(ctx)
	for _, a := range list {
		resp.Data = append(resp.Data, viewAttempt(ctx, view, a))
	}
	return resp, err
}

func viewAttempt(ctx context.Context, view func(eventdb.Event) client.Event, a eventdb.Attempt) client.WebhookDelivery {
	return client.WebhookDelivery{
		DeliveryID: a.ID, Event: view(a.Event), URL: visibleURL(ctx, a.URL), At: httpapi.Timestamp(a.At), DurationMS: a.DurationMS,
		Status: a.Status, ErrorClass: a.ErrorClass, Error: a.Error, RetryAt: httpapi.OptionalTimestamp(a.RetryAt),
	}
}

func (svc *Service) serveStats(r *http.Request) (client.WebhookStatsResponse, error) {
	resp := client.WebhookStatsResponse{Envelope: httpapi.OK(r, ""), Data: []client.WebhookHour{}}
	hours, err := store.Read(r.Context(), svc.db, func(tx *store.Tx) ([]eventdb.Hour, error) {
		f, err := parseFilter(r, tx)
		if err != nil {
			return nil, err
		}
		return eventdb.SumAttempts(r.Context(), tx, f)
	})
	for _, h := range hours {
		resp.Data = append(resp.Data, client.WebhookHour{Start: httpapi.Timestamp(time.UnixMicro(h.StartUS)), Total: h.Total, Failed: h.Failed, MinMS: h.MinMS, MaxMS: h.MaxMS, SumMS: h.SumMS})
	}
	return resp, err
}

func (svc *Service) serveRedeliver(r *http.Request, req client.RedeliverRequest) (client.Envelope, error) {
	return httpapi.OK(r, ""), svc.change(r, func(ctx context.Context, tx *store.Tx, h eventdb.Webhook) error {
		list, _, err := eventdb.List(ctx, tx, eventdb.Filter{}, eventdb.Page{After: req.Sequence - 1, Limit: 1})
		switch {
		case err != nil:
			return err
		case !h.Enabled:
			return &fault.Error{Code: fault.StateConflict, Message: "webhook " + h.ID + " is disabled", Remedy: "run `paddock webhook set " + h.ID + " --enabled`"}
		case len(list) == 0 || list[0].Seq != req.Sequence || !h.Filter().Matches(&list[0]):
			return fault.New(fault.NotFound, "event %d has expired, or is not one of this webhook's", req.Sequence)
		}
		h.DueAt = tx.Now
		if err := eventdb.SaveWebhook(ctx, tx, h); err != nil {
			return err
		}
		if err := eventdb.PlanRetry(ctx, tx, h.ID, req.Sequence, 0, tx.Now); err != nil {
			return err
		}
		return audit.Record(audit.For(ctx, h.Owner), tx, audit.ActionWebhookRedeliver, h.ID, "event", list[0].ID)
	})
}
