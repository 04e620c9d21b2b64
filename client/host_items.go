package client

import (
	"context"
	"net/http"
	"net/url"
)

// The kinds of a HostItem.
const (
	HostItemSandbox  = "sandbox"
	HostItemSnapshot = "snapshot"
	HostItemVolume   = "volume"
)

// HostItem is a sandbox, snapshot or volume whose data is on one host.
type HostItem struct {
	Kind      string `json:"kind"`                 // "sandbox", "snapshot" or "volume"
	ID        string `json:"id"`                   // the object's ID
	Name      string `json:"name,omitempty"`       // its name, if it has one
	Tenant    string `json:"tenant,omitempty"`     // the tenant that owns it
	State     string `json:"state,omitempty"`      // a sandbox's state, such as "paused"
	SizeBytes int64  `json:"size_bytes,omitempty"` // size of the saved state or the volume
	Reason    string `json:"reason,omitempty"`     // why a drain did not move or resume it
	// Durable describes its copy in the object store. It is nil if there is none.
	Durable *Durability `json:"durable,omitempty"`
}

// HostItemsResponse contains the items that a call listed or changed.
type HostItemsResponse struct {
	Envelope
	Data []HostItem `json:"data"` // the items
	// Kept lists the durable items that outlive a removed host. Data then lists the lost ones.
	Kept []HostItem `json:"kept,omitempty"`
}

func (c *Client) callForItems(ctx context.Context, method, path string) ([]HostItem, error) {
	resp, err := callFor[HostItemsResponse](ctx, c, method, path, nil)
	return resp.Data, err
}

// DeregisterHost is RemoveHost, and also returns what was lost with the host.
func (c *Client) DeregisterHost(ctx context.Context, id string, force bool) ([]HostItem, error) {
	return c.callForItems(ctx, http.MethodDelete, query{}.flag("force", force).on(hostPath(id)))
}

// RemoveHostWithReport is RemoveHost, and also returns what outlives the host and what was lost.
func (c *Client) RemoveHostWithReport(ctx context.Context, id string, force bool) (kept, lost []HostItem, err error) {
	resp, err := callFor[HostItemsResponse](ctx, c, http.MethodDelete, query{}.flag("force", force).on(hostPath(id)), nil)
	return resp.Kept, resp.Data, err
}

// ListQuarantined returns the sandboxes, snapshots and volumes that a host has and the database lacks.
func (c *Client) ListQuarantined(ctx context.Context, hostID string) ([]HostItem, error) {
	return c.callForItems(ctx, http.MethodGet, hostPath(hostID)+"/quarantine")
}

// RecoverQuarantined makes a quarantined item usable again. It returns the item and, for a sandbox,
// the volumes that were recovered with it.
func (c *Client) RecoverQuarantined(ctx context.Context, hostID, id string) ([]HostItem, error) {
	return c.callForItems(ctx, http.MethodPost, hostPath(hostID)+"/quarantine/"+url.PathEscape(id))
}

// DeleteQuarantined deletes a quarantined item and its data, and returns the item.
func (c *Client) DeleteQuarantined(ctx context.Context, hostID, id string) ([]HostItem, error) {
	return c.callForItems(ctx, http.MethodDelete, hostPath(hostID)+"/quarantine/"+url.PathEscape(id))
}
