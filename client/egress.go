package client

import (
	"context"
	"net/http"
)

// InjectRule sets a header on a sandbox's HTTPS requests to a domain. The host adds
// it, so the sandbox never has its value. A rule allows no traffic.
type InjectRule struct {
	Domain string `json:"domain" api:"required"` // such as example.com or *.example.com
	Header string `json:"header" api:"required"` // name of the header to set, or ?NAME for a query parameter
	// Value is text in which ${secrets.NAME} stands for a [Secret]. "Basic USER:PASSWORD" is sent in base64. The server encrypts
	// literal text and returns it as ${sealed.DATA}, which is valid only in the same rule.
	Value   string   `json:"value" api:"required"`
	Methods []string `json:"methods,omitempty"` // limits the rule to these HTTP methods
	Paths   []string `json:"paths,omitempty"`   // limits the rule to these paths, each exact or a prefix followed by *
}

// Values of [EgressEntry.Verdict].
const (
	EgressAllowed = "allowed"
	EgressBlocked = "blocked"
	EgressFailed  = "failed"
)

// Values of [EgressEntry.Download].
const (
	DownloadMissed = "missed" // the recording lacks the response, or cannot have it
	DownloadFailed = "failed" // the recording is damaged or full, or the log may be incomplete
)

// EgressEntry sums up a sandbox's traffic to one destination with one verdict.
type EgressEntry struct {
	Name     string `json:"name"`             // a domain or an address, chosen by the sandbox
	Port     int32  `json:"port"`             // the destination's port; 0 for a DNS query
	Protocol string `json:"protocol"`         // dns, tcp, udp, icmp or other
	Verdict  string `json:"verdict"`          // EgressAllowed, EgressBlocked or EgressFailed
	Reason   string `json:"reason,omitempty"` // why it was blocked or failed
	// AllowOut is the entry of [NetworkConfig.AllowOut] that would allow blocked traffic, if any.
	AllowOut      string   `json:"allow_out,omitempty"`
	Count         int64    `json:"count"`             // number of connections, requests or queries
	SentBytes     int64    `json:"sent_bytes"`        // traffic from the sandbox
	ReceivedBytes int64    `json:"received_bytes"`    // traffic to the sandbox
	Secrets       []string `json:"secrets,omitempty"` // names of the secrets that were injected
	FirstAt       string   `json:"first_at"`          // time of the first event
	LastAt        string   `json:"last_at"`           // time of the latest event
	// Download is DownloadMissed or DownloadFailed if the sandbox records or replays its downloads, and this one did not work.
	Download string `json:"download,omitempty"`
	URL      string `json:"url,omitempty"` // of such a download, without its query; empty if it is not known
}

// EgressLog is the record of a sandbox's outbound traffic.
type EgressLog struct {
	Entries []EgressEntry `json:"entries"` // the destinations, the most recently used last
	Dropped int64         `json:"dropped"` // events that the size limit has displaced
}

// EgressLogResponse contains an egress log.
type EgressLogResponse struct {
	Envelope
	EgressLog
}

// SandboxEgress returns the egress log of a running or paused sandbox.
func (c *Client) SandboxEgress(ctx context.Context, id string) (*EgressLog, error) {
	resp, err := callFor[EgressLogResponse](ctx, c, http.MethodGet, query{"sandbox_id": {id}}.on("/cube/sandbox/egress"), nil)
	if err != nil {
		return nil, err
	}
	return &resp.EgressLog, nil
}

// Values of [EgressSettings.DomainFilter].
const (
	DomainFilterNames     = "names"     // by Host and SNI, on ports 80 and 443
	DomainFilterAddresses = "addresses" // by resolved address, on all ports
)

// EgressSettings describes how an installation filters outbound traffic.
type EgressSettings struct {
	Envelope
	DomainFilter string `json:"domain_filter"` // how new policies enforce domains: by DomainFilterNames or by DomainFilterAddresses
}

// EgressSettings returns the settings that are in effect.
func (c *Client) EgressSettings(ctx context.Context) (EgressSettings, error) {
	return callFor[EgressSettings](ctx, c, http.MethodGet, "/cube/egress", nil)
}
