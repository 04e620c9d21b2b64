// Package jobs contains the cubelet's background loops. Each is a type that decides when to act, and
// reaches the host only through its fields. A job holds no lock while it calls them.
package jobs

import (
	"context"
	"time"
)

// Sandbox is a job's view of one sandbox at the start of a pass.
type Sandbox struct {
	ID       string
	LogPath  string
	ExitedAt time.Time // zero unless it has exited

	Stopped  func() bool // whether it has stopped running by now
	Autosave func(context.Context) error
	Remove   func(reason string)
}
