package client

import (
	"context"
	"net/http"
	"time"
)

// AuditEntry records one action that a user requested.
type AuditEntry struct {
	ID        string            `json:"id"`                   // the entry's ID
	Tenant    string            `json:"tenant,omitempty"`     // name of the subject's owner; empty for the operator's tenant
	At        string            `json:"at"`                   // when it happened
	Actor     string            `json:"actor"`                // fingerprint of the API key, and the caller's address
	Action    string            `json:"action"`               // such as "template.delete" or "host.remove"
	Subject   string            `json:"subject"`              // ID or name of the affected object
	RequestID string            `json:"request_id,omitempty"` // the request that caused it
	Detail    map[string]string `json:"detail,omitempty"`     // further facts, which depend on the action
}

// AuditQuery filters the audit log. Zero fields match all entries.
type AuditQuery struct {
	Subject string
	Limit   int    // page size; 0 means 100
	Cursor  string // returned with the previous page

	Action, Actor string    // prefixes
	Search        string    // part of the subject, action, actor, request ID or detail, in any case
	Since, Until  time.Time // inclusive and exclusive
}

// AuditResponse contains a page of the audit log, newest first.
type AuditResponse struct {
	Envelope   `schema:"AuditAnswer"`
	Data       []AuditEntry `json:"data"`                  // the entries
	NextCursor string       `json:"next_cursor,omitempty"` // cursor of the next page; empty on the last
}

// ListAuditPage returns one page of the audit log, newest first, and the cursor
// of the next page, which is empty after the last.
func (c *Client) ListAuditPage(ctx context.Context, q AuditQuery) (page []AuditEntry, next string, err error) {
	params := query{}.set("subject", q.Subject).set("action", q.Action).set("actor", q.Actor).set("q", q.Search).set("cursor", q.Cursor).limit(max(q.Limit, 0))
	path := params.time("since", q.Since).time("until", q.Until).on("/cube/audit")
	resp, err := callFor[AuditResponse](ctx, c, http.MethodGet, path, nil)
	return resp.Data, resp.NextCursor, err
}
