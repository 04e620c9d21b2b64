package client

import (
	"context"
	"net/http"
)

// Values of [Incident.Kind]. Later releases may add others.
const (
	IncidentCrash          = "crash"           // the sandbox's runtime ended unexpectedly, or its host restarted
	IncidentHostLost       = "host_lost"       // its host was removed, or has lost it
	IncidentHostDiskFull   = "host_disk_full"  // its host's disk was full while it ran
	IncidentEgressProxy    = "egress_proxy"    // its host's egress proxy failed or was restarted
	IncidentResolver       = "resolver"        // its host could resolve no name
	IncidentUpstreamProxy  = "upstream_proxy"  // the operator's proxy was unreachable, or refused the host's login
	IncidentMemoryLimit    = "memory_limit"    // it ran out of memory at a limit that its create did not choose
	IncidentDiskLimit      = "disk_limit"      // it filled a disk whose size its create did not choose
	IncidentProcessLimit   = "process_limit"   // it could start no more processes
	IncidentDownloadMissed = "download_missed" // it asked for a download that its recording cannot have or lacks
	IncidentDownloadFailed = "download_failed" // its recording is damaged or full, or a pause cut off a download
)

// Incident is something that Paddock or its surroundings did to a sandbox, once or several times.
type Incident struct {
	// Kind is crash, host_lost, host_disk_full, egress_proxy, resolver, upstream_proxy, memory_limit, disk_limit,
	// process_limit, download_missed or download_failed. Later releases may add values.
	Kind    string `json:"kind"`
	Subject string `json:"subject,omitempty"` // the destination or the URL, if the incident concerns one
	Detail  string `json:"detail"`            // what happened
	Count   int64  `json:"count"`             // how often it happened, at least
	FirstAt string `json:"first_at"`          // when it first happened or was noticed
	LastAt  string `json:"last_at"`           // when it last did
}

// String describes the incident on one line, without its times.
func (i Incident) String() string {
	if i.Subject == "" {
		return i.Kind + ": " + i.Detail
	}
	return i.Kind + ": " + i.Subject + ": " + i.Detail
}

// Incidents lists the incidents of a sandbox.
type Incidents struct {
	List       []Incident `json:"incidents"`            // in the order in which they became known
	Incomplete string     `json:"incomplete,omitempty"` // why the list may lack incidents; empty if it is complete
	Now        string     `json:"now"`                  // when the list was read, by the clock of the sandbox's host
}

// IncidentsResponse contains the incidents of a sandbox.
type IncidentsResponse struct {
	Envelope
	Incidents
}

// SandboxIncidents returns the incidents of a sandbox in any state, also after it has terminated.
// If its host does not respond, a strict call fails with "host_unreachable", and another returns an incomplete list.
func (c *Client) SandboxIncidents(ctx context.Context, id string, strict bool) (*Incidents, error) {
	path := query{"sandbox_id": {id}}.flag("strict", strict).on("/cube/sandbox/incidents")
	resp, err := callFor[IncidentsResponse](ctx, c, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	return &resp.Incidents, nil
}
