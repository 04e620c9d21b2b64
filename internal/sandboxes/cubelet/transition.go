package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
)

// transition is a pause, resume or rollback in progress. It moves a sandbox to a new generation.
type transition struct {
	phase          journal.Phase
	generation     int64
	prevGeneration int64            // restored by cancelTransitionLocked
	prevFailure    *journal.Failure // likewise
	done           chan struct{}
	err            error // set before done is closed
}

// awaitFinishing waits for an earlier transition that has reached its state and is only cleaning up.
// The host already reports that state, so a caller may rely on it.
func (l *ledger) awaitFinishing(ctx context.Context, id string, generation int64) {
	l.Lock()
	s, t := l.sandboxes[id], l.transitions[id]
	finishing := s != nil && t != nil && t.generation < generation && (s.state == paused || s.state == running)
	var releasing chan struct{}
	if s != nil && s.status.Generation < generation {
		releasing = s.releasing
	}
	l.Unlock()
	if finishing {
		_ = t.wait(ctx) // its own caller gets the result
	} else if releasing != nil { // the pause followed a crash, or its cleanup has outlasted it
		ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
		defer cancel()
		_ = waitFor(ctx, releasing) // see checkReleasedLocked
	}
}

// requestTransitionLocked checks the requested generation against the sandbox's, then begins a
// transition from one of the given states or joins an identical one. If owner is true, the caller
// must run it. The transition is nil if the sandbox is already in the target state at that
// generation.
func (l *ledger) requestTransitionLocked(
	id string, phase journal.Phase, generation int64, from ...state,
) (s *Runner, t *transition, owner bool, err error) {
	s, ok := l.sandboxes[id]
	if !ok {
		return nil, nil, false, fault.New(fault.SandboxNotFound, "sandbox %q on host %s", id, l.nodeID)
	}
	target := map[journal.Phase]state{journal.Pausing: paused, journal.Resuming: running, journal.RollingBack: running}[phase]
	current := s.status.Generation
	t = l.transitions[id]
	switch {
	case generation < current: // a stale generation
		return s, nil, false, fault.New(fault.StaleGeneration,
			"sandbox %s: requested generation %d is older than generation %d on the host", id, generation, current)
	case t != nil && t.generation == generation && t.phase == phase:
		return s, t, false, nil // a retry joins the transition
	case t != nil:
		return s, nil, false, fault.New(fault.SandboxNotReady, "sandbox %s is %s", id, s.state)
	case generation == current && s.status.Failed != nil && s.status.Failed.Generation == current:
		return s, nil, false, s.status.Failed.Err()
	case s.removingLocked() || s.state == exited:
		return s, nil, false, fault.New(fault.SandboxGone, "sandbox %s is %s: %s", id, s.state, s.reason)
	case generation == current && s.state == target:
		return s, nil, false, nil
	case generation == current:
		return s, nil, false, fault.New(fault.StaleGeneration,
			"sandbox %s is %s in generation %d; a different transition needs a newer generation", id, s.state, current)
	case s.state == target && phase != journal.RollingBack:
		return s, l.beginTransitionLocked(s, phase, generation), true, nil // only the generation changes
	case slices.Contains(from, s.state):
		return s, l.beginTransitionLocked(s, phase, generation), true, nil
	}
	return s, nil, false, fault.New(fault.SandboxNotReady, "sandbox %s is %s %s", id, s.state, s.reason)
}

func (l *ledger) beginTransitionLocked(s *Runner, phase journal.Phase, generation int64) *transition {
	t := &transition{
		phase: phase, generation: generation, prevGeneration: s.status.Generation, prevFailure: s.status.Failed, done: make(chan struct{}),
	}
	l.transitions[s.id] = t
	l.abortUploadsLocked(s.id)
	s.status.Generation = generation
	s.status.Failed = nil
	return t
}

// runTransition runs do in the background and completes t with its result. The transition continues
// if its caller leaves; a timeout, a delete or a shutdown aborts it.
func (c *Cubelet) runTransition(ctx context.Context, s *Runner, t *transition, limit time.Duration, do func(context.Context) error) {
	s.goOperation(ctx, limit, func(opCtx context.Context) {
		err := do(opCtx)
		if err != nil {
			level := slog.LevelWarn
			if errors.Is(err, errInUseAgain) {
				level = slog.LevelInfo
			}
			c.log.Log(opCtx, level, "sandbox transition failed", slog.String("sandbox_id", s.id),
				slog.String("way", string(t.phase)), slog.Int64("generation", t.generation), slog.String("error", err.Error()))
		}
		c.ledger.Lock()
		if c.ledger.transitions[s.id] == t {
			delete(c.ledger.transitions, s.id)
		}
		c.ledger.Unlock()
		t.err = err
		close(t.done)
		c.heartbeatSoon()
		c.warm.wake.Fire()
	})
}

// wait returns the result of t. A nil transition has already succeeded.
func (t *transition) wait(ctx context.Context) error {
	if t == nil {
		return nil
	}
	select {
	case <-t.done:
		return t.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// recordGeneration journals a new generation of s that does not change its state.
func (s *Runner) recordGeneration() error {
	s.opMu.Lock()
	defer s.opMu.Unlock()
	e, ok := s.entryUnlessRemoving()
	if !ok {
		return fault.New(fault.SandboxGone, "sandbox %s was deleted during the operation", s.id)
	}
	if err := s.env.journal.Put(e); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal of sandbox %s", s.id)
	}
	return nil
}

// transitionError wraps the error of a failed transition in code, unless its cause has a more
// specific fault code.
func transitionError(ctx context.Context, code *fault.Code, s *Runner, err error) error {
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errDeleted):
		return fault.Wrap(fault.SandboxGone, errDeleted, "sandbox %s", s.id)
	case errors.Is(cause, errStopping):
		return fault.Wrap(fault.HostUnreachable, errStopping, "sandbox %s", s.id)
	}
	if errors.Is(err, network.ErrRulesLost) {
		return fault.Wrap(fault.NetworkRulesLost, err, "sandbox %s", s.id)
	}
	for _, specific := range []*fault.Code{
		fault.DiskFull, fault.DiskFailed, fault.Unsupported, fault.RuntimeRetired, fault.GPUInUse,
		fault.NestedNetworks, fault.InsufficientCapacity, fault.HostBusy, fault.SandboxGone, fault.NetworkRulesLost,
	} {
		if errors.Is(err, specific) {
			return err
		}
	}
	return fault.Wrap(code, err, "sandbox %s", s.id)
}

// cancelTransitionLocked undoes beginTransitionLocked before any work was done, so the same
// generation can be requested again.
func (l *ledger) cancelTransitionLocked(s *Runner, t *transition, cause error) {
	delete(l.transitions, s.id)
	s.status.Generation = t.prevGeneration
	s.status.Failed = t.prevFailure
	t.err = cause
	close(t.done)
}
