package client

import (
	"context"
	"net/http"
	"net/url"
)

// Values of [RuntimeUse.Kind].
const (
	RuntimeUseRunning  = "running"  // a sandbox that runs on the version
	RuntimeUsePaused   = "paused"   // a paused sandbox whose memory needs it
	RuntimeUseSnapshot = "snapshot" // a snapshot whose memory needs it
)

// Runtime is a version of Paddock's runsc. Saved memory loads only in the version that wrote it.
type Runtime struct {
	Version     string       `json:"version"`                // as runsc reports it
	Retired     bool         `json:"retired"`                // whether it was retired for the whole installation
	InstalledOn []string     `json:"installed_on,omitempty"` // the hosts that start new sandboxes with it
	NeededBy    []RuntimeUse `json:"needed_by"`              // up to 1,000 of the sandboxes and snapshots that need it
	Omitted     int          `json:"omitted,omitempty"`      // how many more need it
}

// RuntimeUse is a sandbox or snapshot that needs a runtime.
type RuntimeUse struct {
	ID     string `json:"id"`                                  // of the sandbox or snapshot
	Kind   string `json:"kind" enum:"running,paused,snapshot"` // how it needs the runtime
	HostID string `json:"node_id,omitempty"`                   // a host that has it; absent if it was found only in the object store
}

// UncheckedHost is a host that did not answer a call about runtimes.
type UncheckedHost struct {
	HostID string `json:"node_id"` // the host's ID
	Reason string `json:"reason"`  // why it did not answer
}

// RuntimeListResponse lists the runtimes of the installation.
type RuntimeListResponse struct {
	Envelope
	Runtimes       []Runtime       `json:"runtimes"`                  // sorted by version
	UncheckedHosts []UncheckedHost `json:"unchecked_hosts,omitempty"` // the list lacks what only these hosts have
}

// ListRuntimes asks every host and the object store's records which runtimes they need. It needs an operator key.
func (c *Client) ListRuntimes(ctx context.Context) (RuntimeListResponse, error) {
	return callFor[RuntimeListResponse](ctx, c, http.MethodGet, "/cube/installation/runtimes", nil)
}

// RuntimeRetireRequest retires a runtime for the whole installation.
type RuntimeRetireRequest struct {
	// Force retires it although sandboxes or snapshots need it, or a host did not answer.
	Force bool `json:"force,omitempty"`
}

// RuntimeRetireResponse describes a retired runtime.
type RuntimeRetireResponse struct {
	Envelope
	Runtime Runtime `json:"runtime"` // with what needed it
	// UncheckedHosts have not confirmed the retirement. A cubelet applies it with its next heartbeat.
	UncheckedHosts []UncheckedHost `json:"unchecked_hosts,omitempty"`
}

// RetireRuntime stops all present and future hosts from restoring memory with a version. Running sandboxes continue, and
// saved files remain. It needs an operator key, and cannot be undone.
func (c *Client) RetireRuntime(ctx context.Context, version string, req RuntimeRetireRequest) (RuntimeRetireResponse, error) {
	return callFor[RuntimeRetireResponse](ctx, c, http.MethodPost, "/cube/installation/runtimes/"+url.PathEscape(version)+"/retire", req)
}
