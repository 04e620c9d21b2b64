package e2b

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

type webhookInfo struct {
	ID        string   `json:"id"`
	TeamID    string   `json:"teamId"`
	Name      string   `json:"name"`
	URL       string   `json:"url"`
	Events    []string `json:"events"`
	Enabled   bool     `json:"enabled"`
	CreatedAt string   `json:"createdAt"`
}

func webhookOf(h client.Webhook) webhookInfo {
	return webhookInfo{h.WebhookID, h.TenantID, h.Name, h.URL, h.Types, h.Enabled, h.CreatedAt}
}

// isE2BWebhook reports whether this API shows a webhook. The others have events that it cannot describe.
func isE2BWebhook(h client.Webhook) bool { return slices.ContainsFunc(h.Types, roleapi.IsE2BEventType) }

// onWebhook passes the webhook that the path names to serve.
func onWebhook(serve func(*call, client.Webhook) error) func(*call) error {
	return func(c *call) error {
		h, err := c.api.GetWebhook(c.ctx, c.r.PathValue("webhook"))
		if err != nil || !isE2BWebhook(h) {
			return cmp.Or(err, fault.New(fault.WebhookNotFound, "webhook %s has none of E2B's event types", h.WebhookID))
		}
		return serve(c, h)
	}
}

func (c *call) readWebhook() (s client.WebhookSettings, _ error) {
	var in struct {
		Name    *string   `json:"name"`
		URL     *string   `json:"url"`
		Events  *[]string `json:"events"`
		Enabled *bool     `json:"enabled"`
		Secret  *string   `json:"signatureSecret"`
	}
	err := c.read(&in)
	s = client.WebhookSettings{Name: in.Name, URL: in.URL, Types: in.Events, Enabled: in.Enabled, Secret: in.Secret}
	switch {
	case err != nil || in.Events == nil:
		return s, err
	case len(*in.Events) == 0:
		return s, fault.New(fault.InvalidInput, "events: must not be empty")
	}
	return s, checkEventTypes(*in.Events)
}

func (c *call) createWebhook() error {
	s, err := c.readWebhook()
	if err != nil || s.Types == nil || s.Secret == nil {
		return cmp.Or(err, fault.New(fault.InvalidInput, "a webhook needs url, events and signatureSecret"))
	}
	h, err := c.api.CreateWebhook(c.ctx, s)
	if err != nil {
		return c.unrepeatable(err)
	}
	return c.reply(http.StatusCreated, webhookOf(h))
}

func (c *call) listWebhooks() error {
	all, err := c.api.ListWebhooks(c.ctx)
	if err != nil {
		return err
	}
	list := []webhookInfo{}
	for _, h := range all {
		if isE2BWebhook(h) {
			list = append(list, webhookOf(h))
		}
	}
	return c.reply(http.StatusOK, list)
}

func (c *call) getWebhook(h client.Webhook) error { return c.reply(http.StatusOK, webhookOf(h)) }

func (c *call) updateWebhook(h client.Webhook) error {
	s, err := c.readWebhook()
	if err == nil {
		h, err = c.api.UpdateWebhook(c.ctx, h.WebhookID, s)
	}
	if err != nil {
		return err
	}
	return c.getWebhook(h)
}

// deleteWebhook responds with 200 and no body.
func (c *call) deleteWebhook(h client.Webhook) error { return c.api.DeleteWebhook(c.ctx, h.WebhookID) }

// deliveryPeriod reads the parameters start and end. An absent one is zero.
func (c *call) deliveryPeriod() (start, end time.Time, err error) {
	for name, into := range map[string]*time.Time{"start": &start, "end": &end} {
		if given := c.query(name); given != "" && into.UnmarshalText([]byte(given)) != nil {
			err = fault.New(fault.InvalidInput, "%s %.40q: must be a time in RFC 3339", name, given)
		}
	}
	return start, end, err
}

func orNull[T comparable](v T) *T {
	if v == *new(T) {
		return nil
	}
	return &v
}

// deliveryGroup has the attempts of one event within a page.
type deliveryGroup struct {
	EventID   string           `json:"eventId"`
	EventType string           `json:"eventType"`
	SandboxID string           `json:"sandboxId"`
	Attempts  []map[string]any `json:"attempts"`
}

func (c *call) listDeliveries(h client.Webhook) error {
	limit, errLimit := c.number("limit", 25, 1, maxPage)
	ascending, errOrder := c.orderAsc()
	start, end, errPeriod := c.deliveryPeriod()
	q := client.DeliveryQuery{Types: c.queryList("eventType"), Since: start, Until: end, OldestFirst: ascending, Limit: int(limit), Cursor: c.query("cursor")}
	if err := cmp.Or(errLimit, errOrder, errPeriod, checkEventTypes(q.Types)); err != nil {
		return err
	}
	if results := strings.Join(slices.Compact(slices.Sorted(slices.Values(c.queryList("deliveryStatus")))), ","); results != "failed,success" {
		q.Result = results
	}
	list, next, err := c.api.ListWebhookDeliveries(c.ctx, h.WebhookID, q)
	if err != nil {
		return err
	}
	groups := []deliveryGroup{}
	for _, d := range list {
		e, status := d.Event, "success"
		if d.ErrorClass != "" {
			status = "failed"
		}
		body, err := roleapi.WebhookBody(h.Types, e)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(groups, func(g deliveryGroup) bool { return g.EventID == e.ID })
		if i < 0 {
			i, groups = len(groups), append(groups, deliveryGroup{EventID: e.ID, EventType: e.E2BType, SandboxID: e.Subject})
		}
		groups[i].Attempts = append(groups[i].Attempts, map[string]any{
			"id": d.DeliveryID, "teamId": h.TenantID, "webhookId": h.WebhookID, "eventId": e.ID, "sandboxId": e.Subject, "eventType": e.E2BType,
			"status": status, "timestamp": d.At, "durationMs": d.DurationMS, "requestUrl": d.URL, "requestBody": string(body),
			"requestHeaders": fmt.Sprintf(`{"e2b-webhook-id":%q,"e2b-delivery-id":%q}`, h.WebhookID, d.DeliveryID),
			"responseBody":   nil, "responseHeaders": nil, "responseHttpStatusCode": orNull(d.Status), "errorMessage": orNull(d.Error), "errorClass": orNull(d.ErrorClass),
		})
	}
	return c.reply(http.StatusOK, map[string]any{"data": groups, "nextCursor": orNull(next)})
}

func (c *call) webhookStats(h client.Webhook) error {
	start, end, err := c.deliveryPeriod()
	if err != nil {
		return err
	}
	hours, err := c.api.GetWebhookStats(c.ctx, h.WebhookID, cmp.Or(start, cmp.Or(end, time.Now()).Add(-24*time.Hour)), end)
	if err != nil {
		return err
	}
	stats := func(s client.WebhookHour, key string, value any) map[string]any {
		durations := map[string]any{"minimum": s.MinMS, "average": float64(s.SumMS) / float64(max(s.Total, 1)), "maximum": s.MaxMS}
		return map[string]any{"total": s.Total, "failed": s.Failed, "durationMs": durations, key: value}
	}
	var all client.WebhookHour
	buckets := make([]map[string]any, len(hours))
	for i, s := range hours {
		if buckets[i] = stats(s, "timestamp", s.Start); i == 0 || s.MinMS < all.MinMS {
			all.MinMS = s.MinMS
		}
		all.Total, all.Failed, all.SumMS, all.MaxMS = all.Total+s.Total, all.Failed+s.Failed, all.SumMS+s.SumMS, max(all.MaxMS, s.MaxMS)
	}
	return c.reply(http.StatusOK, stats(all, "buckets", buckets))
}
