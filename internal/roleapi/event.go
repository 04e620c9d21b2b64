package roleapi

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// The paths of events and webhooks.
const (
	PathEvents   = "/cube/events"
	PathWebhooks = "/cube/webhooks"
)

// E2BEventTypes are the values of an event's E2BType.
var E2BEventTypes = []string{
	"sandbox.lifecycle.created", "sandbox.lifecycle.updated", "sandbox.lifecycle.paused",
	"sandbox.lifecycle.resumed", "sandbox.lifecycle.checkpointed", "sandbox.lifecycle.killed",
}

// IsE2BEventType reports whether name is one of E2BEventTypes.
func IsE2BEventType(name string) bool { return slices.Contains(E2BEventTypes, name) }

// E2BEvent is the payload of E2B's webhooks.
type E2BEvent struct {
	ID          string         `json:"id"`
	Version     string         `json:"version"`
	Type        string         `json:"type"`
	Timestamp   string         `json:"timestamp"`
	Data        map[string]any `json:"event_data"`
	SandboxID   string         `json:"sandbox_id"`
	ExecutionID string         `json:"sandbox_execution_id"`
	TemplateID  string         `json:"sandbox_template_id"`
	BuildID     string         `json:"sandbox_build_id"`
	TeamID      string         `json:"sandbox_team_id"`
}

var e2bKillReasons = map[sandbox.Cause]string{sandbox.CauseRequest: "request", sandbox.CauseTimeout: "timeout", sandbox.CauseDrain: "admin", sandbox.CauseLost: "orphaned"}

// E2BEventOf translates an event that has an E2BType.
func E2BEventOf(e client.Event) E2BEvent {
	labels := map[string]string{}
	maps.Copy(labels, e.Labels)
	data := map[string]any{"sandbox_metadata": labels}
	if at := e.Detail["expires_at"]; at != "" {
		data["set_timeout"] = at
	}
	if e.E2BType == "sandbox.lifecycle.killed" {
		cause := cmp.Or(sandbox.Cause(e.Detail["cause"]), sandbox.ReadEnding(e.Reason))
		data["kill_reason"] = cmp.Or(e2bKillReasons[cause], "unknown")
	}
	if since := e.Detail["running_since"]; since != "" {
		number := func(name string) int64 {
			n, _ := strconv.ParseInt(e.Detail[name], 10, 64) // written together with running_since
			return n
		}
		data["execution"] = map[string]any{"started_at": since, "vcpu_count": (number("milli_cpu") + 999) / 1000, "memory_mb": number("mem_bytes") >> 20, "execution_time": number("running_ms")}
	}
	template := e.Detail["template_id"]
	return E2BEvent{
		ID: e.ID, Version: "v2", Type: e.E2BType, Timestamp: e.At, Data: data,
		SandboxID: e.Subject, ExecutionID: e.Subject, TemplateID: template, BuildID: template, TeamID: e.TenantID,
	}
}

// WebhookBody returns what a webhook with these types receives for e.
func WebhookBody(types []string, e client.Event) ([]byte, error) {
	if slices.ContainsFunc(types, IsE2BEventType) {
		return json.Marshal(E2BEventOf(e))
	}
	return json.Marshal(e)
}
