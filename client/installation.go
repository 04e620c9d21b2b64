package client

import (
	"context"
	"net/http"
)

// Installation describes what an installation's database says about itself.
type Installation struct {
	ID           string       `json:"id"`                    // ties stores and hosts to this database
	Format       int          `json:"format"`                // the newest format of stored data that may be written; below LatestFormat until an upgrade is finalized
	LatestFormat int          `json:"latest_format"`         // the newest format that this release knows
	Suspensions  []Suspension `json:"suspensions,omitempty"` // reasons why deletion is suspended
	Finalized    bool         `json:"finalized"`             // false from an upgrade until it is finalized
	// Processes are the control roles and hosts that are known to be running.
	Processes []RoleProcess `json:"processes,omitempty"`
}

// RoleProcess is a running server of the installation.
type RoleProcess struct {
	Role    string `json:"role"`           // such as "master" or "cubelet"
	Name    string `json:"name,omitempty"` // a host's ID, or the name of a control role's machine
	Version string `json:"version"`        // the release that it runs
	// Outdated is set if it runs an earlier release than a control role, and so prevents finalizing.
	Outdated bool `json:"outdated,omitempty"`
}

// Suspension is a reason why Paddock deletes nothing. A recovery ends it.
type Suspension struct {
	Location string `json:"location"` // a store or a host
	Problem  string `json:"problem"`  // "rewound" or "foreign"
	Message  string `json:"message"`  // explains the problem
}

// InstallationResponse holds the installation.
type InstallationResponse struct {
	Envelope
	Installation Installation `json:"installation"` // its identity, format and processes
}

// Installation returns the installation. It needs the operator's key.
func (c *Client) Installation(ctx context.Context) (Installation, error) {
	resp, err := callFor[InstallationResponse](ctx, c, http.MethodGet, "/cube/installation", nil)
	return resp.Installation, err
}

// FinalizeUpgrade lets the installation write formats that the previous release
// cannot read. It cannot be undone, and fails with "older_version_running" while
// a process of an earlier release is known to be running.
func (c *Client) FinalizeUpgrade(ctx context.Context) (Installation, error) {
	resp, err := callFor[InstallationResponse](ctx, c, http.MethodPost, "/cube/installation/finalize", nil)
	return resp.Installation, err
}

// RecoverRequest brings a restored database up to date with the object store.
type RecoverRequest struct {
	RequestID string `json:"requestID"`         // returned in the response, to identify the request
	DryRun    bool   `json:"dry_run,omitempty"` // report what would be done, and change nothing
	// TakeOver claims the stores and hosts that belong to another database.
	TakeOver bool `json:"take_over,omitempty"`
	// Discard deletes the data in stores that is still unknown afterwards.
	Discard bool `json:"discard,omitempty"`
}

// Values of [RecoveredItem.Action].
const (
	RecoverAdopt   = "adopt"   // the stored state becomes the object's copy
	RecoverDelete  = "delete"  // its user deleted the object after the backup
	RecoverKeep    = "keep"    // it cannot be adopted, and stays in the store
	RecoverDiscard = "discard" // it cannot be adopted, and is deleted
)

// RecoveredItem is a difference between the object store and the database.
type RecoveredItem struct {
	Action string `json:"action"`           // RecoverAdopt, RecoverDelete, RecoverKeep or RecoverDiscard
	Kind   string `json:"kind,omitempty"`   // such as HostItemVolume; empty if the copy is unreadable
	ID     string `json:"id"`               // the object's ID
	Name   string `json:"name,omitempty"`   // its name, if it has one
	Tenant string `json:"tenant,omitempty"` // the tenant that owns it
	AsOf   string `json:"as_of,omitempty"`  // when the state was saved
	Note   string `json:"note,omitempty"`   // explains the action
}

// RecoverResponse lists what a recovery did, or would do.
type RecoverResponse struct {
	Envelope
	Items     []RecoveredItem `json:"items"`               // differences between the store and the database
	Ended     []Suspension    `json:"ended,omitempty"`     // the suspensions that the recovery ends
	Remaining []Suspension    `json:"remaining,omitempty"` // the suspensions that stay
}

// Recover adopts the durable state that is newer than the database, and lets
// Paddock delete data again. It can be repeated.
func (c *Client) Recover(ctx context.Context, req RecoverRequest) (RecoverResponse, error) {
	return callFor[RecoverResponse](ctx, c, http.MethodPost, "/cube/installation/recover", req)
}
