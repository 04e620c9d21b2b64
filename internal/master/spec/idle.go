package spec

import (
	"bytes"
	"encoding/json"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// CheckIdlePause validates the idle pause of a create.
func CheckIdlePause(r client.SandboxCreateRequest) error {
	least, most := sandbox.MinIdlePause.Milliseconds(), sandbox.MaxIdlePause.Milliseconds()
	switch ms := r.IdlePauseMS; {
	case ms == 0 || ms == -1:
	case ms < least || ms > most:
		return fault.New(fault.InvalidInput, "idle_pause_ms %d: must be %d to %d, or -1 for none", ms, least, most)
	case r.E2B != nil && r.E2B.PauseFilesOnly:
		return fault.New(fault.InvalidInput, "an idle pause saves memory, so it cannot be combined with autoPauseMemory: false")
	}
	return nil
}

// IdlePauseMS returns the idle pause that a sandbox was created with, or 0.
func IdlePauseMS(s sandbox.Sandbox) int64 {
	var r struct {
		MS int64 `json:"idle_pause_ms"`
	}
	if !bytes.Contains(s.Request, []byte(`"idle_pause_ms"`)) || json.Unmarshal(s.Request, &r) != nil {
		return 0
	}
	return max(r.MS, 0)
}
