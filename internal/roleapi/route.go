package roleapi

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
)

// Paths that proxies call on the master, authenticated by the host token.
const (
	PathRoute       = "/cube/route"
	PathRouteEvents = "/cube/route/events"
	PathRouteWake   = "/cube/route/wake"
	PathRouteKnown  = "/cube/route/known"
)

// A master of 0.6.0 refuses a lookup without this header.
const headerIdlePause = "X-Paddock-Idle-Pause"

// Route holds a sandbox's location and access rules.
type Route struct {
	SandboxID  string  `json:"sandbox_id"`            // the sandbox's ID
	Status     string  `json:"status"`                // RUNNING, PAUSED, TERMINATED...
	Reason     string  `json:"reason,omitempty"`      // why it ended
	Generation int64   `json:"generation"`            // increases with each pause, resume and rollback
	HostID     string  `json:"host_id,omitempty"`     // the host's ID
	HostIP     string  `json:"host_ip,omitempty"`     // the host's IP address
	HostPort   int     `json:"host_port,omitempty"`   // the host's gRPC port, which tunnels to its sandboxes
	SandboxIP  string  `json:"sandbox_ip,omitempty"`  // reachable only from its host
	Ports      []int32 `json:"ports,omitempty"`       // reachable ports besides the guest's; empty means all
	AutoResume bool    `json:"auto_resume,omitempty"` // a request through the proxy resumes it from a pause
	// IdlePause is set if the host must see each request, because it pauses the sandbox when there is none.
	IdlePause bool `json:"idle_pause,omitempty"`
	// TokenSHA256 is the hex digest of the token that requests must present, if any. The guest's port has a
	// separate token.
	TokenSHA256 string `json:"traffic_token_sha256,omitempty"`
	// AccessSHA256 is the hex digest of the guest's token, if it has one.
	AccessSHA256 string `json:"access_token_sha256,omitempty"`
	// GuestNeedsKey is set for a guest that has no token although its create did not
	// opt out of one. The proxy then requires the API key for the guest's port.
	GuestNeedsKey bool `json:"guest_needs_key,omitempty"`
	// MaskHost replaces the Host header of proxied requests. ${PORT} expands to the port.
	MaskHost string `json:"mask_request_host,omitempty"`
	// HostKeySHA256 is the hex digest of the key with which the host joined, if it did.
	HostKeySHA256 string  `json:"host_key_sha256,omitempty"`
	E2B           bool    `json:"e2b,omitempty"`         // the sandbox behaves as E2B's clients expect
	HTTPSPorts    []int32 `json:"https_ports,omitempty"` // ports that speak TLS
}

// RouteAnswer is the response to a route lookup or a wake.
type RouteAnswer struct {
	client.Envelope
	Route *Route `json:"route,omitempty"` // where the sandbox is, and who may reach it
}

// RouteEvents lists the sandboxes whose routes may have changed.
type RouteEvents struct {
	client.Envelope
	Feed string `json:"feed"` // opaque; with Next, the position for the next request
	Next int64  `json:"next"` // the value of after for the next request
	// Reset means that events were missed, so any route may have changed.
	Reset      bool     `json:"reset,omitempty"`
	SandboxIDs []string `json:"sandbox_ids"` // the sandboxes whose routes may have changed
}

// WakeRequest resumes a paused sandbox for incoming traffic, if it allows that.
type WakeRequest struct {
	SandboxID string `json:"sandbox_id" api:"required"` // the sandbox's ID
}

// Route returns the route of a sandbox, even a terminated one. An unknown ID is fault.SandboxNotFound.
func (c *HostClient) Route(ctx context.Context, id string) (Route, error) {
	var resp RouteAnswer
	proxy := c.Repeating(apicall.OnFailover)
	proxy.Prepare = func(r *http.Request) {
		c.Prepare(r)
		r.Header.Set(headerIdlePause, "true")
	}
	if err := proxy.Call(ctx, http.MethodGet, PathRoute+"?sandbox_id="+url.QueryEscape(id), nil, &resp); err != nil || resp.Route == nil {
		return Route{}, err
	}
	return *resp.Route, nil
}

// MaxKnown is the maximum number of IDs in a KnownRequest.
const MaxKnown = 1000

// KnownRequest asks which sandboxes have a route.
type KnownRequest struct {
	SandboxIDs []string `json:"sandbox_ids" api:"required" max:"1000"` // up to 1000 IDs
}

// KnownResponse is the response to a KnownRequest.
type KnownResponse struct {
	client.Envelope
	SandboxIDs []string `json:"sandbox_ids,omitempty"` // those that exist, even if they have terminated
}

// Known returns those of the IDs for which Route would find a sandbox.
func (c *HostClient) Known(ctx context.Context, ids []string) ([]string, error) {
	var resp KnownResponse
	err := c.Repeating(apicall.OnFailover).Call(ctx, http.MethodPost, PathRouteKnown, KnownRequest{SandboxIDs: ids}, &resp)
	return resp.SandboxIDs, err
}

// RouteEvents long-polls for up to wait for the changes after a position in feed. An empty feed starts a
// new subscription.
func (c *HostClient) RouteEvents(ctx context.Context, feed string, after int64, wait time.Duration) (RouteEvents, error) {
	var resp RouteEvents
	err := c.Repeating(apicall.OnFailover).Call(ctx, http.MethodGet, fmt.Sprintf("%s?feed=%s&after=%d&wait=%d", PathRouteEvents, url.QueryEscape(feed), after, int(wait.Seconds())), nil, &resp)
	return resp, err
}

// Wake resumes a paused sandbox that has auto-resume enabled, and returns its route.
func (c *HostClient) Wake(ctx context.Context, id string) (Route, error) {
	var resp RouteAnswer
	if err := c.Repeating(apicall.OnFailover).Call(ctx, http.MethodPost, PathRouteWake, WakeRequest{SandboxID: id}, &resp); err != nil || resp.Route == nil {
		return Route{}, err
	}
	return *resp.Route, nil
}

// GuestToken returns a sandbox's guest token, empty if it has none, on behalf of
// the caller who presented apiKey. A wrong key is fault.Unauthenticated, and a
// read-only key is fault.PermissionDenied.
func (c *HostClient) GuestToken(ctx context.Context, id, apiKey string) (string, error) {
	user := c.Repeating(apicall.OnFailover)
	user.Header, user.Secret = HeaderAPIKey, apiKey
	user.Prepare = func(r *http.Request) {
		Propagate(r)
		r.Header.Set(HeaderRequireWrite, "true")
	}
	var resp client.SandboxResponse
	if err := user.Call(ctx, http.MethodGet, PathSandboxInfo+"?tokens=true&inspect=false&sandbox_id="+url.QueryEscape(id), nil, &resp); err != nil || resp.Sandbox == nil {
		return "", err
	}
	return resp.Sandbox.AccessToken, nil
}

// ReasonTraffic is the reason recorded when the proxy wakes a sandbox.
const ReasonTraffic = "traffic"

// ActivityRequest reports recently used sandboxes to the master. It requires the host token.
type ActivityRequest struct {
	Seen []Seen `json:"seen" api:"required"` // up to 10000 sandboxes
}

// MaxSeen is the maximum number of sandboxes in an ActivityRequest.
const MaxSeen = 10_000

// Seen records that a sandbox was used AgoUS microseconds before the request was sent.
type Seen struct {
	SandboxID string `json:"sandbox_id" api:"required"` // the sandbox's ID
	AgoUS     int64  `json:"at_us_ago"`                 // microseconds since its last use
}

// Activity reports recently used sandboxes.
func (c *HostClient) Activity(ctx context.Context, r ActivityRequest) error {
	return c.Repeating(apicall.OnFailover).Call(ctx, http.MethodPost, PathSandboxActivity, r, nil)
}
