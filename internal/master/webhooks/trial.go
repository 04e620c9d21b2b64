package webhooks

import (
	"context"
	"net/http"

	"github.com/google/uuid"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
)

// serveTest sends one event that is not in the log, as a delivery would. It changes nothing of the webhook.
func (svc *Service) serveTest(r *http.Request) (resp client.WebhookTestResponse, _ error) {
	var test round
	err := svc.change(r, func(ctx context.Context, tx *store.Tx, h eventdb.Webhook) error {
		if stopped, err := suspended(ctx, tx, h.Maker); err != nil {
			return err
		} else if stopped {
			return &fault.Error{Code: fault.StateConflict, Message: "webhook " + h.ID + " is suspended", Remedy: "take it over with `paddock webhook set " + h.ID + " --url URL`"}
		}
		e := eventdb.Event{Cursor: eventdb.Cursor{ID: uuid.NewString()}, At: tx.Now, Owner: h.Owner, Type: client.EventWebhookTest, Subject: h.ID}
		if hasE2BPayload(h) { // whose subject is a sandbox
			e.E2BType, e.Subject = e.Type, ""
		}
		test = round{hook: h, at: tx.Now, pending: []eventdb.Pending{{Event: e}}}
		return audit.Record(audit.For(ctx, h.Owner), tx, audit.ActionWebhookTest, h.ID, "event", e.ID)
	})
	if err != nil {
		return resp, err
	}
	attempts, err := svc.sendAll(r.Context(), test)
	if err != nil {
		return resp, err
	}
	return client.WebhookTestResponse{Envelope: httpapi.OK(r, ""), Delivery: viewAttempt(r.Context(), svc.feed.Viewer(r.Context()), attempts[0])}, nil
}
