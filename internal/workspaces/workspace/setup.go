package workspace

import (
	"cmp"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
)

const maxSetupCommand = 16 << 10

// SetupOptions configure how a run prepares its sandbox before the agent starts.
type SetupOptions struct {
	Command          string // empty: the repository's script, if it has one
	Disabled         bool
	NoCache          bool
	Network          string // additional destinations allowed during setup, as JSON
	PrivateNetwork   bool   // as in RunOptions
	NetworkInherited bool
}

func (o SetupOptions) check() error {
	switch {
	case o.Disabled && o != SetupOptions{Disabled: true}:
		return fault.New(fault.InvalidInput, "a run without setup takes no other setup option")
	case len(o.Command) > maxSetupCommand:
		return &fault.Error{Code: fault.InvalidInput, Message: "the setup command is longer than 16 KiB", Remedy: "commit it as .paddock/setup.sh"}
	case strings.ContainsRune(o.Command, 0):
		return fault.New(fault.InvalidInput, "the setup command contains a NUL byte")
	}
	return nil
}

// inherit fills the unset options, except NoCache, from the run that is resumed.
func (o *SetupOptions) inherit(prior *Run) {
	prev := prior.Options.Setup
	if o.Disabled = o.Disabled || prev.Disabled && *o == (SetupOptions{}); o.Disabled {
		return
	}
	if o.Command = cmp.Or(o.Command, prev.Command); o.Network == "" && prev.Network != "" {
		o.Network, o.NetworkInherited = prev.Network, true
	}
}

// SetupStatus is the state of a run's setup. Each event of Setups is named after its target.
type SetupStatus string

// The states of Setups.
const (
	SetupPending     SetupStatus = "pending"
	SetupRunning     SetupStatus = "running"
	SetupSucceeded   SetupStatus = "succeeded"
	SetupCached      SetupStatus = "cached"
	SetupFailed      SetupStatus = "failed"
	SetupSkipped     SetupStatus = "skipped"
	SetupUnavailable SetupStatus = "unavailable"
)

// Setups is the lifecycle of a run's setup. Only a running setup has its network policy and the
// cache, and the model is available only in a final state, so no sandbox has both.
var Setups = fsm.Must(fsm.Spec[SetupStatus, SetupStatus, fsm.None]{
	Name:    "setup",
	Initial: SetupPending,
	States:  []SetupStatus{SetupPending, SetupRunning, SetupSucceeded, SetupCached, SetupFailed, SetupSkipped, SetupUnavailable},
	Final:   []SetupStatus{SetupSucceeded, SetupCached, SetupFailed, SetupSkipped, SetupUnavailable},
	Rules: []fsm.Rule[SetupStatus, SetupStatus]{
		{On: SetupRunning, From: []SetupStatus{SetupPending}, To: SetupRunning},
		{On: SetupSkipped, From: []SetupStatus{SetupPending}, To: SetupSkipped, Why: "the agent starts without one"},
		{On: SetupUnavailable, From: []SetupStatus{SetupPending}, To: SetupUnavailable, Why: "the template's guest is too old"},
		{On: SetupSucceeded, From: []SetupStatus{SetupRunning}, To: SetupSucceeded},
		{On: SetupCached, From: []SetupStatus{SetupRunning}, To: SetupCached},
		{On: SetupFailed, From: []SetupStatus{SetupRunning}, To: SetupFailed, Why: "also when it times out or its session ends"},
	},
})

// Setup is the progress of a run's setup.
type Setup struct {
	Status       SetupStatus // empty: SetupPending
	CacheKey     string      // key of the only cache entry that the run may use now, or empty
	AgentNetwork string      // network policy to restore after setup, as JSON
}

// SetupStatus returns the status that users see. It is empty for a run without setup.
func (r *Run) SetupStatus() SetupStatus {
	switch status := r.Setup.Status; {
	case status == SetupSkipped:
		return ""
	case status == SetupRunning && r.Thread.State == ThreadEnded:
		return SetupFailed
	default:
		return status
	}
}

// CheckPendingSession returns an error unless e is the run's current session.
func (a *Aggregate) CheckPendingSession(e *Execution) error {
	if err := e.checkSession(); err != nil {
		return err
	}
	if e != a.Pending() || a.Run.Settled() {
		return fault.New(fault.ExecutionClosed, "session %q has ended", e.ID)
	}
	return nil
}

// RecordSetup stores the progress of session e's setup. The first call sets the cache key before any script
// has run. Later calls can only clear it.
func (a *Aggregate) RecordSetup(e *Execution, next Setup) error {
	if err := a.CheckPendingSession(e); err != nil {
		return err
	}
	if next.CacheKey != "" && !sha256Pattern.MatchString(next.CacheKey) {
		return fault.New(fault.InvalidInput, "the setup cache key %.80q is not a SHA-256", next.CacheKey)
	}
	r := a.Run
	prev := cmp.Or(r.Setup.Status, SetupPending)
	if next.Status == prev {
		if next.CacheKey != r.Setup.CacheKey {
			r.Setup.CacheKey = ""
		}
		return nil
	}
	status := prev
	if err := tryTransition(a.Change, Setups, r.ID, &status, next.Status, fsm.None{}); err != nil {
		return err
	}
	if r.Setup = (Setup{Status: status}); status == SetupRunning {
		r.Setup = next
	}
	if prev == SetupRunning && r.hasDeadline() { // the agent gets the whole timeout
		r.Deadline = a.Now.Add(time.Duration(r.Options.TimeoutSeconds) * time.Second)
	}
	return nil
}

// DevContainerHeading is the first line of the setup and start commands that are generated from a dev
// container. They contain the values of its variables.
const DevContainerHeading = "# dev container"
