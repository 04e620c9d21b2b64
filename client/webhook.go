package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"time"
)

// Webhook is a URL to which the master posts events.
type Webhook struct {
	WebhookID  string   `json:"webhook_id"`       // a UUID
	TenantID   string   `json:"tenant_id"`        // ID of its owner
	Name       string   `json:"name,omitempty"`   // a description for people
	URL        string   `json:"url"`              // the receiver; a read-only key sees only its scheme and host
	Types      []string `json:"types,omitempty"`  // types or kinds of the events that it gets; none: all
	AllTenants bool     `json:"all_tenants"`      // whether it gets the events of hosts and of every tenant
	Enabled    bool     `json:"enabled"`          // whether events are sent
	Failing    bool     `json:"failing"`          // whether its latest attempts all failed
	Dropped    int64    `json:"dropped"`          // events that expired or ran out of attempts before they were delivered
	CreatedAt  string   `json:"created_at"`       // in RFC 3339
	Secret     string   `json:"secret,omitempty"` // a generated signing secret; only the create returns it

	Tenant    string        `json:"tenant,omitempty"`     // name of its owner
	CreatedBy *WebhookMaker `json:"created_by,omitempty"` // who added it, or last set its URL; absent if release 0.4.0 added it
	Suspended bool          `json:"suspended,omitempty"`  // nothing is sent, because that user is disabled
}

// WebhookMaker is who chose the receiver of a webhook.
type WebhookMaker struct {
	User      string `json:"user,omitempty"`       // the key's user; empty for the server's configured key
	Name      string `json:"name,omitempty"`       // the person of a single sign-on, or "auth.api_key" for the configured key
	KeyID     string `json:"key_id,omitempty"`     // the key's ID; empty for the configured key
	KeyStatus string `json:"key_status,omitempty"` // KeyActive, KeyExpired or KeyRevoked; the webhook outlasts its key
	Operator  bool   `json:"operator,omitempty"`   // whether that is known to be an operator key
}

// WebhookSettings creates or changes a webhook. An absent field keeps its value.
type WebhookSettings struct {
	URL  *string `json:"url,omitempty"`  // an http or https URL; a create requires it
	Name *string `json:"name,omitempty"` // a description of up to 256 bytes
	// Types are event types such as "sandbox.terminated", or kinds such as "run"; none: all.
	// A webhook with E2B's types, such as "sandbox.lifecycle.killed", gets E2B's payload.
	Types *[]string `json:"types,omitempty"`
	// Secret signs the requests: whsec_ and a key in base64, or any other text. By default a create generates one.
	Secret     *string `json:"secret,omitempty"`
	Enabled    *bool   `json:"enabled,omitempty"`     // true by default; when enabled again, it starts with the next event
	AllTenants *bool   `json:"all_tenants,omitempty"` // also send the events of hosts and other tenants; needs an operator key
}

// WebhookResponse contains one webhook.
type WebhookResponse struct {
	Envelope
	Webhook Webhook `json:"webhook"` // its current state
}

// WebhookListResponse contains the webhooks that the caller may see.
type WebhookListResponse struct {
	Envelope
	Data []Webhook `json:"data"` // oldest first
}

const webhooksPath = "/cube/webhooks"

// webhookPath never names the list, even for an empty ID.
func webhookPath(id string) string { return webhooksPath + "/" + url.PathEscape(cmp.Or(id, "-")) }

// CreateWebhook adds a webhook, which gets the events from now on.
func (c *Client) CreateWebhook(ctx context.Context, s WebhookSettings) (Webhook, error) {
	resp, err := callFor[WebhookResponse](ctx, c, http.MethodPost, webhooksPath, s)
	return resp.Webhook, err
}

// UpdateWebhook changes a webhook.
func (c *Client) UpdateWebhook(ctx context.Context, id string, s WebhookSettings) (Webhook, error) {
	resp, err := callFor[WebhookResponse](ctx, c, http.MethodPost, webhookPath(id), s)
	return resp.Webhook, err
}

// GetWebhook returns a webhook, or fails with "webhook_not_found".
func (c *Client) GetWebhook(ctx context.Context, id string) (Webhook, error) {
	resp, err := callFor[WebhookResponse](ctx, c, http.MethodGet, webhookPath(id), nil)
	return resp.Webhook, err
}

// ListWebhooks returns the webhooks of the key's tenant, or for an operator key, of all tenants.
func (c *Client) ListWebhooks(ctx context.Context) ([]Webhook, error) {
	resp, err := callFor[WebhookListResponse](ctx, c, http.MethodGet, webhooksPath, nil)
	return resp.Data, err
}

// DeleteWebhook deletes a webhook and ends its retries.
func (c *Client) DeleteWebhook(ctx context.Context, id string) error {
	return c.call(ctx, http.MethodDelete, webhookPath(id), nil, nil)
}

// WebhookDelivery is one attempt to send an event to a webhook.
type WebhookDelivery struct {
	DeliveryID string `json:"delivery_id"`      // a UUID
	Event      Event  `json:"event"`            // what was sent
	URL        string `json:"url"`              // where it was sent
	At         string `json:"at"`               // when the attempt began, in RFC 3339
	DurationMS int64  `json:"duration_ms"`      // how long it took, in milliseconds
	Status     int    `json:"status,omitempty"` // HTTP status of the response, if there was one
	// ErrorClass is empty for a success, or else http_error, dns_error, timeout, transport_error, request_error or signature_error.
	ErrorClass string `json:"error_class,omitempty"`
	Error      string `json:"error,omitempty"`    // why it failed
	RetryAt    string `json:"retry_at,omitempty"` // earliest time of the event's next attempt, if one is planned
}

// DeliveryQuery filters a webhook's delivery log. Zero fields match all attempts.
type DeliveryQuery struct {
	Result       string    // "success" or "failed"
	Types        []string  // types or kinds of events
	Since, Until time.Time // inclusive and exclusive
	OldestFirst  bool      // the default is newest first
	Limit        int       // page size; 0 means 100
	Cursor       string    // returned with the previous page
}

// WebhookDeliveriesResponse contains a page of a delivery log.
type WebhookDeliveriesResponse struct {
	Envelope
	Data       []WebhookDelivery `json:"data"`                  // the attempts
	NextCursor string            `json:"next_cursor,omitempty"` // empty on the last page
}

// ListWebhookDeliveries returns a page of a delivery log, and the cursor of the next, if any.
func (c *Client) ListWebhookDeliveries(ctx context.Context, id string, q DeliveryQuery) (page []WebhookDelivery, next string, err error) {
	params := query{"type": q.Types}.set("result", q.Result).set("cursor", q.Cursor).time("since", q.Since).time("until", q.Until).flag("oldest_first", q.OldestFirst).limit(q.Limit)
	resp, err := callFor[WebhookDeliveriesResponse](ctx, c, http.MethodGet, params.on(webhookPath(id)+"/deliveries"), nil)
	return resp.Data, resp.NextCursor, err
}

// WebhookHour sums up the delivery attempts of one hour.
type WebhookHour struct {
	Start  string `json:"start"`  // of the hour, in RFC 3339
	Total  int64  `json:"total"`  // number of attempts
	Failed int64  `json:"failed"` // number of failed attempts
	MinMS  int64  `json:"min_ms"` // shortest duration, in milliseconds
	MaxMS  int64  `json:"max_ms"` // longest duration
	SumMS  int64  `json:"sum_ms"` // sum of the durations
}

// WebhookStatsResponse contains a webhook's statistics.
type WebhookStatsResponse struct {
	Envelope
	Data []WebhookHour `json:"data"` // the hours that had attempts, oldest first
}

// GetWebhookStats sums up the attempts between two times, either of which may be zero.
func (c *Client) GetWebhookStats(ctx context.Context, id string, since, until time.Time) ([]WebhookHour, error) {
	resp, err := callFor[WebhookStatsResponse](ctx, c, http.MethodGet, query{}.time("since", since).time("until", until).on(webhookPath(id)+"/stats"), nil)
	return resp.Data, err
}

// RedeliverRequest sends an event to a webhook again.
type RedeliverRequest struct {
	Sequence int64 `json:"sequence" api:"required"` // of a retained event that matches the webhook
}

// RedeliverEvent queues an event for a webhook, with a new series of attempts.
func (c *Client) RedeliverEvent(ctx context.Context, webhookID string, sequence int64) error {
	return c.call(ctx, http.MethodPost, webhookPath(webhookID)+"/redeliver", RedeliverRequest{Sequence: sequence}, nil)
}

// EventWebhookTest is the type of the event that [Client.TestWebhook] sends. It has no sequence number and no cursor.
const EventWebhookTest = "webhook.test"

// WebhookTestResponse contains the result of a test.
type WebhookTestResponse struct {
	Envelope
	Delivery WebhookDelivery `json:"delivery"` // the attempt, which has an error unless the receiver accepted the event
}

// TestWebhook sends one signed event to a webhook, even a disabled one, and waits for the response. A failure
// of the receiver is in the result, and is neither logged nor retried.
func (c *Client) TestWebhook(ctx context.Context, id string) (WebhookDelivery, error) {
	resp, err := callFor[WebhookTestResponse](ctx, c, http.MethodPost, webhookPath(id)+"/test", nil)
	return resp.Delivery, err
}
