package sandbox

// Purpose is what a call needs a sandbox for. It decides which pauses the call ends.
type Purpose int

// The purposes.
const (
	ForResume  Purpose = iota // A user's resume ends any pause.
	ForTraffic                // A request through the proxy is like ForUse, and with AutoResume ends any pause.
	ForUse                    // A command, a file or a connection ends the pauses that Sandbox.WakesOnUse allows.
	ForChange                 // A rollback or a resize ends only an idle pause.
	ForState                  // Work that can use saved state too, such as a snapshot, ends no pause.
	ForDrain                  // A drain ends only its own pause.
)

// Call is a request for a usable sandbox.
type Call struct {
	Purpose       Purpose
	FilesOnly     bool
	AllowOutdated bool
	Patient       bool // The resume waits for room, as a wake-up does.
	KeepAwake     bool // No idle pause may begin until the caller is done.
	// NeedsHost is for ForState. A sandbox that is on no host is installed on one and stays paused, and StepUse follows.
	NeedsHost bool
}

// Obstacle is why a call's latest attempt failed.
type Obstacle int

// The obstacles.
const (
	NoObstacle    Obstacle = iota
	HostIsBusy             // The host is starting too many sandboxes, and the resume is still pending.
	HostIsFull             // No host that the call has tried had room.
	QuotaIsFull            // The sandbox's tenant had no room in its quota.
	RestoreFailed          // The host could not start the sandbox from its saved state.
)

// Location is where a paused sandbox can resume.
type Location struct {
	Known    bool
	Stranded bool // Its host is gone or unreachable.
	Durable  bool // Its copy is current, so another host can take it.
}

// Progress is what a call has done and learned so far.
type Progress struct {
	Location
	Obstacle       Obstacle
	Authorized     bool
	Leads          bool // Other calls of this master wait for this one.
	HasRoom        bool // The queue has let the call go ahead.
	Moves          int
	NoTarget       bool // No other host can take the sandbox.
	ReportsAwaited bool // StepAwaitReports has run out of time.
	Verified       bool // StepRepair was taken.
	Intact         bool // StepRepair has left no damage.
	Discarded      bool // The call has tried to replace damaged state with the durable copy.
	Resumed        bool // The call has ended an ordinary pause.
	Confirmed      bool // There is no need to ask the host whether the sandbox really runs.
	KeptAwake      bool
	Used           bool // StepUse has had its result.
}

// maxMoves limits the moves of one resume, whose new host may turn out to be full.
const maxMoves = 3

// Step is what a call does next.
type Step string

// The steps.
const (
	StepDone         Step = "done"
	StepRefuse       Step = "refuse"    // Fail, because the sandbox's phase does not allow the call.
	StepFail         Step = "fail"      // Fail, because nothing overcomes the obstacle.
	StepWait         Step = "wait"      // Wait for a transition or a drain's move.
	StepAuthorize    Step = "authorize" // Check the call before it has any effect.
	StepLead         Step = "lead"      // Become the call that resumes the sandbox, or wait for that call.
	StepLocate       Step = "locate"
	StepQueue        Step = "queue"   // Wait for capacity and quota.
	StepRepair       Step = "repair"  // Verify the state on its host, and repair it from current copies.
	StepDiscard      Step = "discard" // Give up damaged state for the durable copy.
	StepMove         Step = "move"
	StepAwaitReports Step = "await_reports" // Look for a host again, because the hosts' reports may be outdated.
	StepStart        Step = "start"
	StepRetry        Step = "retry"   // Call a busy host again.
	StepConfirm      Step = "confirm" // Ask the host whether it has stopped the sandbox.
	StepKeepAwake    Step = "keep_awake"
	StepUse          Step = "use" // Do the caller's work, which an eviction may interrupt.
)

// isResume reports whether the call's whole job is to resume the sandbox.
func (c Call) isResume() bool {
	return c.Purpose == ForResume || c.Purpose == ForTraffic || c.Purpose == ForDrain
}

// Wakes reports whether the call is a wake-up of s. Unlike other resumes, a wake-up waits for room.
func (c Call) Wakes(s Sandbox) bool {
	switch {
	case c.FilesOnly, c.AllowOutdated, c.Purpose == ForState, c.Purpose == ForDrain:
		return false
	case c.Purpose == ForResume:
		return s.Idle() || c.Patient && s.State == Paused
	case c.Purpose == ForChange:
		s.Lifecycle.AutoResume = false
	}
	return s.WakesOnUse()
}

// insists reports whether the call resumes s even if that is no wake-up.
func (c Call) insists(s Sandbox) bool {
	return c.Purpose == ForResume || c.Purpose == ForTraffic && s.Lifecycle.AutoResume && s.Loss() != LossCrash ||
		c.Purpose == ForDrain && s.PausedForMove()
}

// Cause returns the cause with which the call resumes s.
func (c Call) Cause(s Sandbox) Cause {
	switch {
	case c.Wakes(s) && s.Idle():
		return CauseIdle
	case c.Purpose == ForDrain:
		return CauseDrain
	case c.Purpose == ForTraffic, c.Purpose == ForUse:
		return CauseTraffic
	}
	return CauseRequest
}

// NextStep decides what a call does next with the sandbox s.
func NextStep(s Sandbox, c Call, p Progress) Step {
	wakes := c.Wakes(s)
	switch {
	case p.Used:
		return StepDone
	case p.Resumed && c.isResume(): // The call has done its job, even if another call has paused the sandbox again.
		return StepDone
	case s.State == Running:
		return c.whileRunning(p)
	case s.State == Resuming && p.Obstacle == HostIsBusy:
		return StepRetry
	case wakes && !p.Authorized:
		return StepAuthorize
	case s.Moving() && c.Purpose != ForDrain, s.State.InTransition() && (wakes || c.Purpose != ForUse):
		return StepWait
	case s.State == Paused && c.Purpose == ForState:
		return c.forSavedState(s, p)
	case s.State != Paused, !wakes && !c.insists(s):
		return StepRefuse
	case !p.Leads:
		return StepLead
	case !p.Known:
		return StepLocate
	case p.Obstacle != NoObstacle:
		return c.afterObstacle(s, p)
	}
	return c.whilePaused(s, p)
}

func (c Call) whileRunning(p Progress) Step {
	switch {
	case c.isResume() && !p.Confirmed:
		return StepConfirm
	case c.KeepAwake && !p.KeptAwake:
		return StepKeepAwake
	case c.NeedsHost:
		return StepUse
	}
	return StepDone
}

// forSavedState decides for a call that leaves a paused sandbox paused.
func (c Call) forSavedState(s Sandbox, p Progress) Step {
	switch {
	case !c.NeedsHost:
		return StepDone
	case !s.Detached():
		return StepUse
	case p.Obstacle != NoObstacle:
		return c.afterObstacle(s, p)
	case p.Moves < maxMoves:
		return StepMove
	}
	return StepRefuse
}

func (c Call) whilePaused(s Sandbox, p Progress) Step {
	switch damaged := s.Phase() == PhaseDamaged && !p.Intact; {
	case c.FilesOnly && p.Durable && !p.Stranded && !p.Verified: // A start from files alone would not notice that they are damaged.
		return StepRepair
	case damaged && s.wasSavedWhole() && !p.Stranded && !p.Verified:
		// The damage may have been in shared data, which may be intact by now.
		return StepRepair
	case damaged && c.AllowOutdated && !c.FilesOnly && !p.Discarded:
		return StepDiscard
	case damaged && !p.Durable && !c.insists(s):
		return StepRefuse
	case p.Stranded && p.Moves < maxMoves:
		return StepMove
	case c.Wakes(s) && !p.HasRoom && !p.Durable: // A durable sandbox tries its own and other hosts before it waits.
		return StepQueue
	}
	return StepStart
}

func (c Call) afterObstacle(s Sandbox, p Progress) Step {
	mayMove := p.Durable && !p.NoTarget && p.Moves < maxMoves
	switch failed := p.Obstacle == RestoreFailed; {
	case failed && s.Loss().IsDamage() && !p.Verified:
		return StepRepair
	case failed && s.Loss().IsDamage() && (p.Durable || c.AllowOutdated && !c.FilesOnly) && !p.Discarded:
		return StepDiscard
	case failed && mayMove && p.Moves == 0, p.Obstacle == HostIsFull && mayMove:
		return StepMove
	case !failed && c.Wakes(s):
		return StepQueue
	case p.Obstacle == HostIsFull && s.Evicted() && !p.ReportsAwaited:
		return StepAwaitReports
	}
	return StepFail
}
