package e2b

import (
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// idlePauseKey is the metadata with which E2B's SDKs ask for an idle pause.
const idlePauseKey = "paddock-idle-pause"

// idlePause returns the idle_pause_ms of a create.
func idlePause(metadata map[string]string) (int64, error) {
	text, given := metadata[idlePauseKey]
	if !given {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	switch {
	case err != nil:
		return 0, fault.New(fault.InvalidInput, "metadata %s %.64q: must be a duration, such as 1s", idlePauseKey, text)
	case d == 0:
		return -1, nil
	}
	return d.Milliseconds(), sandbox.CheckIdlePause(d)
}
