package webhooks

import (
	"context"
	"fmt"
	"net/http"
	"time"
	"uuid"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
)

// A tenant can start testBurst tests at once, and regains one in each testInterval. The database counts them for all
// masters. A test ends after requestTimeout, so these also limit a tenant to 12 open tests.
const (
	testBurst    = 10
	testInterval = 6 * time.Second
)

// countTest charges a test to the caller's tenant, so that a webhook's owner cannot use up the operator's tests.
func countTest(ctx context.Context, tx *store.Tx) error {
	wait, err := eventdb.CountWebhookTest(ctx, tx, auth.PrincipalOf(ctx).Tenant, testBurst, testInterval)
	if err != nil || wait == 0 {
		return err
	}
	return &fault.Error{
		Code:    fault.TooManyRequests,
		Message: fmt.Sprintf("a tenant can test its webhooks %d times at once, and then once every %s", testBurst, testInterval),
		Remedy:  "try again in " + (wait.Truncate(time.Second) + time.Second).String(),
	}
}

// serveTest sends one event that is not in the log, as a delivery would. It changes nothing of the webhook.
func (svc *Service) serveTest(r *http.Request) (resp client.WebhookTestResponse, _ error) {
	var test round
	err := svc.change(r, func(ctx context.Context, tx *store.Tx, h eventdb.Webhook) error {
		if stopped, err := suspended(ctx, tx, h.Maker); err != nil {
			return err
		} else if stopped {
			return &fault.Error{Code: fault.StateConflict, Message: "webhook " + h.ID + " is suspended", Remedy: "take it over with `paddock webhook set " + h.ID + " --url URL`"}
		}
		if err := countTest(ctx, tx); err != nil {
			return err
		}
		e := eventdb.Event{Cursor: eventdb.Cursor{ID: uuid.New().String()}, At: tx.Now, Owner: h.Owner, Type: client.EventWebhookTest, Subject: h.ID}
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
