package workspace

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const stopEndTurn = "end_turn"

// recordStopReason stores the stop reason of a turnEnded record. A turn that was cancelled on request has none.
func (t *Thread) recordStopReason(record []byte) {
	var r struct {
		StopReason string `json:"stop_reason"`
	}
	_ = json.Unmarshal(record, &r) // a field of the wrong type counts as missing
	if t.StopReason = cmp.Or(truncate(r.StopReason, 64), stopEndTurn); t.StopReason == "cancelled" && !t.open() {
		t.StopReason = ""
	}
}

// checkLastTurn fails the run of an added agent whose session ended normally, but with its last turn
// unfinished. An earlier turn does not count, because the user has continued after it. The outcome of
// other runs is defined by the control contract.
func (r *Run) checkLastTurn() {
	fail := func(code *fault.Code, message string) {
		r.End, r.Error = AgentFailed, &Failure{code.Name, message, code.Remedy}
	}
	switch t := r.Thread; {
	case r.PluginVersion == "", !r.endedNormally(), t.StopReason == "":
	case r.Error != nil && (r.Error.Code == fault.ModelAnswerCut.Name || r.Error.Code == fault.ModelRefused.Name):
		r.End = AgentFailed // an earlier controller's warning that no later response has cleared
	case t.StopReason == "refusal":
		fail(fault.AgentRefused, "the agent's last turn ended in a refusal")
	case t.StopReason != stopEndTurn:
		fail(fault.AgentStoppedEarly, fmt.Sprintf("the agent's last turn stopped with the reason %q", t.StopReason))
	case len(t.Queued) == 0 && r.Usage.Requests == t.RequestsBefore && r.usesGateway():
		fail(fault.AgentIgnoredPrompt, "the last prompt never reached the model")
	}
}

// usesGateway reports whether the agent is known to send each prompt to the gateway. Under 0.3.0, the API
// could add a custom claude or gemini with any version, and that may call its provider directly.
func (r *Run) usesGateway() bool {
	name := r.AgentName()
	return isKnownAgent(name, r.PluginVersion) && (r.Usage.Requests > 0 || name == "opencode" || name == "codex")
}

// isKnownAgent reports whether `paddock agent add NAME` built the agent from its own recipe, in this
// or an earlier release. A package from a directory has version 0.0.0, whatever its name.
func isKnownAgent(name, version string) bool {
	return slices.Contains([]string{"claude", "codex", "gemini", "opencode"}, name) && !strings.HasPrefix(version, "0.0.0-")
}
