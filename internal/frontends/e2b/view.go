package e2b

import (
	"errors"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	stateRunning = "running"
	statePaused  = "paused"

	// never is the expiry reported for a sandbox without a timeout, since E2B's field is required.
	never = "9999-12-31T23:59:59Z"
)

// statuses lists the master's statuses for each of the states that clients see. A pause shows only once it is complete,
// because a request that is sent during one can be cut off instead of resuming the sandbox.
var statuses = map[string][]string{
	stateRunning: {client.SandboxRunning, client.SandboxPausing, client.SandboxResuming, client.SandboxRollingBack},
	statePaused:  {client.SandboxPaused},
}

func shownState(s *client.Sandbox) string {
	if s.Status == client.SandboxPausing {
		return stateRunning
	}
	return stateOf(s)
}

// stateOf returns the state that decides about calls.
func stateOf(s *client.Sandbox) string {
	if !s.Idle && (s.Status == client.SandboxPaused || s.Status == client.SandboxPausing) {
		return statePaused
	}
	return stateRunning
}

// connection is what a client needs to use a sandbox. It names no domain, so the client keeps the
// one through which it reaches the proxy.
type connection struct {
	TemplateID   string `json:"templateID"`
	SandboxID    string `json:"sandboxID"`
	ClientID     string `json:"clientID"` // required and unused
	Alias        string `json:"alias,omitempty"`
	EnvdVersion  string `json:"envdVersion"`
	CPUCount     int64  `json:"cpuCount"`
	MemoryMB     int64  `json:"memoryMB"`
	AccessToken  string `json:"envdAccessToken,omitempty"`
	TrafficToken string `json:"trafficAccessToken,omitempty"`
}

func connectionOf(s *client.Sandbox) connection {
	return connection{
		TemplateID: s.TemplateID, SandboxID: s.SandboxID, ClientID: "paddock", EnvdVersion: EnvdVersion, AccessToken: s.AccessToken, TrafficToken: s.TrafficToken,
		CPUCount: cores(s.MilliCPU), MemoryMB: s.MemBytes >> 20,
	}
}

type volumeMount struct {
	Name     string `json:"name"`
	Path     string `json:"path"`
	ReadOnly bool   `json:"readOnly,omitempty"` // only CubeSandbox has it
}

type listedSandbox struct {
	connection
	StartedAt    string            `json:"startedAt"`
	EndAt        string            `json:"endAt"`
	MilliCPU     int64             `json:"cpuMilli"` // only CubeSandbox has it
	DiskSizeMB   int64             `json:"diskSizeMB"`
	Metadata     map[string]string `json:"metadata,omitempty"`
	State        string            `json:"state"`
	VolumeMounts []volumeMount     `json:"volumeMounts,omitempty"`
	// The Python SDK requires these two. They are null, because a paused sandbox never expires.
	PausedRetention *int64  `json:"pausedRetentionSeconds"`
	ExpiresAt       *string `json:"expiresAt"`
}

func listedOf(s *client.Sandbox, alias string) listedSandbox {
	out := listedSandbox{
		connection: connectionOf(s), StartedAt: s.CreatedAt, EndAt: s.EndAt, MilliCPU: s.MilliCPU, DiskSizeMB: s.DiskBytes >> 20,
		Metadata: s.Labels, State: shownState(s),
	}
	for _, m := range s.NamedVolumes {
		if m.Downloads == nil {
			out.VolumeMounts = append(out.VolumeMounts, volumeMount{Name: m.Name, Path: m.Path, ReadOnly: m.ReadOnly})
		}
	}
	if out.Alias = alias; out.EndAt == "" {
		out.EndAt = never
	}
	return out
}

// cores rounds a CPU limit up, since E2B counts whole cores.
func cores(milliCPU int64) int64 { return (milliCPU + 999) / 1000 }

type sandboxDetail struct {
	listedSandbox
	Internet  bool          `json:"allowInternetAccess"`
	Network   createNetwork `json:"network"`
	Lifecycle struct {
		AutoResume bool   `json:"autoResume"`
		OnTimeout  string `json:"onTimeout"`
	} `json:"lifecycle"`
}

func detailOf(s *client.Sandbox, alias string) sandboxDetail {
	internet := policyOf(s).AllowInternetAccess
	out := sandboxDetail{listedSandbox: listedOf(s, alias), Internet: internet != nil && *internet, Network: networkOf(s)}
	out.Lifecycle.AutoResume, out.Lifecycle.OnTimeout = s.AutoResume, s.OnTimeout
	return out
}

// aliasOf returns a template's alias, or "" if it has none or is gone.
func (c *call) aliasOf(templateID string) (string, error) {
	t, err := c.api.GetTemplate(c.ctx, templateID)
	if errors.Is(err, fault.TemplateNotFound) {
		return "", nil
	}
	return t.Alias, err
}
