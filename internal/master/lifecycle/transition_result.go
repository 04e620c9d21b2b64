package lifecycle

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// isDefinitive reports whether err is the host's own rejection, and not a lost call or response.
func isDefinitive(err error) bool {
	switch fault.Of(err) {
	case fault.HostUnreachable, fault.PeerUnavailable, fault.DeadlineExceeded, fault.Cancelled, fault.HostBusy:
		return false
	}
	return true
}

// finishFromHostState resolves a failed call by asking the host for the sandbox's state. An
// unreachable host leaves the row unchanged.
func (svc *Service) finishFromHostState(
	ctx context.Context, client hostpb.HostServiceClient, s sandbox.Sandbox, cause error,
) (sandbox.Sandbox, error) {
	// The failed call may have used up the deadline.
	ctx, cancel := svc.Tasks.Detach(ctx, hostconn.CallTimeout)
	defer cancel()
	a, err := client.GetSandbox(ctx, &hostpb.GetSandboxRequest{SandboxId: string(s.ID)})
	switch err = hostconn.Error(ctx, err, s.HostID); {
	case errors.Is(err, fault.SandboxNotFound):
		next, err := svc.finishTransition(ctx, s, nil, cause)
		svc.updateFleet(next, nil)
		return next, errors.Join(cause, err)
	case err != nil:
		return s, cause
	}
	reported := a.GetSandbox()
	arrived := reported.GetGeneration() >= int64(s.Lifecycle.Generation)
	if s.State == sandbox.RollingBack {
		// A sandbox that is running may or may not have been rolled back.
		arrived = arrived && reported.GetState() != hostpb.SandboxState_SANDBOX_STATE_RUNNING
	}
	if !isDefinitive(cause) && !arrived {
		return s, cause // The call may not have arrived, so the outbox retries it.
	}
	next, err := svc.finishTransition(ctx, s, reported, cause)
	svc.updateFleet(next, nil)
	return next, errors.Join(cause, err)
}

// finishTransition moves a row out of its transitional state, according to the host's report (nil
// if the host does not have the sandbox) and the error of the call. The row stays as it is if it
// has moved on or the host is still working.
func (svc *Service) finishTransition(
	ctx context.Context, s sandbox.Sandbox, reported *hostpb.Sandbox, cause error,
) (next sandbox.Sandbox, err error) {
	svc.followIncidents(ctx, s, reported) // Once it is paused, the sandbox may leave this host.
	err = svc.update(ctx, s.ID, func(tx *store.Tx, row sandbox.Sandbox) (err error) {
		if next = row; next.State != s.State || next.Lifecycle.Generation != s.Lifecycle.Generation {
			return nil // The response is stale.
		}
		next, err = svc.finishTransitionTx(ctx, tx, next, reported, cause)
		if err != nil || next.State == s.State && next.Lifecycle.Generation == s.Lifecycle.Generation {
			return err
		}
		return tx.Cancel(ctx, outbox.TopicTransition, string(s.ID), generationOf(s))
	})
	if err != nil {
		return s, err
	}
	if next.Ended() {
		svc.Outbox.Notify(outbox.TopicSandboxDelete)
	}
	if next.State != s.State {
		svc.Outbox.Notify(outbox.TopicRoute)
	}
	return next, nil
}

func (svc *Service) finishTransitionTx(
	ctx context.Context, tx *store.Tx, s sandbox.Sandbox, reported *hostpb.Sandbox, cause error,
) (sandbox.Sandbox, error) {
	if reported == nil {
		return svc.endOrRelease(ctx, tx, s, nil, sandbox.ReasonLost)
	}
	if reported.GetState() == hostpb.SandboxState_SANDBOX_STATE_EXITED {
		return svc.endOrRelease(ctx, tx, s, reported, exitReason(reported, cause))
	}
	on, ok := resultEvent(s.State, reported.GetState(), cause)
	if !ok {
		return s, nil // The host is still working on the transition.
	}
	pending := s.Lifecycle.Pending
	filesOnly := on == sandbox.OnPauseFailed && s.Lifecycle.WithMemory && !pending.Memory && errors.Is(cause, fault.Unsupported)
	s, err := svc.applyResult(ctx, tx, s, on, reported, cause)
	if err != nil || !filesOnly {
		return s, err
	}
	// The driver cannot save memory and the caller did not require it: pause with files only.
	s.Lifecycle.WithMemory = false
	s.Lifecycle.Pending = pending
	s.Reason = ""
	s.ExpiresAt = time.Time{}
	return svc.beginTransition(ctx, tx, s, sandbox.OnPauseRequested, outboxDelay)
}

func exitReason(reported *hostpb.Sandbox, cause error) string {
	switch {
	case reported.GetReason() != "":
		return reported.GetReason()
	case cause != nil:
		return sandbox.ReasonFailedPrefix + cause.Error()
	}
	return "exited unexpectedly"
}

// resultEvent returns the event that ends transitional state s, given the state on the host.
func resultEvent(s sandbox.State, reported hostpb.SandboxState, cause error) (on sandbox.Event, ok bool) {
	running := reported == hostpb.SandboxState_SANDBOX_STATE_RUNNING
	paused := reported == hostpb.SandboxState_SANDBOX_STATE_PAUSED
	switch {
	case s == sandbox.Pausing && paused:
		return sandbox.OnPaused, true
	case s == sandbox.Pausing && running:
		return sandbox.OnPauseFailed, true
	case s == sandbox.Resuming && running:
		return sandbox.OnResumed, true
	case s == sandbox.Resuming && paused:
		return sandbox.OnResumeFailed, true
	case s == sandbox.RollingBack && running && cause == nil:
		return sandbox.OnRolledBack, true
	case s == sandbox.RollingBack && running:
		return sandbox.OnRollbackFailed, true
	case s == sandbox.RollingBack && paused:
		return sandbox.OnRollbackPaused, true
	}
	return "", false
}

// applyResult moves a sandbox to a stable state and stores what its host reports.
func (svc *Service) applyResult(
	ctx context.Context, tx *store.Tx, was sandbox.Sandbox, on sandbox.Event, reported *hostpb.Sandbox, cause error,
) (s sandbox.Sandbox, err error) {
	// The durable copy stays current only if the host has certainly not run the sandbox. After a lost response, it may
	// have run and been paused again.
	generation := was.Lifecycle.Generation
	if on == sandbox.OnResumeFailed && isDefinitive(cause) && reported.GetGeneration() <= int64(generation) {
		if err := durabledb.Carry(ctx, tx, was.ID, generation-1, generation); err != nil {
			return was, err
		}
	}
	s = was.Apply(sandbox.Result{
		On: on, Err: cause, Note: sandbox.HostNote(httpapi.Clip(reported.GetReason())),
		Generation: sandbox.Generation(reported.GetGeneration()),
		Driver:     reported.GetDriver(), IP: reported.GetIp(), SavedBytes: reported.GetKeptBytes(), WithMemory: reported.GetWithMemory(),
	}, tx.Now)
	l, pending := &s.Lifecycle, was.Lifecycle.Pending
	if on == sandbox.OnPauseFailed && was.Cause() == sandbox.CauseTimeout {
		// The timeout still applies: retry the failed pause with exponential backoff.
		l.Pending.Failures = pending.Failures + 1
		s.ExpiresAt = tx.Now.Add(backoff.Delay(svc.Timings.PauseMinBackoff, svc.Timings.PauseMaxBackoff, pending.Failures))
		l.Pending.RetryUS = s.ExpiresAt.UnixMicro()
	}
	if s, err = sandboxdb.FinishTransition(ctx, tx, s, on, was); err != nil {
		return s, err
	}
	return s, svc.Routing.Enqueue(ctx, tx, s.ID)
}

// updateFleet confirms or releases the sandbox's reservation after a transition.
func (svc *Service) updateFleet(s sandbox.Sandbox, t *hostpb.HostTruth) {
	if s.State == sandbox.Running {
		svc.Fleet.Confirm(s.ID, s.HostID, s.ChangedAt, t)
		return
	}
	svc.Fleet.Ledger.Release(s.ID)
	svc.Fleet.ObserveUsage(s.HostID, t)
}
