package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// PauseIdle pauses, in the background, the sandboxes that a host reports as idle in the given generations.
func (svc *Service) PauseIdle(ctx context.Context, on host.ID, idle map[string]int64) {
	for id, generation := range idle {
		svc.Tasks.Go(ctx, func(ctx context.Context) {
			err := svc.pauseIdle(ctx, on, sandbox.ID(id), sandbox.Generation(generation))
			if code := fault.Of(err); err != nil && ctx.Err() == nil && code != fault.StateConflict && code != fault.SandboxNotFound && code != fault.SandboxGone {
				svc.Log.WarnContext(ctx, "failed to pause an idle sandbox; will retry", slog.String("sandbox_id", id), slog.String("error", err.Error()))
			}
		})
	}
}

func (svc *Service) pauseIdle(ctx context.Context, on host.ID, id sandbox.ID, generation sandbox.Generation) error {
	ctx, cancel := context.WithTimeout(ctx, svc.TransitionTimeout)
	defer cancel()
	s, raced, err := svc.requestTransition(ctx, id, sandbox.OnPauseRequested, func(_ *store.Tx, s *sandbox.Sandbox) error {
		l := &s.Lifecycle
		// A sandbox that fails to pause on its timeout must keep its count of attempts.
		if s.HostID != on || l.Generation != generation || spec.IdlePauseMS(*s) == 0 || l.Pending.TimedOut(s.ExpiresAt).Failures > 0 {
			return fault.StateConflict
		}
		l.WithMemory, l.Pending = true, sandbox.Transition{Memory: true, Idle: true, UsageUS: l.Pending.UsageUS}
		return nil
	})
	if err == nil && !raced {
		_, err = svc.runTransition(ctx, s)
	}
	return err
}

// applyIdleResult completes applyResult for an idle pause or a wake-up, neither of which moves the expiry.
func applyIdleResult(ctx context.Context, tx *store.Tx, s *sandbox.Sandbox, pending sandbox.Transition, on sandbox.Event, cause error) (err error) {
	paused := on == sandbox.OnPaused || on == sandbox.OnResumeFailed
	if paused && !s.Lifecycle.WithMemory || on == sandbox.OnPaused && s.Reason != "" {
		return nil // it has lost state, which a wake-up would hide from its user
	}
	if on == sandbox.OnPauseFailed && errors.Is(cause, fault.StateConflict) {
		s.Reason = "" // a call arrived first
	}
	s.Lifecycle.Pending = sandbox.Transition{Idle: paused, UsageUS: pending.UsageUS}
	s.ExpiresAt, err = sandboxdb.LockExpiry(ctx, tx, s.ID)
	return err
}

// pauseAsleep handles a user's pause during an idle pause. Unless the result is paused, the caller must pause it.
func (svc *Service) pauseAsleep(ctx context.Context, s sandbox.Sandbox, memory *bool) (next sandbox.Sandbox, err error) {
	if memory != nil && !*memory {
		return svc.awaken(ctx, s.ID)
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if next, err = sandboxdb.GetSandbox(ctx, tx, s.ID); err != nil || !next.Asleep() {
			return err
		}
		if next, err = sandboxdb.ClearIdle(ctx, tx, next); err != nil {
			return err
		}
		return audit.Record(audit.For(ctx, s.Tenant), tx, audit.ActionSandboxPause, string(s.ID), "memory", "true")
	})
	return next, err
}

// Hold wakes a sandbox if it is idle, and returns its row. If that is running, no idle pause stops it until
// release is called or ctx ends.
func (svc *Service) Hold(ctx context.Context, id sandbox.ID) (s sandbox.Sandbox, release func(), err error) {
	for {
		if s, err = svc.awaken(ctx, id); err != nil || s.State != sandbox.Running || spec.IdlePauseMS(s) == 0 {
			return s, func() {}, err
		}
		if release, err = svc.holdOnHost(ctx, s); err == nil {
			return s, release, nil
		}
		// A pause is in the row before it reaches the host.
		if now, failed := svc.DB.Sandbox(ctx, id); failed != nil || now.Lifecycle.Generation == s.Lifecycle.Generation {
			return s, nil, err
		}
	}
}

func (svc *Service) holdOnHost(ctx context.Context, s sandbox.Sandbox) (release func(), _ error) {
	conn, err := svc.Hosts.ClientByID(ctx, s.HostID)
	if err != nil {
		return nil, err
	}
	held, cancel := context.WithCancel(ctx)
	defer time.AfterFunc(hostconn.CallTimeout, cancel).Stop()
	stream, err := conn.HoldSandbox(held, &hostpb.HoldSandboxRequest{SandboxId: string(s.ID)})
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		cancel()
		return nil, hostconn.Error(ctx, err, s.HostID)
	}
	return cancel, nil
}

// Resume returns a sandbox when it is usable, with warnings for its user. It wakes an idle sandbox and then
// treats it as one that was running, unless the request is one to recover saved state.
func (svc *Service) Resume(ctx context.Context, req client.ResumeRequest) (sandbox.Sandbox, []string, error) {
	s, err := svc.DB.Sandbox(ctx, sandbox.ID(req.SandboxID))
	if err != nil {
		return s, nil, err
	}
	if spec.IdlePauseMS(s) == 0 || req.FilesOnly || req.AllowOutdated {
		return svc.resumeOrMove(ctx, req)
	}
	if s.Idle() && req.Timeout != nil { // it must not expire while it waits for room
		if s, err = svc.extendTimeout(ctx, s.ID, *req.Timeout); err != nil {
			return s, nil, err
		}
	}
	if req.Reason == roleapi.ReasonTraffic && req.Timeout == nil {
		if s, err = svc.awaken(ctx, s.ID); err != nil || s.State == sandbox.Running {
			return s, nil, err
		}
	}
	s, release, err := svc.Hold(ctx, s.ID)
	if err == nil {
		defer release()
	} else if s.State != sandbox.Running { // otherwise its host may have paused it, which resume notices
		return s, nil, err
	}
	return svc.resumeOrMove(ctx, req)
}
