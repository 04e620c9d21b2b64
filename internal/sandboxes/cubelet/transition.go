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
func (c *Cubelet) awaitFinishing(ctx context.Context, id string, generation int64) {
	c.mu.Lock()
	s, t := c.sandboxes[id], c.transitions[id]
	finishing := s != nil && t != nil && t.generation < generation && (s.state == paused || s.state == running)
	c.mu.Unlock()
	if finishing {
		_ = t.wait(ctx) // its own caller gets the result
	}
}

// requestTransitionLocked checks the requested generation against the sandbox's, then begins a
// transition from one of the given states or joins an identical one. If owner is true, the caller
// must run it. The transition is nil if the sandbox is already in the target state at that
// generation.
func (c *Cubelet) requestTransitionLocked(id string, phase journal.Phase, generation int64, from ...state) (s *Instance, t *transition, owner bool, err error) {
	s, ok := c.sandboxes[id]
	if !ok {
		return nil, nil, false, fault.New(fault.SandboxNotFound, "sandbox %q on host %s", id, c.cfg.Cubelet.NodeID)
	}
	target := map[journal.Phase]state{journal.Pausing: paused, journal.Resuming: running, journal.RollingBack: running}[phase]
	current := s.status.Generation
	t = c.transitions[id]
	switch {
	case generation < current: // a stale generation
		return s, nil, false, fault.New(fault.StaleGeneration, "sandbox %s: requested generation %d is older than generation %d on the host", id, generation, current)
	case t != nil && t.generation == generation && t.phase == phase:
		return s, t, false, nil // a retry joins the transition
	case t != nil:
		return s, nil, false, fault.New(fault.SandboxNotReady, "sandbox %s is %s", id, s.state)
	case generation == current && s.status.Failed != nil && s.status.Failed.Generation == current:
		return s, nil, false, s.status.Failed.Err()
	case s.removing || s.state == exited:
		return s, nil, false, fault.New(fault.SandboxGone, "sandbox %s is %s: %s", id, s.state, s.reason)
	case generation == current && s.state == target:
		return s, nil, false, nil
	case generation == current:
		return s, nil, false, fault.New(fault.StaleGeneration, "sandbox %s is %s in generation %d; a different transition needs a newer generation", id, s.state, current)
	case s.state == target && phase != journal.RollingBack:
		return s, c.beginTransitionLocked(s, phase, generation), true, nil // only the generation changes
	case slices.Contains(from, s.state):
		return s, c.beginTransitionLocked(s, phase, generation), true, nil
	}
	return s, nil, false, fault.New(fault.SandboxNotReady, "sandbox %s is %s %s", id, s.state, s.reason)
}

func (c *Cubelet) beginTransitionLocked(s *Instance, phase journal.Phase, generation int64) *transition {
	t := &transition{phase: phase, generation: generation, prevGeneration: s.status.Generation, prevFailure: s.status.Failed, done: make(chan struct{})}
	c.transitions[s.id] = t
	c.abortUploadsLocked(s.id)
	s.status.Generation, s.status.Failed = generation, nil
	return t
}

// runTransition runs do in the background and completes t with its result. The transition continues
// if its caller leaves; a timeout, a delete or a shutdown aborts it.
func (c *Cubelet) runTransition(ctx context.Context, s *Instance, t *transition, limit time.Duration, do func(context.Context) error) {
	c.goOperation(ctx, s, limit, func(opCtx context.Context) {
		err := do(opCtx)
		if err != nil {
			c.log.WarnContext(opCtx, "sandbox transition failed", slog.String("sandbox_id", s.id), slog.String("way", string(t.phase)), slog.Int64("generation", t.generation), slog.String("error", err.Error()))
		}
		c.mu.Lock()
		if c.transitions[s.id] == t {
			delete(c.transitions, s.id)
		}
		c.mu.Unlock()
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
func (c *Cubelet) recordGeneration(s *Instance) error {
	s.opMu.Lock()
	defer s.opMu.Unlock()
	c.mu.Lock()
	e, removing := s.entry(), s.removing
	c.mu.Unlock()
	if removing {
		return fault.New(fault.SandboxGone, "sandbox %s was deleted during the operation", s.id)
	}
	if err := c.journal.Put(e); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal of sandbox %s", s.id)
	}
	return nil
}

// transitionError wraps the error of a failed transition in code, unless its cause has a more
// specific fault code.
func transitionError(ctx context.Context, code *fault.Code, s *Instance, err error) error {
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errDeleted):
		return fault.Wrap(fault.SandboxGone, errDeleted, "sandbox %s", s.id)
	case errors.Is(cause, errStopping):
		return fault.Wrap(fault.HostUnreachable, errStopping, "sandbox %s", s.id)
	}
	if errors.Is(err, network.ErrRulesLost) {
		return fault.Wrap(fault.NetworkRulesLost, err, "sandbox %s", s.id)
	}
	for _, specific := range []*fault.Code{fault.DiskFull, fault.DiskFailed, fault.Unsupported, fault.NestedNetworks, fault.InsufficientCapacity, fault.HostBusy, fault.SandboxGone, fault.NetworkRulesLost} {
		if errors.Is(err, specific) {
			return err
		}
	}
	return fault.Wrap(code, err, "sandbox %s", s.id)
}

// cancelTransitionLocked undoes beginTransitionLocked before any work was done, so the same
// generation can be requested again.
func (c *Cubelet) cancelTransitionLocked(s *Instance, t *transition) {
	delete(c.transitions, s.id)
	s.status.Generation, s.status.Failed = t.prevGeneration, t.prevFailure
	close(t.done)
}

// updateStatus journals a change to the status of s and then applies it in memory. It returns
// errDeleted if s is being removed.
func (c *Cubelet) updateStatus(s *Instance, change func(*journal.Status)) error {
	c.mu.Lock()
	e, removing := s.entry(), s.removing
	c.mu.Unlock()
	if removing {
		return errDeleted
	}
	change(&e.Status)
	if err := c.journal.Put(e); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal of sandbox %s", s.id)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.status = e.Status
	return nil
}

// replaceLocked makes n the current instance of the sandbox. Holders of s reach it through s.next.
func (c *Cubelet) replaceLocked(s, n *Instance) {
	s.next = n
	c.sandboxes[s.id] = n
	c.bumpRevisionLocked()
}
