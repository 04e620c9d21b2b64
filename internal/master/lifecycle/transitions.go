package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/fsm"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// passing are the states in which a host is at work on a sandbox that runs or
// is kept. One transaction moves a sandbox there, with a new generation and a
// message; the host is called; another transaction moves it on by what the host
// has. Whoever asked, the outbox and the sweep all do the latter two in the same
// way, side by side: the host joins calls of one generation, and the row takes
// one answer.
var passing = []sandbox.State{sandbox.Pausing, sandbox.Resuming, sandbox.RollingBack}

func isPassing(s sandbox.State) bool { return slices.Contains(passing, s) }

const (
	// longestRest is how long it is waited between two looks at a sandbox that a
	// host is at work on.
	longestRest = 250 * time.Millisecond
	// busyPause is the first pause after a host that had its hands full.
	busyPause = 20 * time.Millisecond
)

// intend moves a sandbox that stands still into a passing state: its host is to
// be called, at the latest by the outbox after the given time.
func (svc *Service) intend(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, on sandbox.Event, after time.Duration) (sandbox.Sandbox, error) {
	s.Life.Generation++
	s.Reason = "" // of an earlier failure
	s, err := sandboxdb.MoveSandbox(ctx, tx, s, on)
	if err != nil {
		return s, err
	}
	if err := svc.Routing.Enqueue(ctx, tx, s.ID); err != nil {
		return s, err
	}
	return s, enqueueLife(ctx, tx, s, after)
}

func enqueueLife(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, after time.Duration) error {
	return tx.Enqueue(ctx, store.Message{Topic: outbox.TopicTransition, Key: string(s.ID), Payload: []byte(strconv.FormatInt(int64(s.Life.Generation), 10)), Trace: outbox.TraceParent(ctx)}, after)
}

// ask is intend for somebody who waits. prepare sees the row in the transaction
// and may refuse. moved tells that somebody else was faster: look again.
func (svc *Service) ask(ctx context.Context, id sandbox.ID, on sandbox.Event, prepare func(tx *store.Tx, s *sandbox.Sandbox) error) (s sandbox.Sandbox, moved bool, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		moved = false
		if s, err = sandboxdb.GetSandbox(ctx, tx, id); err != nil {
			return err
		}
		_, no := sandbox.Machine.Step(s.State, on, fsm.None{})
		if moved = no != nil; moved {
			return nil
		}
		if err := prepare(tx, &s); err != nil {
			return err
		}
		s, err = svc.intend(ctx, tx, s, on, followUp)
		return err
	})
	if err != nil || moved {
		return s, moved, err
	}
	svc.Outbox.Notify(outbox.TopicRoute)
	return s, false, svc.Failpoint("master.life.after_commit")
}

// fulfil calls the host of a sandbox in a passing state, settles it, and refuses
// unless it is then where it was to go, or has been there. The work goes on when
// the caller does not: it has begun.
func (svc *Service) fulfil(ctx context.Context, s sandbox.Sandbox, want sandbox.State) (sandbox.Sandbox, error) {
	next, err := svc.passOn(ctx, s)
	if err == nil && next.State == s.State && next.Life.Generation == s.Life.Generation {
		next, err = svc.atRest(ctx, s.ID) // its host is at work on it still
	}
	if next.Life.Generation == s.Life.Generation {
		switch next.State {
		case want:
			return next, nil
		case sandbox.Terminating, sandbox.Terminated:
			return next, errors.Join(StateError(next), err)
		}
	}
	if err == nil && next.Life.Generation == s.Life.Generation {
		err = fault.New(fault.SandboxNotReady, "sandbox %s is %s", next.ID, sandbox.Describe(next.State, next.Reason))
	}
	return next, err
}

// passOn carries a sandbox, and again when what failed is to be done otherwise.
func (svc *Service) passOn(ctx context.Context, s sandbox.Sandbox) (next sandbox.Sandbox, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), svc.TransitionTimeout)
	defer cancel()
	defer context.AfterFunc(svc.Tasks.Context(), cancel)()
	if next, err = svc.carry(ctx, s); next.State == sandbox.Pausing && s.State == sandbox.Pausing && next.Life.Generation > s.Life.Generation && errors.Is(err, fault.Unsupported) {
		return svc.carry(ctx, next) // without its memory
	}
	return next, err
}

// live carries what a message tells of, unless it is over.
func (svc *Service) live(ctx context.Context, msg store.Message) error {
	s, err := svc.DB.Sandbox(ctx, sandbox.ID(msg.Key))
	if errors.Is(err, fault.SandboxNotFound) {
		return nil
	}
	if err != nil || !isPassing(s.State) || strconv.FormatInt(int64(s.Life.Generation), 10) != string(msg.Payload) {
		return err
	}
	next, err := svc.carry(ctx, s)
	if err != nil && s.State == sandbox.Pausing && s.Life.Wish.Timeout {
		svc.reportOverdue(ctx, s, next, err)
	}
	if !isPassing(next.State) || next.Life.Generation != s.Life.Generation {
		svc.Outbox.Notify(outbox.TopicTransition) // what follows from it, if anything does
		return nil                                // it is settled, whichever way
	}
	return err
}

// reportOverdue tells operators of a pause on timeout that failed and left s as
// next. What the host causes is retried without a limit, so only they can end it.
func (svc *Service) reportOverdue(ctx context.Context, s, next sandbox.Sandbox, why error) {
	if next.State == sandbox.Paused || s.Life.WithMemory && errors.Is(why, fault.Unsupported) {
		return // only the answer was lost, or it is paused without memory next
	}
	svc.pauseFailures.WithLabelValues(fault.Of(why).Name).Inc()
	if next.State == sandbox.Running || next.State == sandbox.Pausing {
		svc.Log.WarnContext(ctx, "sandbox whose time is up could not be paused; it is tried again",
			slog.String("sandbox_id", string(s.ID)), slog.String("host_id", string(s.HostID)), slog.String("error", why.Error()))
	}
}

// carry calls the host and settles the row by its answer. The error is the
// host's, or why it could not be asked: then the row stands where it stood, and
// the outbox asks again.
func (svc *Service) carry(ctx context.Context, s sandbox.Sandbox) (sandbox.Sandbox, error) {
	f, err := svc.DB.Host(ctx, s.HostID)
	if err != nil {
		return s, err
	}
	client, err := svc.Hosts.Client(f)
	if err != nil {
		return s, err
	}
	shown, truth, err := svc.callLife(ctx, client, s)
	if err == nil {
		if err := svc.Failpoint("master.life.after_host"); err != nil {
			return s, err
		}
		next, err := svc.settle(ctx, s, shown, nil)
		svc.fleetSettled(next, truth)
		return next, err
	}
	svc.Fleet.Ledger.Release(s.ID)
	if t := serve.TruthOf(err); t != nil {
		svc.Fleet.ObserveUsage(s.HostID, t)
	}
	return svc.settleByTruth(ctx, client, s, err)
}

// callLife asks the host for what a passing state is on the way to.
func (svc *Service) callLife(ctx context.Context, client hostpb.HostServiceClient, s sandbox.Sandbox) (shown *hostpb.Sandbox, truth *hostpb.HostTruth, err error) {
	id, generation := string(s.ID), int64(s.Life.Generation)
	switch s.State {
	case sandbox.Pausing:
		a, err := client.PauseSandbox(ctx, &hostpb.PauseSandboxRequest{SandboxId: id, Generation: generation, WithMemory: s.Life.WithMemory, Reason: reasonOfPause(s)})
		return a.GetSandbox(), a.GetTruth(), hostconn.Error(ctx, err, s.HostID)
	case sandbox.RollingBack:
		a, err := client.RollbackSandbox(ctx, &hostpb.RollbackSandboxRequest{SandboxId: id, SnapshotId: string(s.Life.Wish.Snapshot), Generation: generation})
		return a.GetSandbox(), a.GetTruth(), hostconn.Error(ctx, err, s.HostID)
	}
	if _, _, err := svc.Fleet.View(ctx); err != nil {
		return nil, nil, err
	}
	// What it takes is held for it, so that creates are not sent into its way.
	svc.Fleet.WithView(func(_ *scheduler.View, now time.Time) {
		svc.Fleet.Ledger.Charge(scheduler.Charge{Sandbox: s.ID, Host: s.HostID, Template: s.TemplateID, Resources: s.Resources, At: now})
	})
	for pause := busyPause; ; pause = min(2*pause, masterdb.MaxPollInterval) {
		a, err := client.ResumeSandbox(ctx, &hostpb.ResumeSandboxRequest{SandboxId: id, Generation: generation, FilesOnly: s.Life.Wish.FilesOnly})
		if err = hostconn.Error(ctx, err, s.HostID); !errors.Is(err, fault.HostBusy) {
			return a.GetSandbox(), a.GetTruth(), err
		}
		if backoff.Sleep(ctx, pause) != nil {
			return nil, nil, err
		}
	}
}

func reasonOfPause(s sandbox.Sandbox) string {
	if s.Life.Wish.Timeout {
		return reasonTimeout
	}
	return ReasonRequest
}

// firm reports whether a host itself said no: it was reached, and its answer
// was not lost.
func firm(err error) bool {
	switch fault.Of(err) {
	case fault.HostUnreachable, fault.PeerUnavailable, fault.Deadline, fault.CallCancelled, fault.HostBusy:
		return false
	}
	return true
}

// settleByTruth asks the host what it has, after a call that did not succeed,
// and settles the row by that. A host that cannot be asked settles nothing.
func (svc *Service) settleByTruth(ctx context.Context, client hostpb.HostServiceClient, s sandbox.Sandbox, why error) (sandbox.Sandbox, error) {
	// The call may have used up its time, and the answer is worth the wait.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
	defer cancel()
	defer context.AfterFunc(svc.Tasks.Context(), cancel)()
	a, err := client.GetSandbox(ctx, &hostpb.GetSandboxRequest{SandboxId: string(s.ID)})
	switch err = hostconn.Error(ctx, err, s.HostID); {
	case errors.Is(err, fault.SandboxNotFound):
		next, err := svc.settle(ctx, s, nil, why)
		svc.fleetSettled(next, nil)
		return next, errors.Join(why, err)
	case err != nil:
		return s, why
	}
	shown := a.GetSandbox()
	met := shown.GetGeneration() >= int64(s.Life.Generation)
	if s.State == sandbox.RollingBack {
		met = met && shown.GetState() != hostpb.SandboxState_SANDBOX_STATE_RUNNING // it does not tell which of the two states it has
	}
	if !firm(why) && !met {
		return s, why // it may not have heard of it: it is told again
	}
	next, err := svc.settle(ctx, s, shown, why)
	svc.fleetSettled(next, nil)
	return next, errors.Join(why, err)
}

// settle moves a row out of the passing state that s has it in, by what its host
// shows, nil for nothing. why is the host's refusal. A row that has gone on
// since, or that the host is still at work on, stays.
func (svc *Service) settle(ctx context.Context, s sandbox.Sandbox, shown *hostpb.Sandbox, why error) (next sandbox.Sandbox, err error) {
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if next, err = sandboxdb.GetSandbox(ctx, tx, s.ID); err != nil {
			return err
		}
		if next.State != s.State || next.Life.Generation != s.Life.Generation {
			return nil // a stale answer changes nothing
		}
		next, err = svc.settleIn(ctx, tx, next, shown, why)
		return err
	})
	if err != nil {
		return s, err
	}
	if next.State != s.State {
		svc.Outbox.Notify(outbox.TopicRoute)
		svc.Outbox.Notify(outbox.TopicSandboxDelete)
	}
	return next, nil
}

func (svc *Service) settleIn(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, shown *hostpb.Sandbox, why error) (sandbox.Sandbox, error) {
	if shown == nil {
		return svc.TerminateTx(ctx, tx, s.ID, ReasonLost, 0)
	}
	if shown.GetState() == hostpb.SandboxState_SANDBOX_STATE_EXITED {
		return svc.TerminateTx(ctx, tx, s.ID, endedBy(shown, why), 0)
	}
	on, ok := outcome(s.State, shown.GetState(), why)
	if !ok {
		return s, nil // it is at work on it
	}
	wish := s.Life.Wish
	without := on == sandbox.OnPauseVoid && s.Life.WithMemory && !wish.Memory && errors.Is(why, fault.Unsupported)
	s, err := svc.arrive(ctx, tx, s, on, shown, why)
	if err == nil && !without && s.Life.Wish.Strikes > wish.Strikes && svc.outOfPauses(s.Life.Wish.Strikes) {
		// A sandbox can make its pause fail, and must not outlive its timeout by that.
		svc.Log.WarnContext(ctx, "sandbox whose time is up could not be paused; it is deleted",
			slog.String("sandbox_id", string(s.ID)), slog.String("host_id", string(s.HostID)), slog.String("error", s.Reason))
		return svc.TerminateTx(ctx, tx, s.ID, reasonTimeout+": "+s.Reason, 0)
	}
	if err != nil || !without {
		return s, err
	}
	// Nobody insists on the memory, and its driver cannot keep it.
	s.Life.WithMemory, s.Life.Wish, s.Reason, s.ExpiresAt = false, wish, "", time.Time{}
	return svc.intend(ctx, tx, s, sandbox.OnPauseAsked, followUp)
}

func endedBy(shown *hostpb.Sandbox, why error) string {
	switch {
	case shown.GetReason() != "":
		return shown.GetReason()
	case why != nil:
		return ReasonFailedPrefix + why.Error()
	}
	return "it ended by itself"
}

// outcome is what became of a passing sandbox that its host has in a state.
func outcome(s sandbox.State, shown hostpb.SandboxState, why error) (on sandbox.Event, ok bool) {
	running, paused := shown == hostpb.SandboxState_SANDBOX_STATE_RUNNING, shown == hostpb.SandboxState_SANDBOX_STATE_PAUSED
	switch {
	case s == sandbox.Pausing && paused:
		return sandbox.OnPaused, true
	case s == sandbox.Pausing && running:
		return sandbox.OnPauseVoid, true
	case s == sandbox.Resuming && running:
		return sandbox.OnResumed, true
	case s == sandbox.Resuming && paused:
		return sandbox.OnWakeVoid, true
	case s == sandbox.RollingBack && running && why == nil:
		return sandbox.OnRolledBack, true
	case s == sandbox.RollingBack && running:
		return sandbox.OnRollbackVoid, true
	case s == sandbox.RollingBack && paused:
		return sandbox.OnRollbackKept, true
	}
	return "", false
}

// failureReasons begin the reason of a sandbox after the events that are failures.
var failureReasons = map[sandbox.Event]string{
	sandbox.OnPauseVoid:    "last pause failed",
	sandbox.OnWakeVoid:     "last resume failed",
	sandbox.OnRollbackVoid: "last rollback failed",
	sandbox.OnRollbackKept: "rolled back, but not resumed",
}

// arrive moves a sandbox to a state in which it stands still, and notes what its
// host shows of it there.
func (svc *Service) arrive(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, on sandbox.Event, shown *hostpb.Sandbox, why error) (sandbox.Sandbox, error) {
	wish := s.Life.Wish
	l := &s.Life
	l.Wish, s.Reason = sandbox.Wish{}, ""
	l.Generation = max(l.Generation, sandbox.Generation(shown.GetGeneration()))
	if shown.GetDriver() != "" {
		l.Driver = shown.GetDriver()
	}
	if what, failed := failureReasons[on]; failed && why != nil {
		s.Reason = what + ": " + why.Error()
	}
	if on == sandbox.OnPaused || on == sandbox.OnWakeVoid || on == sandbox.OnRollbackKept {
		// What is kept waits for as long as nobody wants it.
		s.IP, s.ExpiresAt, l.KeptBytes, l.WithMemory = "", time.Time{}, shown.GetKeptBytes(), shown.GetWithMemory()
	} else {
		s.IP, l.KeptBytes, l.WithMemory = shown.GetIp(), 0, false
		s.ExpiresAt = spec.ExpiresAt(tx.Now, l.Timeout)
	}
	switch {
	case on == sandbox.OnRolledBack, on == sandbox.OnRollbackKept:
		l.Snapshot = wish.Snapshot
	case on == sandbox.OnPauseVoid && wish.Timeout:
		// It is due still, and tried again, ever later.
		l.Wish.Tries = wish.Tries + 1
		s.ExpiresAt = tx.Now.Add(min(svc.Timings.PauseMinBackoff<<min(wish.Tries, 10), svc.Timings.PauseMaxBackoff))
		l.Wish.Strikes, l.Wish.RetryUS = wish.Strikes, s.ExpiresAt.UnixMicro()
		// The operator can mend a full or failed disk and lose nothing; a lost answer may have reported one.
		if firm(why) && !errors.Is(why, fault.DiskFull) && !errors.Is(why, fault.DiskFailed) {
			l.Wish.Strikes++
		}
	}
	s, err := sandboxdb.MoveSandbox(ctx, tx, s, on)
	if err != nil {
		return s, err
	}
	return s, svc.Routing.Enqueue(ctx, tx, s.ID)
}

// fleetSettled corrects what the scheduler knows of a host by what became of one
// of its sandboxes.
func (svc *Service) fleetSettled(s sandbox.Sandbox, t *hostpb.HostTruth) {
	if s.State == sandbox.Running {
		svc.Fleet.Confirm(s.ID, s.HostID, s.ChangedAt, t)
		return
	}
	svc.Fleet.Ledger.Release(s.ID)
	svc.Fleet.ObserveUsage(s.HostID, t)
}

// atRest waits until no host is at work on a sandbox and returns its row.
func (svc *Service) atRest(ctx context.Context, id sandbox.ID) (sandbox.Sandbox, error) {
	for pause := masterdb.MinPollInterval; ; pause = min(2*pause, longestRest) {
		s, err := svc.DB.Sandbox(ctx, id)
		if err != nil || !isPassing(s.State) {
			return s, err
		}
		if backoff.Sleep(ctx, pause) != nil {
			return s, fault.Wrap(fault.SandboxNotReady, ctx.Err(), "sandbox %s is %s, and its host %s has not ended that", id, s.State, s.HostID)
		}
	}
}

// StateError is why nothing can be done with a sandbox in a state that is none of
// those in which it could.
func StateError(s sandbox.Sandbox) error {
	if s.State == sandbox.Terminating || s.State == sandbox.Terminated {
		return fault.New(fault.SandboxGone, "sandbox %s ended: %s", s.ID, s.Reason)
	}
	return fault.New(fault.SandboxNotReady, "sandbox %s is %s", s.ID, sandbox.Describe(s.State, s.Reason))
}

// sweepLives sees to it that no sandbox stays in a passing state of which no
// message tells any more.
func (svc *Service) sweepLives(ctx context.Context) error {
	var list []sandbox.Sandbox
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		list, err = sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{States: passing, ChangedBefore: tx.Now.Add(-svc.Timings.TransitionStaleAfter), Limit: sweep.BatchSize, OldestFirst: true})
		return err
	})
	if err != nil || len(list) == 0 {
		return err
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		for _, s := range list {
			waits, err := tx.Waits(ctx, outbox.TopicTransition, string(s.ID))
			if err == nil && !waits {
				err = enqueueLife(ctx, tx, s, 0)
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
