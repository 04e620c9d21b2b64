package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
)

// transitional are the states of a pause, resume or rollback in progress. A transition has three
// steps: a transaction moves the row to such a state with a new generation and an outbox message;
// the host is called; and a second transaction records the result. The request and the outbox may
// run the last two concurrently, because the host joins calls of one generation and the row accepts
// only one result.
var transitional = []sandbox.State{sandbox.Pausing, sandbox.Resuming, sandbox.RollingBack}

const (
	// maxTransitionPoll caps the delay between polls of a sandbox in transition.
	maxTransitionPoll = 250 * time.Millisecond
)

// beginTransition moves a sandbox to a transitional state. The outbox calls its host after the
// given delay, unless the result is recorded first. tx must have locked the row.
func (svc *Service) beginTransition(
	ctx context.Context, tx *store.Tx, s sandbox.Sandbox, on sandbox.Event, after time.Duration,
) (sandbox.Sandbox, error) {
	s.Lifecycle.Generation++
	s.Reason = "" // This clears any earlier failure.
	s, err := sandboxdb.MoveSandbox(ctx, tx, s, on)
	if err != nil {
		return s, err
	}
	if err := svc.Routing.Enqueue(ctx, tx, s.ID); err != nil {
		return s, err
	}
	return s, enqueueTransition(ctx, tx, s, after)
}

func enqueueTransition(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, after time.Duration) error {
	generation := generationOf(s)
	return tx.EnqueueFallback(ctx, store.Message{
		Topic: outbox.TopicTransition, Key: string(s.ID), Payload: []byte(generation), Trace: outbox.TraceParent(ctx),
	}, generation, after)
}

// generationOf returns the payload and the name of a transition's message.
func generationOf(s sandbox.Sandbox) string {
	return strconv.FormatInt(int64(s.Lifecycle.Generation), 10)
}

// update runs fn with a sandbox's locked row, in a transaction whose commit is shared.
func (svc *Service) update(ctx context.Context, id sandbox.ID, fn func(tx *store.Tx, s sandbox.Sandbox) error) error {
	shared := store.WillRead(ctx, id)
	return masterdb.RetryConflicts(ctx, func() error {
		return svc.DB.UpdateShared(shared, func(tx *store.Tx) error {
			if err := quota.LockExpected(ctx, tx); err != nil {
				return err
			}
			s, err := sandboxdb.LockSandbox(ctx, tx, id)
			if err != nil {
				return err
			}
			return fn(tx, s)
		})
	})
}

// requestTransition begins a transition for a caller that will run it. prepare may change or reject
// the row within the transaction. raced reports that the state changed first, so the caller must
// decide again.
func (svc *Service) requestTransition(
	ctx context.Context, id sandbox.ID, on sandbox.Event, prepare func(tx *store.Tx, s *sandbox.Sandbox) error,
) (s sandbox.Sandbox, raced bool, err error) {
	err = svc.update(ctx, id, func(tx *store.Tx, row sandbox.Sandbox) (err error) {
		s = row
		raced = false
		if err := CheckNotBuilding(ctx, s); err != nil {
			return err
		}
		_, rejected := sandbox.Machine.Step(s.State, on, fsm.None{})
		if raced = rejected != nil; raced {
			return nil
		}
		if err := prepare(tx, &s); err != nil {
			return err
		}
		s, err = svc.beginTransition(ctx, tx, s, on, outboxDelay)
		return err
	})
	if err != nil || raced {
		return s, raced, err
	}
	svc.Outbox.Notify(outbox.TopicRoute)
	return s, false, svc.Failpoint("master.life.after_commit")
}

// awaitTransition runs a transition and returns an error unless it reaches want or a later
// generation has replaced it. The transition continues if ctx ends.
func (svc *Service) awaitTransition(ctx context.Context, s sandbox.Sandbox, want sandbox.State) (sandbox.Sandbox, error) {
	next, err := svc.runTransition(ctx, s)
	if err == nil && next.State == s.State && next.Lifecycle.Generation == s.Lifecycle.Generation {
		next, err = svc.awaitStable(ctx, s.ID) // The host is still working on the transition.
	}
	if next.Detached() {
		return next, StateError(next) // Its host was lost meanwhile.
	}
	if next.Lifecycle.Generation == s.Lifecycle.Generation {
		switch next.State {
		case want:
			if s.State == sandbox.RollingBack && err != nil && isDefinitive(err) {
				return next, errNotRolledBack(next, err)
			}
			return next, nil
		case sandbox.Terminating, sandbox.Terminated:
			return next, errors.Join(StateError(next), err)
		}
	}
	if err == nil && next.Lifecycle.Generation == s.Lifecycle.Generation {
		err = fault.New(fault.SandboxNotReady, "sandbox %s is %s", next.ID, sandbox.Describe(next.State, next.Reason))
	}
	return next, err
}

// runTransition executes a transition. If the driver cannot save memory, it retries the pause with
// files only.
func (svc *Service) runTransition(ctx context.Context, s sandbox.Sandbox) (next sandbox.Sandbox, err error) {
	ctx, cancel := svc.Tasks.Detach(ctx, svc.TransitionTimeout)
	defer cancel()
	next, err = svc.attemptTransition(ctx, s)
	if next.State == sandbox.Pausing && s.State == sandbox.Pausing &&
		next.Lifecycle.Generation > s.Lifecycle.Generation && errors.Is(err, fault.Unsupported) {
		return svc.attemptTransition(ctx, next)
	}
	return next, err
}

// handleTransition is the outbox's retry of a pause, resume or rollback that has no result yet.
func (svc *Service) handleTransition(ctx context.Context, msg store.Message) error {
	s, err := svc.DB.Sandbox(ctx, sandbox.ID(msg.Key))
	if errors.Is(err, fault.SandboxNotFound) {
		return nil
	}
	if err != nil || !s.State.InTransition() || generationOf(s) != string(msg.Payload) {
		return err
	}
	if s.State == sandbox.RollingBack {
		if canceled, err := svc.cancelRestoredRollback(ctx, s); canceled || err != nil {
			return err
		}
	}
	next, err := svc.attemptTransition(ctx, s)
	if err != nil && s.State == sandbox.Pausing && s.Cause() == sandbox.CauseTimeout {
		svc.reportPauseFailure(ctx, s, next, err)
	}
	if !next.State.InTransition() || next.Lifecycle.Generation != s.Lifecycle.Generation {
		svc.Outbox.Notify(outbox.TopicTransition) // Another transition may follow, such as a pause without memory.
		return nil                                // The result has been recorded, whether it is a success or a failure.
	}
	return err
}

// reportPauseFailure logs and counts a failed pause on timeout that turned s into next. Failures
// caused by the host are retried without limit, so an operator must fix them.
func (svc *Service) reportPauseFailure(ctx context.Context, s, next sandbox.Sandbox, cause error) {
	if next.State == sandbox.Paused || s.Lifecycle.WithMemory && errors.Is(cause, fault.Unsupported) {
		return // Either only the response was lost, or a pause without memory follows.
	}
	svc.pauseFailures.WithLabelValues(fault.Of(cause).Name).Inc()
	if next.State == sandbox.Running || next.State == sandbox.Pausing {
		svc.Log.WarnContext(ctx, "failed to pause a timed-out sandbox; will retry",
			slog.String("sandbox_id", string(s.ID)), slog.String("host_id", string(s.HostID)), slog.String("error", cause.Error()))
	}
}

// attemptTransition calls the host once and records the result. If the host is unreachable, the row
// stays as it is and the outbox retries.
func (svc *Service) attemptTransition(ctx context.Context, s sandbox.Sandbox) (sandbox.Sandbox, error) {
	client, err := svc.Hosts.ClientByID(ctx, s.HostID)
	if err != nil {
		return s, err
	}
	reported, usage, err := svc.callHost(ctx, client, s)
	if err == nil {
		if err := svc.Failpoint("master.life.after_host"); err != nil {
			return s, err
		}
		next, err := svc.finishTransition(ctx, s, reported, nil)
		svc.updateFleet(next, usage)
		return next, err
	}
	if s.State == sandbox.Resuming && errors.Is(err, fault.HostBusy) {
		return s, err // The sandbox keeps its reservation for the next attempt.
	}
	svc.Fleet.Ledger.Release(s.ID)
	svc.Fleet.ObserveUsage(s.HostID, serve.HostUsageOf(err))
	return svc.finishFromHostState(ctx, client, s, err)
}

// callHost sends the pause, resume or rollback that the sandbox's state calls for.
func (svc *Service) callHost(
	ctx context.Context, client hostpb.HostServiceClient, s sandbox.Sandbox,
) (reported *hostpb.Sandbox, usage *hostpb.HostTruth, err error) {
	id, generation := string(s.ID), int64(s.Lifecycle.Generation)
	if s.State == sandbox.Pausing {
		a, err := client.PauseSandbox(ctx, &hostpb.PauseSandboxRequest{
			SandboxId: id, Generation: generation, WithMemory: s.Lifecycle.WithMemory, Reason: pauseReason(s),
		})
		return a.GetSandbox(), a.GetTruth(), hostconn.Error(ctx, err, s.HostID)
	}
	hostGuest, err := store.ReadShared(ctx, svc.DB, func(tx *store.Tx) (bool, error) {
		d, err := templatedb.GetDefinition(ctx, tx, s.TemplateID)
		if err != nil {
			return false, ignore.Error(err, fault.TemplateNotFound) // A recovered sandbox may have no template.
		}
		return templatedb.UsesHostGuest(ctx, tx, d)
	})
	if err != nil {
		return nil, nil, err
	}
	if s.State == sandbox.RollingBack {
		a, err := client.RollbackSandbox(ctx, &hostpb.RollbackSandboxRequest{
			SandboxId: id, SnapshotId: string(s.Lifecycle.Pending.Snapshot), Generation: generation, HostGuest: hostGuest,
		})
		return a.GetSandbox(), a.GetTruth(), hostconn.Error(ctx, err, s.HostID)
	}
	if _, _, err := svc.Fleet.View(ctx); err != nil {
		return nil, nil, err
	}
	secrets, err := svc.Egress.SecretsFor(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	// Reserve the capacity, so that new creates do not take it.
	svc.Fleet.WithView(func(_ *scheduler.View, now time.Time) {
		svc.Fleet.Ledger.Reserve(scheduler.Reservation{
			Sandbox: s.ID, Host: s.HostID, Template: s.TemplateID, Resources: s.Resources, At: now,
		})
	})
	a, err := client.ResumeSandbox(ctx, &hostpb.ResumeSandboxRequest{
		SandboxId: id, Generation: generation, FilesOnly: s.Lifecycle.Pending.FilesOnly, Secrets: secrets, HostGuest: hostGuest,
	})
	return a.GetSandbox(), a.GetTruth(), hostconn.Error(ctx, err, s.HostID)
}

// pauseReason returns one of the reasons that hosts know.
func pauseReason(s sandbox.Sandbox) string {
	if cause := s.Cause(); cause == sandbox.CauseIdle || cause == sandbox.CauseTimeout {
		return string(cause)
	}
	return sandbox.ReasonRequest
}

// whenStable runs do on a sandbox that is not in transition, and again if it fails because a transition has begun.
func (svc *Service) whenStable(ctx context.Context, id sandbox.ID, do func(sandbox.Sandbox) error) error {
	s, err := svc.awaitStable(ctx, id)
	for err == nil {
		failure, tried := do(s), s.Lifecycle.Generation
		if failure == nil {
			return nil
		}
		if s, err = svc.awaitStable(ctx, id); err != nil || s.Lifecycle.Generation == tried {
			return failure
		}
	}
	return err
}

// awaitStable waits until a sandbox is not in transition, and returns its row.
func (svc *Service) awaitStable(ctx context.Context, id sandbox.ID) (sandbox.Sandbox, error) {
	return svc.awaitWhile(ctx, id, func(s sandbox.Sandbox) bool { return s.State.InTransition() })
}

func (svc *Service) awaitWhile(ctx context.Context, id sandbox.ID, busy func(sandbox.Sandbox) bool) (sandbox.Sandbox, error) {
	for retry := backoff.New(masterdb.MinPollInterval, maxTransitionPoll); ; {
		s, err := svc.DB.Sandbox(ctx, id)
		if err != nil || !busy(s) {
			return s, err
		}
		if retry.Wait(ctx) != nil {
			return s, stillBusy(s, ctx.Err())
		}
	}
}

func stillBusy(s sandbox.Sandbox, cause error) error {
	return fault.Wrap(fault.SandboxNotReady, cause, "sandbox %s is still %s on host %s", s.ID, s.State, s.HostID)
}

// StateError returns the error for an operation that the sandbox's state does not allow.
func StateError(s sandbox.Sandbox) error {
	if s.State == sandbox.Terminating || s.State == sandbox.Terminated {
		return fault.New(fault.SandboxGone, "sandbox %s has terminated (reason: %s)", s.ID, s.Reason)
	}
	err := &fault.Error{Code: fault.SandboxNotReady, Message: "sandbox " + string(s.ID) + " is " + sandbox.Describe(s.State, s.Reason)}
	if phase := s.Phase(); phase == sandbox.PhasePaused || phase == sandbox.PhaseTimedOut || phase == sandbox.PhaseCrashed || s.Evicted() {
		err.Remedy = "resume it with `paddock sandbox resume " + string(s.ID) + "`"
	}
	return err
}

// sweepTransitions enqueues stuck transitions that have no outbox message.
func (svc *Service) sweepTransitions(ctx context.Context) error {
	list, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]sandbox.Sandbox, error) {
		return sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{
			States: transitional, ChangedBefore: tx.Now.Add(-svc.Timings.TransitionStaleAfter), Limit: sweep.BatchSize, OldestFirst: true,
		})
	})
	if err != nil || len(list) == 0 {
		return err
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		for _, s := range list {
			queued, err := tx.HasPending(ctx, outbox.TopicTransition, string(s.ID))
			if err == nil && !queued {
				err = enqueueTransition(ctx, tx, s, 0)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	svc.Outbox.Notify(outbox.TopicTransition)
	return err
}
