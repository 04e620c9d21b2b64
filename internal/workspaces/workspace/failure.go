package workspace

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// Failure explains to users what went wrong with a Workspace or a run.
type Failure struct{ Code, Message, Remedy string }

// isModelFailure reports whether f, which may be nil, is a failure of the run's model.
func (f *Failure) isModelFailure() bool { return f != nil && strings.HasPrefix(f.Code, "model_") }

// FailureReport is a failure reported by a controller.
type FailureReport struct {
	Failure
	Permanent   bool      // retrying cannot help
	LostSandbox SandboxID // sandbox that the Substrate confirms is gone
}

var codePattern = lazyregexp.New(`^[a-z][a-z0-9_]{0,63}$`)

// failure returns the report's text, bounded and without control characters: it may come from a sandbox.
func (k FailureReport) failure() *Failure {
	clean := func(text string) string {
		return strings.Map(func(r rune) rune {
			if unicode.IsControl(r) && r != '\n' {
				return ' '
			}
			return r
		}, clip(text))
	}
	code := fault.RunFailed
	if codePattern.MatchString(k.Code) {
		code = fault.Of(fault.FromName(k.Code, 0, ""))
	}
	return &Failure{Code: code.Name, Message: cmp.Or(clean(k.Message), code.Meaning), Remedy: cmp.Or(clean(k.Remedy), code.Remedy)}
}

// ReportFailure records a failure and ends any work that cannot continue. It is idempotent.
func (a *Aggregate) ReportFailure(k FailureReport) {
	lost := a.W.Sandbox != nil && a.W.Sandbox.ID == k.LostSandbox && a.W.Sandbox.State != SandboxTerminating
	switch r := a.Run; {
	case k.LostSandbox != "" && !lost: // an earlier sandbox, or one that is already being terminated
	case r == nil:
		if a.W.Error = k.failure(); lost {
			a.startForceStop("", "the sandbox was lost")
		}
	case r.Settled():
		if lost { // the deletion would otherwise wait for a Node that cannot respond
			if a.Op != nil {
				endOperation(OnOpFailed, ReasonNodeUnavailable, a)
			}
			a.startForceStop("", "the sandbox was lost")
		}
	case lost:
		a.failWithoutDelivery(k.failure(), ReasonSandboxLost)
	default:
		f := k.failure()
		if r.recordFailure(f); k.Permanent {
			a.fail(f)
		}
	}
}

// recordFailure stores the failure that best explains why the run ended. The latest one wins, unless an
// earlier one ended the run or is a model failure that caused the agent's failure.
func (r *Run) recordFailure(f *Failure) {
	switch {
	case r.State == RunDelivering && !f.isModelFailure():
		r.Delivery.Error = f
	case r.Error != nil && r.End != "", r.Error.isModelFailure() && !f.isModelFailure():
	default:
		r.Error = f
	}
}

// fail ends a run after a permanent failure. If only its model has failed, its Node still delivers.
func (a *Aggregate) fail(f *Failure) {
	switch r := a.Run; {
	case r.State == RunProvisioning:
		a.abandon("", ReasonProvisioningFailed)
	case r.Session == "":
		r.End = cmp.Or(r.End, ReasonNeverStarted)
		a.release()
	case f.isModelFailure():
		r.End = cmp.Or(r.End, AgentFailed)
		a.EndThread(Cancelled)
	default:
		a.failWithoutDelivery(f, ReasonNodeUnavailable)
	}
}

// failWithoutDelivery ends a run whose Node cannot deliver a Revision.
func (a *Aggregate) failWithoutDelivery(f *Failure, reason Reason) {
	r := a.Run
	if r.Delivery.Error = f; r.End == "" {
		r.Error = f
	}
	a.abandon("", reason)
}

var endMessages = map[Reason]string{
	AgentFailed:             "the agent failed",
	Interrupted:             "the session was interrupted",
	ReasonAbandoned:         "the run's Workspace did not become ready in time",
	ReasonNodeUnavailable:   "the run's sandbox stopped responding",
	ReasonPluginUnavailable: "the agent could not be installed",
	ReasonNeverStarted:      "the agent did not start",
	ReasonNeverEnded:        "the agent did not stop when asked",
}

// Warning returns the failure of the model that a run in progress may still recover from, or nil.
func (r *Run) Warning() *Failure {
	if r.End == "" && r.Error.isModelFailure() {
		return r.Error
	}
	return nil
}

// Explanation returns why the run, its delivery or the latest attempt to deliver failed, or nil.
func (r *Run) Explanation() *Failure {
	f := r.cause()
	if f == nil || !r.endsWithAutosave() {
		return f
	}
	at := r.Delivery.Revision.AutosavedAt.UTC().Format(time.RFC3339)
	return &Failure{f.Code, f.Message + "; the Revision is an autosave with the work as of " + at, f.Remedy}
}

func (r *Run) cause() *Failure {
	of := func(c *fault.Code, message string) *Failure { return &Failure{c.Name, message, c.Remedy} }
	switch failed := r.Settled() && !r.endedNormally() && r.End != Cancelled; {
	case failed && r.End == ReasonTimedOut:
		message := fmt.Sprintf("the run exceeded its timeout of %d s", r.Options.TimeoutSeconds)
		if r.Error.isModelFailure() {
			return &Failure{fault.RunTimedOut.Name, message + "; its last model request failed: " + r.Error.Message, r.Error.Remedy}
		}
		return of(fault.RunTimedOut, message)
	case failed:
		return cmp.Or(r.Error, of(fault.RunFailed, cmp.Or(endMessages[r.End], string(r.End))))
	case r.Status() == StatusCancelled && r.Failure == "" && r.Delivery.Failure == "" && r.Delivery.Error == nil:
		return nil // a forced cancellation discards the work on purpose
	case r.Delivery.State == DeliveryFailed:
		return cmp.Or(r.Delivery.Error, of(fault.RunFailed, "the run's work was not saved: "+string(cmp.Or(r.Delivery.Failure, r.Failure, r.End))))
	case r.State == RunDelivering && r.Delivery.Failure != "":
		return r.Delivery.Error
	}
	return nil
}
