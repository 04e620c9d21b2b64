package sandbox

import "time"

// The methods in this file and Sandbox.Apply are the only writers of the marks that Phase reads.

// BeginPause prepares the row for a pause. With requireMemory, the pause fails if memory cannot be saved.
func (s *Sandbox) BeginPause(cause Cause, requireMemory bool, now time.Time) {
	var t Transition
	before := s.Lifecycle.Pending
	switch cause {
	case CauseIdle:
		t.Idle = true
		t.UsageUS = before.UsageUS
	case CauseTimeout:
		t = before.TimedOut(s.ExpiresAt)
	case CauseDrain:
		t.Move = s.moveAt(now)
	default:
	}
	t.Cause = cause
	t.PausedBy = cause
	t.Memory = requireMemory
	s.Lifecycle.Pending = t
}

// BeginResume prepares the row for a resume. With any cause but CauseIdle, an idle pause ends here.
func (s *Sandbox) BeginResume(cause Cause, filesOnly bool) {
	t := &s.Lifecycle.Pending
	t.Cause = cause
	t.Idle = cause == CauseIdle
	t.FilesOnly = filesOnly
}

// FollowHost prepares the row for a pause or a resume that its host has already made.
func (s *Sandbox) FollowHost() { s.Lifecycle.Pending.Cause = CauseHost }

// End prepares the row for its termination.
func (s *Sandbox) End(cause Cause, reason string) {
	s.Lifecycle.Pending.Cause = cause
	s.Reason = reason
}

// StayPaused makes an ordinary pause of a paused sandbox, as if cause had paused it.
func (s *Sandbox) StayPaused(cause Cause, now time.Time) {
	s.Lifecycle.Pending = Transition{Cause: cause, PausedBy: cause, Loss: s.Loss(), Evicted: s.Evicted()}
	s.startRetention(now)
}

// MarkDamaged records damage that a check has found in a sleeping sandbox. Its timeout must not delete what is intact.
func (s *Sandbox) MarkDamaged(reason string) {
	s.Reason = reason
	s.Lifecycle.Pending.Cause = CauseIdle
	s.Lifecycle.Pending.Loss = LossDamage
}

// wasSavedWhole reports whether the sandbox's pause is known to have lost nothing.
func (s Sandbox) wasSavedWhole() bool {
	by := s.Lifecycle.Pending.PausedBy
	return by != "" && by != CauseHost
}

// MayResumeUnasked reports whether a use or a drain can end the sandbox's pause, now or once it has AutoResume.
func (s Sandbox) MayResumeUnasked() bool {
	s.Lifecycle.AutoResume = true
	return s.WakesOnUse() || s.Moving()
}

// BeginMove marks a sleeping sandbox as one that a drain is moving.
func (s *Sandbox) BeginMove(now time.Time) { s.Lifecycle.Pending.Move = s.moveAt(now) }

// EndMove removes a drain's mark.
func (s *Sandbox) EndMove() { s.Lifecycle.Pending.Move = Move{} }

func (s Sandbox) moveAt(now time.Time) Move {
	move := Move{From: string(s.HostID)}
	if !s.ExpiresAt.IsZero() {
		move.Remaining = max(s.ExpiresAt.Sub(now), time.Second)
	}
	return move
}

// Detach takes the sandbox from its host, which leaves only its copy. If that is outdated, only its user resumes it.
func (s *Sandbox) Detach(c Copy) {
	l, t := &s.Lifecycle, Transition{Cause: CauseLost}
	reason := "host " + string(s.HostID) + " no longer has it"
	switch {
	case c.Outdated():
		reason += ", and its durable copy is outdated"
	case s.Idle(): // With a drain's mark, it would resume outside its quota.
		t.PausedBy = CauseIdle
	default:
		t.PausedBy = l.Pending.PausedBy
		t.Move = l.Pending.Move
	}
	s.HostID = ""
	s.IP = ""
	s.Reason = reason
	s.ExpiresAt = time.Time{}
	l.Pending = t
	l.WithMemory = c.WithMemory
	l.SavedBytes = c.Bytes
}

// Evictable reports whether the sandbox may leave its host for its durable copy. A loss keeps it there: the host may
// have what a recovery needs, and the next resume must report it.
func (s Sandbox) Evictable() bool {
	return s.State == Paused && s.HostID != "" && !s.Moving() && s.Loss() == LossNone
}

// Evict takes an Evictable sandbox from its host. Unlike Detach, it changes neither what wakes it nor its expiry.
func (s *Sandbox) Evict() {
	s.Reason = "evicted from host " + string(s.HostID) + " to the object store"
	s.HostID = ""
	s.Lifecycle.Pending.Evicted = true
}

// Reinstalled records that a host has installed the sandbox's durable copy, which has none of its earlier damage.
func (s *Sandbox) Reinstalled() {
	if s.Loss() != LossCrash { // The copy has the files from after the crash.
		s.Reason = ""
		s.Lifecycle.Pending.Loss = LossNone
	}
	s.Lifecycle.Pending.Evicted = false
}

// WantedFor is how long a call that waits for a wake-up postpones the sandbox's expiry, unless it renews that. It is
// also the time that the call gets in a sandbox whose expiry has passed meanwhile.
const WantedFor = 10 * time.Second

// Want postpones the sandbox's expiry for WantedFor.
func (s *Sandbox) Want(now time.Time) { s.Lifecycle.Pending.WantedUS = now.Add(WantedFor).UnixMicro() }

// Wanted reports whether a call postpones the sandbox's expiry at a time.
func (s Sandbox) Wanted(at time.Time) bool { return at.UnixMicro() < s.Lifecycle.Pending.WantedUS }

// Overdue reports whether the sandbox's expiry has passed at a time.
func (s Sandbox) Overdue(at time.Time) bool { return !s.ExpiresAt.IsZero() && !s.ExpiresAt.After(at) }
