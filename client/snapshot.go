package client

import (
	"context"
	"net/http"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

var snapshotIDForm = lazyregexp.New(`^snap-[0-9a-f]{24}$`)

// Snapshot is the saved state of a sandbox, stored on that sandbox's host.
type Snapshot struct {
	SnapshotID string `json:"snapshot_id"`      // the snapshot's ID
	Tenant     string `json:"tenant,omitempty"` // name of its owner
	Name       string `json:"name,omitempty"`   // its name, which stands for its ID unless another snapshot of the tenant has it too
	Status     string `json:"status"`           // such as CREATING, READY or FAILED
	SandboxID  string `json:"sandbox_id"`       // the sandbox that it was taken of
	TemplateID string `json:"template_id"`      // the template's ID
	HostID     string `json:"host_id"`          // the host's ID
	Driver     string `json:"driver,omitempty"` // the runtime: runsc, oci or microvm
	Memory     bool   `json:"memory"`           // the snapshot includes memory
	SizeBytes  int64  `json:"size_bytes"`       // its size on the host; pages that snapshots share count for the oldest
	Error      string `json:"error,omitempty"`  // why it failed, or the unrepaired damage of a READY snapshot
	CreatedAt  string `json:"created_at"`       // when it was created
	// Durable describes its copy in the object store. It is nil if there is none.
	Durable *Durability `json:"durable,omitempty"`
}

// SnapshotRequest takes a snapshot of a sandbox.
type SnapshotRequest struct {
	RequestID string `json:"requestID"`                 // an idempotency key: repeating it returns the first result
	SandboxID string `json:"sandbox_id" api:"required"` // the sandbox's ID
	Name      string `json:"name,omitempty"`            // a name that later calls can pass in place of the ID; it need not be unique
	Memory    *bool  `json:"memory,omitempty"`          // include memory as well as files; nil means true if the runtime supports it
	Durable   bool   `json:"durable,omitempty"`         // wait until the snapshot is in the object store
}

// SnapshotResponse contains one snapshot.
type SnapshotResponse struct {
	Envelope `schema:"SnapshotAnswer"`
	Snapshot *Snapshot `json:"snapshot,omitempty"` // the snapshot
}

// CreateSnapshot saves the state of a sandbox, which keeps running. It returns
// when the snapshot is ready.
func (c *Client) CreateSnapshot(ctx context.Context, r SnapshotRequest) (*Snapshot, error) {
	r.RequestID = c.idempotencyKey(r.RequestID)
	resp, err := callFor[SnapshotResponse](ctx, c, http.MethodPost, "/cube/sandbox/snapshot", r)
	return resp.Snapshot, err
}

// GetSnapshot returns the snapshot with an ID or name.
func (c *Client) GetSnapshot(ctx context.Context, id string) (*Snapshot, error) {
	resp, err := callFor[SnapshotResponse](ctx, c, http.MethodGet, query{"snapshot_id": {id}}.on("/cube/snapshot"), nil)
	return resp.Snapshot, err
}

// SnapshotListResponse contains a page of snapshots, in order of creation.
type SnapshotListResponse struct {
	Envelope `schema:"SnapshotListAnswer"`
	Data     []Snapshot `json:"data"`           // the snapshots
	Next     string     `json:"next,omitempty"` // cursor of the next page; empty on the last
}

// ListSnapshots returns the snapshots of a sandbox, or all snapshots if
// sandboxID is empty.
func (c *Client) ListSnapshots(ctx context.Context, sandboxID string) ([]Snapshot, error) {
	return allPages("", func(cursor string) ([]Snapshot, string, error) {
		page, err := callFor[SnapshotListResponse](ctx, c, http.MethodGet, query{"sandbox_id": {sandboxID}}.set("cursor", cursor).on("/cube/snapshots"), nil)
		return page.Data, page.Next, err
	})
}

// SnapshotQuery filters a list of snapshots. Zero fields match all snapshots.
type SnapshotQuery struct {
	SandboxID  string
	Tenant     string // name or ID; for operator keys, which otherwise list all tenants
	Own        bool   // only those of the key's own tenant
	NamePrefix string
	Limit      int    // page size; 0 lets the server choose
	Cursor     string // Next of the previous page
}

// ListSnapshotsPage returns one page of the snapshots that match q.
func (c *Client) ListSnapshotsPage(ctx context.Context, q SnapshotQuery) (SnapshotListResponse, error) {
	params := query{}.set("tenant", q.Tenant).set("sandbox_id", q.SandboxID).set("name_prefix", q.NamePrefix).set("cursor", q.Cursor).limit(max(q.Limit, 0))
	return callFor[SnapshotListResponse](ctx, c, http.MethodGet, params.flag("own", q.Own).on("/cube/snapshots"), nil)
}

// SnapshotDeleteRequest deletes a snapshot.
type SnapshotDeleteRequest struct {
	RequestID  string `json:"requestID"`                  // returned in the response, to identify the request
	SnapshotID string `json:"snapshot_id" api:"required"` // the snapshot's ID or name
}

// DeleteSnapshot deletes the snapshot with an ID or name. Sandboxes created from it are not affected.
// An unreachable host removes the data later.
func (c *Client) DeleteSnapshot(ctx context.Context, id string) error {
	if !snapshotIDForm.MatchString(id) { // a retry by name could delete a second snapshot
		s, err := c.GetSnapshot(ctx, id)
		if err != nil {
			return err
		}
		if s != nil {
			id = s.SnapshotID
		}
	}
	return c.remove(ctx, "/cube/snapshot", SnapshotDeleteRequest{SnapshotID: id}, fault.SnapshotNotFound)
}

// RollbackRequest restores a sandbox to one of its own snapshots.
type RollbackRequest struct {
	RequestID  string `json:"requestID"`                  // returned in the response, to identify the request
	SandboxID  string `json:"sandbox_id" api:"required"`  // the sandbox's ID
	SnapshotID string `json:"snapshot_id" api:"required"` // the ID or name of a snapshot of this sandbox, or of the one that it was created from
}

// RollbackSandbox restores a sandbox to a snapshot and waits until it is ready for use.
func (c *Client) RollbackSandbox(ctx context.Context, r RollbackRequest) (*Sandbox, error) {
	return c.callForSandbox(ctx, http.MethodPost, "/cube/sandbox/rollback", r)
}

// CloneRequest copies a sandbox.
type CloneRequest struct {
	RequestID string `json:"requestID"`                 // an idempotency key: repeating it returns the first result
	SandboxID string `json:"sandbox_id" api:"required"` // the sandbox's ID
	Count     int    `json:"count,omitempty"`           // number of copies; 0 means 1
	Memory    *bool  `json:"memory,omitempty"`          // include memory as well as files; nil means true if the runtime supports it
	Timeout   *int64 `json:"timeout,omitempty"`         // timeout of the copies, in seconds; -1 means none, and nil the sandbox's current one
	Mode      string `json:"mode,omitempty"`            // BatchAll, the default, or BatchBestEffort

	OnTimeout   string `json:"on_timeout,omitempty"`    // OnTimeoutKill or OnTimeoutPause; empty means the sandbox's current action
	AutoResume  *bool  `json:"auto_resume,omitempty"`   // resume a paused copy when traffic arrives; nil means the sandbox's current setting
	IdlePauseMS int64  `json:"idle_pause_ms,omitempty"` // idle pause of the copies, at least 100; -1 means none, and 0 the sandbox's
	// PausedRetention is as in a create. The copies do not inherit the sandbox's.
	PausedRetention int64 `json:"paused_retention,omitempty"`
}

// CloneSandbox creates sandboxes from the current state of another.
func (c *Client) CloneSandbox(ctx context.Context, r CloneRequest) (SandboxBatchResponse, error) {
	r.RequestID = c.idempotencyKey(r.RequestID)
	return callFor[SandboxBatchResponse](ctx, c, http.MethodPost, "/cube/sandbox/clone", r)
}

// CommitRequest builds a template from the files of a sandbox or a snapshot.
// Exactly one of SandboxID and SnapshotID must be set.
type CommitRequest struct {
	RequestID  string `json:"requestID"`             // an idempotency key: repeating it returns the first result
	SandboxID  string `json:"sandbox_id,omitempty"`  // the sandbox's ID
	SnapshotID string `json:"snapshot_id,omitempty"` // the snapshot's ID or name
	Alias      string `json:"alias,omitempty"`       // a name for the template, which moves from any other template when this one is ready
	// Image replaces the configuration of the source's image, and the start command, variables, directory and probe of its template.
	Image *CommitImage `json:"image,omitempty"`
}

// CommitImage describes the image that a commit makes.
type CommitImage struct {
	Config  string   `json:"config" api:"required"`       // the object "config" of an OCI image's configuration, in JSON
	Exclude []string `json:"exclude,omitempty" max:"256"` // absolute paths that are left out, with all that is below them
}

// Commit submits the build of a template from a sandbox or a snapshot, and
// returns its job without waiting for it. See [Client.WaitForJob].
func (c *Client) Commit(ctx context.Context, r CommitRequest) (*Job, error) {
	return c.callForJob(ctx, http.MethodPost, "/cube/sandbox/commit", r)
}
