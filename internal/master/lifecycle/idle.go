package lifecycle

import (
	"context"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// PauseIdle pauses, in the background, the sandboxes that a host reports as idle in the given generations.
func (svc *Service) PauseIdle(ctx context.Context, on host.ID, idle map[string]int64) {
	for id, generation := range idle {
		svc.Tasks.Go(ctx, func(ctx context.Context) {
			err := svc.pauseIdle(ctx, on, sandbox.ID(id), sandbox.Generation(generation))
			code := fault.Of(err)
			expected := code == fault.StateConflict || code == fault.SandboxNotFound || code == fault.SandboxGone || code == fault.GPUInUse
			if err != nil && ctx.Err() == nil && !expected {
				svc.Log.WarnContext(ctx, "failed to pause an idle sandbox; will retry",
					slog.String("sandbox_id", id), slog.String("error", err.Error()))
			}
		})
	}
}

func (svc *Service) pauseIdle(ctx context.Context, on host.ID, id sandbox.ID, generation sandbox.Generation) error {
	ctx, cancel := context.WithTimeout(ctx, svc.TransitionTimeout)
	defer cancel()
	s, raced, err := svc.requestTransition(ctx, id, sandbox.OnPauseRequested, func(tx *store.Tx, s *sandbox.Sandbox) error {
		l := &s.Lifecycle
		// A sandbox that fails to pause on its timeout must keep its count of attempts.
		if s.HostID != on || l.Generation != generation || s.Options.IdlePauseMS == 0 || l.Pending.TimedOut(s.ExpiresAt).Failures > 0 {
			return fault.StateConflict
		}
		// Otherwise an overdue sandbox could pause and wake in turn, and each wake-up would postpone its expiry again.
		if s.Overdue(tx.Now) && s.Wanted(tx.Now) {
			return fault.StateConflict
		}
		l.WithMemory = true
		s.BeginPause(sandbox.CauseIdle, true, tx.Now)
		return nil
	})
	if err == nil && !raced {
		_, err = svc.runTransition(ctx, s)
	}
	return err
}

// KeepAwake returns a sandbox once it is usable for a purpose, and wakes it if necessary. For sandbox.ForState, a
// paused sandbox is usable too. If the sandbox runs, no idle pause stops it until release is called or ctx ends. check,
// if not nil, can refuse the call before a wake-up.
func (svc *Service) KeepAwake(
	ctx context.Context, id sandbox.ID, purpose sandbox.Purpose, check func(*store.Tx, sandbox.Sandbox) error,
) (_ sandbox.Sandbox, release func(), _ error) {
	r := resumer{svc: svc, id: id, call: sandbox.Call{Purpose: purpose, KeepAwake: true}, check: check}
	err := r.run(ctx)
	return r.row, r.release, err
}

// keepAwake asks the host not to pause a running sandbox for being idle.
func (r *resumer) keepAwake(ctx context.Context) error {
	r.KeptAwake = true
	if r.row.Options.IdlePauseMS == 0 {
		return nil
	}
	release, err := r.svc.keepAwakeOnHost(ctx, r.row)
	if err == nil {
		r.release = release
		return nil
	}
	// The host may have refused because an idle pause has begun. The row shows that before the host does, and the loop
	// then starts over.
	if tried := r.row.Lifecycle.Generation; r.read(ctx) == nil && r.row.Lifecycle.Generation != tried {
		r.KeptAwake = false
	} else if r.call.Purpose != sandbox.ForResume { // A resume needs nothing more of the host, so only other calls fail.
		return err
	}
	return nil
}

func (svc *Service) keepAwakeOnHost(ctx context.Context, s sandbox.Sandbox) (release func(), _ error) {
	conn, err := svc.Hosts.ClientByID(ctx, s.HostID)
	if err != nil {
		return nil, err
	}
	awake, cancel := context.WithCancel(ctx)
	defer time.AfterFunc(hostconn.CallTimeout, cancel).Stop()
	stream, err := conn.HoldSandbox(awake, &hostpb.HoldSandboxRequest{SandboxId: string(s.ID)})
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		cancel()
		return nil, hostconn.Error(ctx, err, s.HostID)
	}
	return cancel, nil
}
