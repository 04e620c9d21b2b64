package client

import (
	"context"
	"net/http"
	"time"
)

// PauseRequest pauses a sandbox.
type PauseRequest struct {
	RequestID       string `json:"requestID"`            // returned in the response, to identify the request
	SandboxID       string `json:"sandbox_id,omitempty"` // the sandbox's ID
	LegacySandboxID string `json:"sandboxID,omitempty"`  // legacy name of SandboxID
	// Memory saves memory as well as files, so that processes continue after a
	// resume. Nil means true if the runtime supports it.
	Memory *bool `json:"memory,omitempty"`
	// Durable waits until the saved state is in the object store, also if the sandbox
	// was already paused. After "not_durable" the sandbox is paused on its host.
	Durable bool `json:"durable,omitempty"`
}

// PauseSandbox saves a sandbox to its host's disk and releases its CPU and
// memory. It returns when the state is saved. Pausing a paused sandbox succeeds.
func (c *Client) PauseSandbox(ctx context.Context, r PauseRequest) (*Sandbox, error) {
	return c.callForSandbox(ctx, http.MethodPost, "/cube/sandbox/pause", r)
}

// ResumeRequest resumes a paused sandbox.
type ResumeRequest struct {
	RequestID       string `json:"requestID"`            // returned in the response, to identify the request
	SandboxID       string `json:"sandbox_id,omitempty"` // the sandbox's ID
	LegacySandboxID string `json:"sandboxID,omitempty"`  // legacy name of SandboxID
	Timeout         *int64 `json:"timeout,omitempty"`    // new idle timeout in seconds; -1 means none
	Reason          string `json:"reason,omitempty"`     // "traffic" resumes the sandbox only if it has [Sandbox.AutoResume]
	// FilesOnly starts the sandbox from its saved files and discards its saved memory.
	FilesOnly bool `json:"files_only,omitempty"`
	// AllowOutdated lets a sandbox whose host was lost, or has damaged state, resume from a copy that is older
	// than its latest writes. Its volumes return to the same time.
	AllowOutdated bool `json:"allow_outdated,omitempty"`
}

// ResumeSandbox resumes a paused sandbox and waits until it is ready for use. It
// first waits for a pause in progress. Resuming a running sandbox succeeds.
func (c *Client) ResumeSandbox(ctx context.Context, r ResumeRequest) (*Sandbox, error) {
	return c.callForSandbox(ctx, http.MethodPost, "/cube/sandbox/resume", r)
}

// SandboxUpdateRequest changes a sandbox. Each field that is set replaces
// the whole current value.
type SandboxUpdateRequest struct {
	RequestID       string             `json:"requestID"`                                   // returned in the response, to identify the request
	SandboxID       string             `json:"sandbox_id,omitempty"`                        // the sandbox's ID
	LegacySandboxID string             `json:"sandboxID,omitempty"`                         // legacy name of SandboxID
	LegacyAction    string             `json:"action,omitempty"`                            // "pause" or "resume"; excludes the fields below
	Network         *NetworkConfig     `json:"cube_network_config,omitempty" strict:"true"` // the new network policy, including its injection rules
	Ports           *[]int32           `json:"exposed_ports,omitempty"`                     // the new ports; an empty list closes all but the guest's
	AddPort         int32              `json:"add_exposed_port,omitempty"`                  // a port to expose besides the current ones; excludes Ports
	Labels          *map[string]string `json:"labels,omitempty"`                            // the new labels
}

// UpdateSandbox changes a sandbox's network policy, exposed ports or labels.
func (c *Client) UpdateSandbox(ctx context.Context, r SandboxUpdateRequest) (*Sandbox, error) {
	return c.callForSandbox(ctx, http.MethodPost, "/cube/sandbox/update", r)
}

// Actions to take when a sandbox's idle timeout expires.
const (
	OnTimeoutKill  = "kill"
	OnTimeoutPause = "pause"
)

// TimeoutRequest sets a sandbox's idle timeout.
type TimeoutRequest struct {
	RequestID       string `json:"requestID"`              // returned in the response, to identify the request
	SandboxID       string `json:"sandbox_id,omitempty"`   // the sandbox's ID
	LegacySandboxID string `json:"sandboxID,omitempty"`    // legacy name of SandboxID
	Timeout         int64  `json:"timeout" api:"required"` // seconds; -1 means none; 0 pauses it now, and needs OnTimeoutPause
	OnTimeout       string `json:"on_timeout,omitempty"`   // OnTimeoutKill or OnTimeoutPause; empty means unchanged
	AutoResume      *bool  `json:"auto_resume,omitempty"`  // resume the paused sandbox when traffic arrives; nil means unchanged
}

// Seconds rounds d to seconds for a timeout field. A positive d becomes at least
// 1, because 0 is no timeout that a sandbox can have. A negative d becomes -1, which means no timeout.
func Seconds(d time.Duration) int64 {
	if d <= 0 {
		return max(int64(d), -1)
	}
	return max(int64(d.Round(time.Second)/time.Second), 1)
}

// SetSandboxTimeout sets a sandbox's idle timeout, counted from now.
func (c *Client) SetSandboxTimeout(ctx context.Context, r TimeoutRequest) (*Sandbox, error) {
	return c.callForSandbox(ctx, http.MethodPost, "/cube/sandbox/timeout", r)
}

// RefreshRequest keeps a sandbox from expiring for at least Duration.
type RefreshRequest struct {
	RequestID       string `json:"requestID"`            // returned in the response, to identify the request
	SandboxID       string `json:"sandbox_id,omitempty"` // the sandbox's ID
	LegacySandboxID string `json:"sandboxID,omitempty"`  // legacy name of SandboxID
	Duration        int64  `json:"duration,omitempty"`   // seconds, at most 3600; 0 means the sandbox's timeout
}

// RefreshSandbox records activity on a sandbox, which postpones its idle timeout.
func (c *Client) RefreshSandbox(ctx context.Context, r RefreshRequest) (*Sandbox, error) {
	return c.callForSandbox(ctx, http.MethodPost, "/cube/sandbox/refresh", r)
}

// RotateTokensRequest replaces a sandbox's tokens.
type RotateTokensRequest struct {
	RequestID string `json:"requestID,omitempty"`       // returned in the response, to identify the request
	SandboxID string `json:"sandbox_id" api:"required"` // the sandbox's ID
}

// RotateSandboxTokens replaces the AccessToken and the TrafficToken of a running or
// paused sandbox, and returns the sandbox with the new ones. Each call makes new tokens.
func (c *Client) RotateSandboxTokens(ctx context.Context, r RotateTokensRequest) (*Sandbox, error) {
	return c.callForSandbox(ctx, http.MethodPost, "/cube/sandbox/rotate-tokens", r)
}
