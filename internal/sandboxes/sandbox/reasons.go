package sandbox

import (
	"errors"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// This file is the only reader of reasons. Hosts' journals, snapshots' errors and past events hold only these texts,
// so they must not change.

// The reasons of terminations.
const (
	ReasonRequest      = "request"
	ReasonTimeout      = "timeout"
	ReasonDrained      = "drained"
	ReasonFailedPrefix = "failed: "
	ReasonAbandoned    = "its create was lost"
	ReasonLost         = "lost: no longer on its host"
	ReasonHostRemoved  = "lost: its host was removed"
	ReasonRestored     = "lost: the database was restored from before its create finished"
)

// ReasonRescheduled is the reason of a removal from a host on which a create failed, and was then tried elsewhere.
const ReasonRescheduled = "bounced"

// LivesOn reports whether a sandbox that a host removes for this reason continues on another host.
func LivesOn(reason string) bool { return reason == ReasonRescheduled }

// filesFrom follows the cause in the reason of a sandbox that its host has paused after a crash.
const filesFrom = "; its files are those of "

// CrashNote returns that reason, given the time of the files.
func CrashNote(cause string, at time.Time) string {
	return cause + filesFrom + at.UTC().Format(time.RFC3339)
}

// explainCrash completes the note of a host of 0.6.0, which has no time.
func (n HostNote) explainCrash() string {
	if n == ExitCrashed {
		return ExitCrashed + filesFrom + "its last autosave"
	}
	return string(n)
}

// ReadEnding returns the cause of a termination that was recorded only as text.
func ReadEnding(reason string) Cause {
	switch word, _, _ := strings.Cut(reason, ":"); {
	case reason == ReasonRequest:
		return CauseRequest
	case word == ReasonTimeout:
		return CauseTimeout
	case word == ReasonDrained:
		return CauseDrain
	case strings.HasPrefix(reason, "lost"):
		return CauseLost
	case reason == ReasonAbandoned, strings.HasPrefix(reason, ReasonFailedPrefix):
		return CauseFailed
	}
	return CauseHost
}

// DependencyDamage begins the damage of a copy whose own objects are intact.
const DependencyDamage = "a dependency is unusable"

// LacksDependency reports whether the copy's damage lies outside its own objects, so that no upload repairs it.
func (c Copy) LacksDependency() bool { return strings.HasPrefix(c.Damage, DependencyDamage) }

// HostNote is the reason in a host's report of a sandbox.
type HostNote string

// Loss returns the harm that the host reports.
func (n HostNote) Loss() Loss {
	switch {
	case strings.HasPrefix(string(n), DamagePrefix):
		return LossSalvaged
	case n == ExitCrashed, strings.Contains(string(n), filesFrom):
		return LossCrash
	}
	return LossNone
}

// IsIdle reports whether the host has the sandbox in an idle pause.
func (n HostNote) IsIdle() bool { return n == ReasonIdle }

// BlamesHost reports whether the host, and not the sandbox, caused an exit.
func (n HostNote) BlamesHost() bool {
	return n == ExitHostRestarted || n == ExitImageDamaged || n == ExitCrashed
}

// MetDamage reports whether a host's call failed on damaged state. Hosts name the cause of a failed
// resume only in its message.
func MetDamage(err error) bool {
	return errors.Is(err, fault.MemoryImageDamaged) || err != nil && strings.Contains(err.Error(), ": "+fault.MemoryImageDamaged.Name)
}
