package cubelet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
)

// Create starts the sandbox that e describes. It returns when the guest responds, the start command
// runs and the readiness probe, if any, has passed.
//
// Create is idempotent: a repeated request returns the same sandbox, and a different request with
// the same ID fails with fault.AlreadyExists. A failed create is cleaned up before Create returns, or in
// the background if ctx ends first. A create is aborted when its last caller leaves. See
// checkAdmissionLocked and ledger.claim for the admission errors.
func (c *Cubelet) Create(ctx context.Context, e journal.Entry) (*Runner, error) {
	for {
		var s *Runner
		var owner bool
		err := c.ledger.claim(ctx, func(space *diskClaim) (err error) {
			s, owner, err = c.admit(e, space)
			return err
		})
		if pending := (*evictionPending)(nil); errors.As(err, &pending) {
			// A warm sandbox holds the last free address; wait for its eviction.
			if err := waitFor(ctx, pending.evicted.removed); err != nil {
				return nil, err
			}
			continue
		}
		if err != nil {
			c.metrics.rejected.WithLabelValues(fault.Of(err).Name).Inc()
			return nil, err
		}
		if s.cleaningUp() {
			// Wait for the cleanup of a failed create with the same ID, then retry.
			if err := waitFor(ctx, s.removed); err != nil {
				return nil, err
			}
			continue
		}
		if owner {
			c.startCreate(ctx, s)
		}
		err = s.awaitCreate(ctx)
		if errors.Is(err, errAbandoned) && ctx.Err() == nil {
			continue // earlier callers abandoned the create, but this one still wants it
		}
		if ctx.Err() == nil && c.restoreFailed(s) {
			continue
		}
		return s, err
	}
}

// cleaningUp reports whether the create of s failed and is being cleaned up.
func (s *Runner) cleaningUp() bool {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	return s.createErr != nil && !errors.Is(s.createErr, errDeleted) && s.removingLocked()
}

// startCreate runs the create in the background. Several callers may wait for it, so it has its own
// context, which ends on timeout, delete, shutdown or when the last caller leaves.
func (c *Cubelet) startCreate(ctx context.Context, s *Runner) {
	s.goOperation(ctx, c.cfg.Cubelet.StartTimeout+s.spec.Probe.Limit(), func(opCtx context.Context) {
		start := time.Now()
		s.opMu.Lock()
		err := s.timed(opCtx, "total", func() error { return s.orDamage(opCtx, s.runCreate(opCtx)) })
		s.opMu.Unlock()
		s.releaseSource()
		c.recordStart(s, err)
		defer c.warm.wake.Fire()
		if err == nil {
			c.metrics.create.Observe(time.Since(start).Seconds())
		}
		s.finishCreate(opCtx, err)
	})
}

// goOperation runs do in the background. Its context outlives ctx, and ends after limit, on a
// delete of s, on shutdown or when s.abort is called.
func (s *Runner) goOperation(ctx context.Context, limit time.Duration, do func(opCtx context.Context)) {
	opCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	opCtx, abort := context.WithCancelCause(opCtx)
	s.ledger.Lock()
	s.abort = abort
	if s.removingLocked() {
		abort(errDeleted)
	}
	s.ledger.Unlock()
	stopAfter := context.AfterFunc(s.env.baseCtx, func() { abort(errStopping) })
	s.env.wg.Go(func() {
		defer cancel()
		defer stopAfter()
		do(opCtx)
	})
}

// finishCreate records the result of a create and starts the cleanup of a failed one.
func (s *Runner) finishCreate(ctx context.Context, err error) {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	defer close(s.started)
	switch cause := context.Cause(ctx); {
	case err == nil && s.state == starting:
		s.stepLocked(onStarted)
		s.watch()
		return
	case err == nil || errors.Is(cause, errDeleted):
		err = fault.Wrap(fault.SandboxNotReady, errDeleted, "sandbox %s", s.id)
	case errors.Is(cause, errAbandoned):
		err = fault.Wrap(fault.Cancelled, fmt.Errorf("%w: %w", errAbandoned, err), "sandbox %s", s.id)
	case errors.Is(cause, errStopping):
		err = fault.Wrap(fault.HostUnreachable, errStopping, "sandbox %s", s.id)
	case errors.Is(err, network.ErrRulesLost):
		err = fault.Wrap(fault.NetworkRulesLost, err, "sandbox %s", s.id)
	}
	s.createErr = err
	s.env.log.WarnContext(ctx, "failed to create sandbox", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	s.terminateLocked(err.Error(), nil)
}

// awaitCreate waits for the create of s and, if it failed, for its cleanup.
func (s *Runner) awaitCreate(ctx context.Context) error {
	if err := waitFor(ctx, s.started); err != nil {
		s.ledger.Lock()
		defer s.ledger.Unlock()
		s.waiters--
		if s.waiters == 0 && s.state == starting {
			s.abort(errAbandoned)
		}
		return err
	}
	s.ledger.Lock()
	failed, state, reason := s.createErr, s.state, s.reason
	s.ledger.Unlock()
	switch {
	case failed != nil:
		select {
		case <-s.removed:
		case <-ctx.Done():
		case <-time.After(cleanupTimeout): // the cleanup continues in the background
		}
		return failed
	case state != running:
		return fault.New(fault.SandboxNotReady, "sandbox %s is %s: %s", s.id, state, reason)
	}
	return nil
}
