package client

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// Event records a change of a sandbox, template, template job, host or run.
type Event struct {
	ID       string            `json:"id"`                  // a UUID
	Sequence int64             `json:"sequence"`            // position among all events; a later change of an object has a higher one
	Cursor   string            `json:"cursor"`              // continues after this event
	Type     string            `json:"type"`                // the object's kind and its new state, such as "sandbox.terminated"
	At       string            `json:"timestamp"`           // time of the change, in RFC 3339
	Subject  string            `json:"subject"`             // ID of the object
	Tenant   string            `json:"tenant,omitempty"`    // name of the object's owner; empty for a host
	TenantID string            `json:"tenant_id,omitempty"` // ID of that owner
	From     string            `json:"from,omitempty"`      // the previous state, if the state changed
	Reason   string            `json:"reason,omitempty"`    // why it changed, such as "request" or "timeout"
	Detail   map[string]string `json:"detail,omitempty"`    // further facts, such as template_id and host_id
	Labels   map[string]string `json:"labels,omitempty"`    // of a sandbox, except while it starts, pauses, resumes or rolls back
	E2BType  string            `json:"e2b_type,omitempty"`  // the type in E2B's API, if that reports the change
}

// EventQuery selects events. Zero fields match all that the key may see.
type EventQuery struct {
	Types   []string // types such as "sandbox.paused", or kinds such as "sandbox"
	Subject string   // ID of an object
	Own     bool     // only those of the key's own tenant
	Limit   int      // page size; 0 means 100

	After string        // a cursor; lists the events after it, oldest first
	Wait  time.Duration // with After, how long to wait for one: whole seconds, up to a minute

	OldestFirst bool // without After, start at the oldest retained event instead of the newest
	Offset      int  // without After, skip this many
}

// EventsResponse contains a page of events.
type EventsResponse struct {
	Envelope
	Cursor string  `json:"cursor"` // pass it as the parameter after to get the events that are newer than this page
	Data   []Event `json:"data"`   // the events
}

// ListEvents returns a page of events, and the cursor from which newer ones follow.
// It fails with "event_cursor_expired" if events after q.After may be missing.
func (c *Client) ListEvents(ctx context.Context, q EventQuery) (page []Event, cursor string, err error) {
	params := query{"type": q.Types}.set("subject", q.Subject).set("after", q.After).flag("own", q.Own).flag("oldest_first", q.OldestFirst).limit(q.Limit)
	if q.Wait != 0 {
		params = params.set("wait", strconv.Itoa(int(q.Wait/time.Second)))
	}
	if q.Offset != 0 {
		params = params.set("offset", strconv.Itoa(q.Offset))
	}
	resp, err := callFor[EventsResponse](ctx, c, http.MethodGet, params.on("/cube/events"), nil)
	return resp.Data, resp.Cursor, err
}

// FollowEvents calls handle once for each event after the cursor q.After, in order, until ctx
// ends or handle fails. It keeps trying while the masters or their database are unavailable.
func (c *Client) FollowEvents(ctx context.Context, q EventQuery, handle func(Event) error) error {
	if q.After == "" {
		return fault.New(fault.InvalidInput, "following events needs a cursor from ListEvents")
	}
	q.Wait, q.Limit = cmp.Or(q.Wait, 25*time.Second), cmp.Or(q.Limit, 1000)
	for retry := backoff.New(100*time.Millisecond, 5*time.Second); ; {
		page, cursor, err := c.ListEvents(ctx, q)
		if err != nil {
			if fault.Of(err).HTTPStatus() != http.StatusServiceUnavailable || retry.Wait(ctx) != nil {
				return cmp.Or(ctx.Err(), err)
			}
			continue
		}
		for _, e := range page {
			if err := handle(e); err != nil {
				return err
			}
		}
		q.After = cursor
		retry.Reset()
	}
}
