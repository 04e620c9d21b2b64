package spec

import (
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
