package workspace

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
)

const (
	// DefaultCheckSeconds is the timeout of a check that sets none.
	DefaultCheckSeconds = 15 * 60
	// KindCheck is the kind of the thread entry whose record is the final CheckResult.
	KindCheck = "check"

	maxCheckSeconds = 60 * 60 // a check must end within DeliveryTimeout
	maxCheckCommand = 4 << 10
	maxCheckOutput  = 8 << 10
)

// CheckOptions configure the command that judges a run's saved work.
type CheckOptions struct {
	Command        string // empty: the run has no check
	TimeoutSeconds int64
}

func (o CheckOptions) validate() error {
	switch {
	case o == CheckOptions{}:
	case strings.TrimSpace(o.Command) == "":
		return &fault.Error{Code: fault.InvalidInput, Message: "the check has no command", Remedy: "pass one, such as --check 'make test'"}
	case len(o.Command) > maxCheckCommand:
		return &fault.Error{Code: fault.InvalidInput, Message: "the check command is longer than 4 KiB", Remedy: "commit it as a script, and run that"}
	case strings.ContainsRune(o.Command, 0):
		return fault.New(fault.InvalidInput, "the check command contains a NUL byte")
	case o.TimeoutSeconds < 0 || o.TimeoutSeconds > maxCheckSeconds:
		return fault.New(fault.InvalidInput, "a check timeout of %d s: must be at most %d s, and not negative", o.TimeoutSeconds, maxCheckSeconds)
	}
	return nil
}

func (o *CheckOptions) inherit(prev CheckOptions) {
	o.Command, o.TimeoutSeconds = cmp.Or(o.Command, prev.Command), cmp.Or(o.TimeoutSeconds, prev.TimeoutSeconds)
}

// CheckState is the state of a run's check. Each event of Checks is named after its target.
type CheckState string

// The states of Checks.
const (
	CheckPending  CheckState = "pending"
	CheckRunning  CheckState = "running"
	CheckPassed   CheckState = "passed"
	CheckFailed   CheckState = "failed"
	CheckTimedOut CheckState = "timed_out"
	CheckNotRun   CheckState = "not_run"
)

// Checks is the lifecycle of a run's check. It starts only once the Revision is saved, and a run
// that settles ends it.
var Checks = fsm.Must(fsm.Spec[CheckState, CheckState, fsm.None]{
	Name:    "check",
	Initial: CheckPending,
	States:  []CheckState{CheckPending, CheckRunning, CheckPassed, CheckFailed, CheckTimedOut, CheckNotRun},
	Final:   []CheckState{CheckPassed, CheckFailed, CheckTimedOut, CheckNotRun},
	Rules: []fsm.Rule[CheckState, CheckState]{
		{On: CheckRunning, From: []CheckState{CheckPending}, To: CheckRunning, Why: "the Revision is saved"},
		{On: CheckPassed, From: []CheckState{CheckRunning}, To: CheckPassed},
		{On: CheckFailed, From: []CheckState{CheckRunning}, To: CheckFailed},
		{On: CheckTimedOut, From: []CheckState{CheckRunning}, To: CheckTimedOut},
		{On: CheckNotRun, From: []CheckState{CheckPending, CheckRunning}, To: CheckNotRun, Why: "also when the run settles without a result"},
	},
})

// CheckResult is the progress of a run's check.
type CheckResult struct {
	State        CheckState `json:"state"`    // empty: CheckPending
	ExitCode     int        `json:"exitCode"` // in CheckFailed
	Milliseconds int64      `json:"milliseconds"`
	Output       string     `json:"output"` // its end; in CheckNotRun, the reason
}

func (r *Run) checkUnfinished() bool {
	return r.Options.CheckOptions.Command != "" && (r.CheckResult.State == "" || r.CheckResult.State == CheckRunning)
}

func (a *Aggregate) transitionCheck(next CheckResult) {
	r := a.Run
	state := cmp.Or(r.CheckResult.State, CheckPending)
	transition(a.Change, Checks, r.ID, &state, next.State)
	if r.CheckResult = next; next.State != CheckRunning {
		record, _ := json.Marshal(next) // cannot fail
		a.appendEntry(Entry{Source: FromSystem, Kind: KindCheck, Record: record})
	}
}

// BeginCheck saves the Revision that delivery e has uploaded, so that nothing that happens during the
// check can lose it. It reports whether the check should run; if not, it changes nothing. If v is
// NotVerified, an otherwise valid Revision fails with *UnverifiedError.
func (a *Aggregate) BeginCheck(e *Execution, d Declaration, v Verdict) (run bool, err error) {
	r, spec := a.Run, e.Input.Delivery
	switch {
	case spec == nil:
		return false, fault.New(fault.DispatchConflict, "execution %q is not a delivery", e.ID)
	case e != a.Pending() || !r.checkUnfinished() || !r.endedNormally() || v == ObjectsDiffer:
		return false, nil
	case r.CheckResult.State == CheckRunning:
		return true, nil
	}
	outcome := RevisionDelivered
	if d.BaseCommit, d.Ref = spec.BaseCommit, spec.Ref; d.Bundle.Key == "" {
		outcome = RevisionUnchanged
	}
	if err := spec.check(outcome, &d); err != nil {
		return false, err
	}
	if err := a.saveRevision(outcome, d, v); err != nil {
		return false, err
	}
	a.transitionCheck(CheckResult{State: CheckRunning})
	return true, nil
}

// FinishCheck stores the result that delivery e reports. Only the first one counts. The result comes from a
// sandbox, so it is bounded, and one that makes no sense counts as not run.
func (a *Aggregate) FinishCheck(e *Execution, res CheckResult) {
	if e.Input.Delivery == nil || e != a.Pending() || !a.Run.checkUnfinished() {
		return
	}
	res.Output = fault.ClipEnd(res.Output, maxCheckOutput)
	res.Milliseconds = min(max(res.Milliseconds, 0), DeliveryTimeout.Milliseconds())
	switch running := a.Run.CheckResult.State == CheckRunning; {
	case res.State == CheckNotRun:
		res = CheckResult{State: CheckNotRun, Output: res.Output}
	case running && (res.State == CheckPassed || res.State == CheckTimedOut) && res.ExitCode == 0:
	case running && res.State == CheckFailed && res.ExitCode != 0:
	default:
		res = CheckResult{State: CheckNotRun, Output: "the sandbox reported an invalid result"}
	}
	a.transitionCheck(res)
}

// abortCheck ends a check that has no result, with the reason.
func (a *Aggregate) abortCheck(reason string) {
	if a.Run.checkUnfinished() {
		a.transitionCheck(CheckResult{State: CheckNotRun, Output: reason})
	}
}

// missedCheck explains why a settled run's check has no result.
func (r *Run) missedCheck() string {
	switch {
	case r.CheckResult.State == CheckRunning:
		return "its sandbox was lost or stopped during the check"
	case !r.endedNormally():
		return "the run did not complete"
	case r.Delivery.State != DeliverySaved && r.Delivery.State != DeliveryUnchanged:
		return "the run's work was not delivered"
	}
	return "the template's guest or the controller is too old to run a check; build the template again"
}
