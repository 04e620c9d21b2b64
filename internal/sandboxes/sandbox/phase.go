package sandbox

import "github.com/paddock-dev/paddock/internal/sandboxes/host"

// Phase is what a sandbox's state means, given why it is in that state. It is derived from the row, and
// never stored. Its values are those of the API.
type Phase string

// The phases of a sandbox. Phases describes them.
const (
	PhaseStarting    Phase = "starting"
	PhaseRunning     Phase = "running"
	PhaseRollingBack Phase = "rolling_back"
	PhaseIdling      Phase = "idling"
	PhaseIdle        Phase = "idle"
	PhaseIdleMoving  Phase = "idle_moving"
	PhaseWaking      Phase = "waking"
	PhaseMoving      Phase = "moving"
	PhasePausing     Phase = "pausing"
	PhasePaused      Phase = "paused"
	PhaseTimedOut    Phase = "timed_out"
	PhaseCrashed     Phase = "crashed"
	PhaseDamaged     Phase = "damaged"
	PhaseStored      Phase = "stored"
	PhaseResuming    Phase = "resuming"
	PhaseTerminating Phase = "terminating"
	PhaseTerminated  Phase = "terminated"
)

// Charge is what a sandbox counts against in its tenant's quota.
type Charge int

// The charges.
const (
	ChargeNothing Charge = iota
	ChargeSpace          // the number of sandboxes, and disk
	ChargeAll            // also CPU and memory
)

// Wake says whether a command, a file transfer or a connection resumes a sandbox.
type Wake int

// The rules for waking.
const (
	WakeNever   Wake = iota
	WakeAlways       // to its users it still runs
	WakeByCause      // if idleness paused it, or its timeout did and it has AutoResume
)

// PhaseRule is one row of Phases.
type PhaseRule struct {
	Phase   Phase
	Charge  Charge
	Expires bool // its timeout is running
	Wake    Wake
	Meaning string
}

// Phases is the table of phases.
var Phases = []PhaseRule{
	{PhaseStarting, ChargeAll, true, WakeNever, "It is being created."},
	{PhaseRunning, ChargeAll, true, WakeNever, "It runs."},
	{PhaseRollingBack, ChargeAll, false, WakeNever, "It is returning to a snapshot."},
	{PhaseIdling, ChargeAll, true, WakeAlways, "An idle pause is saving it."},
	{PhaseIdle, ChargeSpace, true, WakeAlways, "It sleeps in an idle pause, on its host or evicted to the object store."},
	{PhaseIdleMoving, ChargeSpace, true, WakeAlways, "A drain moves it while it sleeps. Calls wait."},
	{PhaseWaking, ChargeAll, true, WakeAlways, "A use is ending its idle pause."},
	{PhaseMoving, ChargeAll, false, WakeNever, "A drain has paused it, and will resume it. Calls wait."},
	{PhasePausing, ChargeAll, false, WakeByCause, "A pause is saving it."},
	{PhasePaused, ChargeSpace, false, WakeByCause, "Its saved state is on its host."},
	{PhaseTimedOut, ChargeSpace, false, WakeByCause, "Its timeout has paused it."},
	{PhaseCrashed, ChargeSpace, true, WakeNever, "Its runtime has ended unexpectedly, and its host has kept its files."},
	{
		PhaseDamaged, ChargeSpace, false, WakeByCause,
		"Its host has found damage in its saved state. A wake-up needs a current durable copy.",
	},
	{PhaseStored, ChargeSpace, false, WakeByCause, "Only its durable copy exists. A wake-up needs that to be current."},
	{PhaseResuming, ChargeAll, false, WakeByCause, "It is starting from its saved state."},
	{
		PhaseTerminating, ChargeAll, false, WakeNever,
		"It is being deleted. It counts at most as before, and not at all once its host has failed to respond.",
	},
	{PhaseTerminated, ChargeNothing, false, WakeNever, "It is gone."},
}

// Rule returns the phase's row of Phases.
func (p Phase) Rule() PhaseRule {
	for _, r := range Phases {
		if r.Phase == p {
			return r
		}
	}
	return PhaseRule{}
}

// Phase derives the sandbox's phase.
func (s Sandbox) Phase() Phase {
	t := s.Lifecycle.Pending
	switch moving := t.Move.From != ""; {
	case s.State == Allocating:
		return PhaseStarting
	case s.State != Pausing && s.State != Paused && s.State != Resuming:
		return Phase(s.State)
	case t.Idle && s.State == Pausing:
		return PhaseIdling
	case t.Idle && s.State == Resuming:
		return PhaseWaking
	case t.Idle && moving:
		return PhaseIdleMoving
	case t.Idle:
		return PhaseIdle
	case moving:
		return PhaseMoving
	case s.State != Paused:
		return Phase(s.State)
	case s.Detached():
		return PhaseStored
	case s.Loss() == LossCrash:
		return PhaseCrashed
	case s.Loss().IsDamage():
		return PhaseDamaged
	case t.PausedBy == CauseTimeout:
		return PhaseTimedOut
	}
	return PhasePaused
}

// Expires reports whether the sandbox's timeout is running.
func (s Sandbox) Expires() bool { return s.Phase().Rule().Expires }

// Retained reports whether the sandbox's timeout has paused it for a limited time, after which it is deleted.
func (s Sandbox) Retained() bool {
	return s.Options.PausedRetention > 0 && s.State == Paused && !s.Idle() && s.Lifecycle.Pending.PausedBy == CauseTimeout
}

// WakesOnUse reports whether a command, a file transfer or a connection resumes the sandbox.
func (s Sandbox) WakesOnUse() bool {
	wake, by := s.Phase().Rule().Wake, s.Lifecycle.Pending.PausedBy
	return wake == WakeAlways || wake == WakeByCause && (by == CauseIdle || by == CauseTimeout && s.Lifecycle.AutoResume)
}

// Idle reports whether the sandbox is between the start of an idle pause and the end of its wake-up.
func (s Sandbox) Idle() bool { return s.Phase().Rule().Wake == WakeAlways }

// Asleep reports whether the sandbox is idle and not in transition.
func (s Sandbox) Asleep() bool { return s.Idle() && s.State == Paused }

// Moving reports whether a drain is moving the sandbox, which may be idle.
func (s Sandbox) Moving() bool { return s.Phase() == PhaseMoving || s.Phase() == PhaseIdleMoving }

// PausedForMove reports whether a drain must resume the sandbox.
func (s Sandbox) PausedForMove() bool { return s.Phase() == PhaseMoving }

// MovingFrom returns the host whose drain is moving the sandbox, if any.
func (s Sandbox) MovingFrom() host.ID { return host.ID(s.Lifecycle.Pending.Move.From) }

// Detached reports whether only the sandbox's durable copy exists. A drain may still be moving it.
func (s Sandbox) Detached() bool { return s.State == Paused && s.HostID == "" }

// Evicted reports whether the sandbox is Detached because its host needed the disk space. It may be idle.
func (s Sandbox) Evicted() bool { return s.Detached() && s.Lifecycle.Pending.Evicted }

// Ended reports whether the sandbox is terminating or terminated.
func (s Sandbox) Ended() bool { return s.State == Terminating || s.State == Terminated }
