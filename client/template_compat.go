package client

import (
	"context"
	"net/http"
)

// Compatibility statuses compare the guest agent that a new sandbox would get with the one
// that a build would install now.
const (
	CompatOK      = "OK"      // it would get the current guest
	CompatStale   = "STALE"   // it would get another one, from its host or its template
	CompatUnknown = "UNKNOWN" // its guest version was not recorded
	CompatMissing = "MISSING" // an eligible host does not have the template
)

// CompatResponse contains a compatibility report.
type CompatResponse struct {
	Envelope `schema:"CompatAnswer"`
	Data     CompatReport `json:"data"` // the report
}

// CompatReport gives the compatibility status of all usable templates, newest first.
type CompatReport struct {
	Summary   CompatSummary    `json:"summary"`   // the totals
	Templates []CompatTemplate `json:"templates"` // the status of each template
}

// CompatSummary holds the totals of a [CompatReport].
type CompatSummary struct {
	StaleTemplates  int `json:"stale_templates"`  // templates with a stale replica
	StaleReplicas   int `json:"stale_replicas"`   // replicas that would not get the current guest
	AffectedNodes   int `json:"affected_nodes"`   // hosts with a stale replica
	MissingReplicas int `json:"missing_replicas"` // replicas that eligible hosts lack
	UnknownReplicas int `json:"unknown_replicas"` // replicas whose guest was not recorded
}

// CompatTemplate is the compatibility status of one template. Overall is STALE
// if any replica is stale, otherwise the first UNKNOWN or MISSING status among
// the hosts, otherwise OK.
type CompatTemplate struct {
	TemplateID   string       `json:"template_id"`   // the template's ID
	InstanceType string       `json:"instance_type"` // the host type, such as "cubebox"
	Overall      string       `json:"overall"`       // OK, STALE, UNKNOWN or MISSING
	Nodes        []CompatNode `json:"nodes"`         // its status on each host
}

// CompatNode is the compatibility status of a template on one host. A guest
// version is the SHA-256 digest of the guest's binary.
type CompatNode struct {
	NodeID              string `json:"node_id"`                               // the host's ID
	NodeIP              string `json:"node_ip,omitempty"`                     // the host's IP address
	CompatStatus        string `json:"compat_status"`                         // OK, STALE, UNKNOWN or MISSING
	BoundGuestVersion   string `json:"bound_guest_image_version,omitempty"`   // the guest that a sandbox would get on this host
	CurrentGuestVersion string `json:"current_guest_image_version,omitempty"` // the template center's guest
	CurrentAgentVersion string `json:"current_agent_version,omitempty"`       // the cubelet's version
}

// Values of [CompatRequest.Action].
const (
	// CompatRescan only validates the named hosts, because every report is computed afresh.
	CompatRescan = "rescan"
	// CompatAdopt records the current guest version for a template's replicas that have none.
	CompatAdopt = "adopt_baseline"
)

// CompatRequest applies an action to the compatibility records.
type CompatRequest struct {
	RequestID  string   `json:"requestID"`             // returned in the response, to identify the request
	Action     string   `json:"action" api:"required"` // CompatRescan only validates the hosts; CompatAdopt records the current guest for replicas that have none
	TemplateID string   `json:"template_id,omitempty"` // the template, for CompatAdopt
	NodeIDs    []string `json:"node_ids,omitempty"`    // the hosts, for CompatRescan
	AllNodes   bool     `json:"all_nodes,omitempty"`   // all hosts, instead of NodeIDs
}

// CompatActionResponse is the result of a [CompatRequest].
type CompatActionResponse struct {
	Envelope `schema:"CompatActionAnswer"`
	Updated  int `json:"updated"` // number of replicas changed
}

// GetCompatReport reports which templates contain an outdated guest agent.
func (c *Client) GetCompatReport(ctx context.Context) (CompatReport, error) {
	resp, err := callFor[CompatResponse](ctx, c, http.MethodGet, "/cube/template/compat", nil)
	return resp.Data, err
}

// UpdateCompat applies an action and returns the number of replicas that it changed.
func (c *Client) UpdateCompat(ctx context.Context, r CompatRequest) (int, error) {
	resp, err := callFor[CompatActionResponse](ctx, c, http.MethodPost, "/cube/template/compat", r)
	return resp.Updated, err
}
