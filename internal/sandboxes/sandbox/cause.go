package sandbox

import "cmp"

// Cause is why a sandbox changes its state. Its values are stored, and are the reasons of events.
type Cause string

// The causes.
const (
	CauseRequest Cause = "request"
	CauseTraffic Cause = "traffic" // a use resumed it from an ordinary pause
	CauseIdle    Cause = "idle"    // an idle pause, or the wake-up from one
	CauseTimeout Cause = "timeout"
	CauseDrain   Cause = "drain"
	CauseHost    Cause = "host"   // its host made the change, or the sandbox exited there
	CauseFailed  Cause = "failed" // it did not start
	// CauseLost means that its host or its data was missing. That is no intent to delete: if the data turns up,
	// it is quarantined.
	CauseLost Cause = "lost"
)

// Loss is harm that a sandbox's state has suffered. Sandbox.Reason has the details. Its values are stored.
type Loss string

// The losses.
const (
	LossNone     Loss = ""
	LossCrash    Loss = "crash"    // it crashed, and has only its files
	LossDamage   Loss = "damage"   // a pause or a start met damaged state
	LossSalvaged Loss = "salvaged" // its host has kept what was intact of damaged state
)

// IsDamage reports whether saved state did not match its checksums.
func (l Loss) IsDamage() bool { return l == LossDamage || l == LossSalvaged }

// Why returns the cause of a transition. A create and a rollback record none.
func (t Transition) Why() Cause { return cmp.Or(t.Cause, CauseRequest) }

// Cause returns why the sandbox has ended, or why it is in transition.
func (s Sandbox) Cause() Cause { return s.Lifecycle.Pending.Why() }

// Loss returns the harm that the sandbox's latest transition found.
func (s Sandbox) Loss() Loss { return s.Lifecycle.Pending.Loss }
