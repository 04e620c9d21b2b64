package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// discardTimeout bounds the wait for the removal of an unusable warm sandbox before the cold start
// that replaces it.
const discardTimeout = 10 * time.Second

// claimWarm turns the warm sandbox s.warm into s. It writes the journal first: before that write
// the entry describes an unclaimed warm sandbox, after it an unconfirmed create, and recovery
// removes both. If it returns errColdStart, s contains nothing of the warm sandbox and can be booted.
func (s *Runner) claimWarm(ctx context.Context) error {
	w := s.warm
	s.warm = nil
	s.mounted = true
	w.mounted = false
	var err error
	if w.spec.Standby {
		if err = s.restoreIntoStandby(ctx, w); err == nil {
			return s.initGuest(ctx)
		}
	} else if err = s.configureWarm(ctx, w.status.Kernel); err == nil {
		s.env.metrics.starts.WithLabelValues("warm").Inc()
		return nil
	}
	if ctx.Err() != nil {
		return err // removing s also removes the resources of w
	}
	s.env.log.WarnContext(ctx, "failed to claim a warm sandbox; falling back to a cold start",
		slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	return s.discardWarm(ctx, w)
}

// takeOver gives a claimed member of the pool the journal entry, egress policy and cgroup limits of s.
// resize passes the name and the limits to its runtime.
func (s *Runner) takeOver(ctx context.Context, kernel runtime.Process, resize func(context.Context) error) error {
	if err := s.timed(ctx, "claim", func() error { return s.record() }); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal of sandbox %s", s.id)
	}
	s.update(func() { s.status.Kernel = kernel })
	if err := point(ctx, "cubelet.claim.journal"); err != nil {
		return err
	}
	if !kernel.Alive() {
		return errors.New("the warm sandbox has exited")
	}
	var parts errgroup.Group
	parts.Go(func() error {
		return s.timed(ctx, "network", func() error { return s.env.permit(ctx, s.entry()) })
	})
	parts.Go(func() error {
		return s.timed(ctx, "cgroup", func() error {
			if !s.box.OneCore {
				if err := s.env.cores.Unpin(s.box.ID); err != nil {
					return err
				}
			}
			return errors.Join(s.group.LimitMemory(s.cgroupMemory()), s.group.SetCPUWeight(100), resize(ctx))
		})
	})
	if err := parts.Wait(); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "sandbox %s", s.id)
	}
	return point(ctx, "cubelet.claim.parts")
}

// configureWarm gives a claimed warm sandbox the name, limits, egress policy and settings of s.
func (s *Runner) configureWarm(ctx context.Context, kernel runtime.Process) error {
	if err := s.takeOver(ctx, kernel, s.resize); err != nil {
		return err
	}
	settings := guestSettings(s.entry())
	settings.Hostname = s.spec.Hostname
	settings.Resolver = s.env.hostNet.ResolvConf(s.entry().Policy(), s.spec.Resolver)
	if err := s.timed(ctx, "init", func() error {
		return s.whileAlive(ctx, func(ctx context.Context) error { return s.guest.Init(ctx, settings) })
	}); err != nil {
		return err
	}
	return point(ctx, "cubelet.claim.init")
}

// discardWarm removes w and prepares s for a cold start.
func (s *Runner) discardWarm(ctx context.Context, w *Runner) error {
	s.env.metrics.starts.WithLabelValues("warm_failed").Inc()
	w.mounted = true
	s.mounted = false
	w.terminate("the claim of the warm sandbox failed", nil)
	timeoutCtx, cancel := context.WithTimeout(ctx, discardTimeout)
	defer cancel()
	_ = waitFor(timeoutCtx, w.removed) // the removal continues in the background; s shares nothing with w
	nw, err := s.env.nets.Reserve(s.id)
	if err != nil {
		return fault.Wrap(fault.InsufficientCapacity, err, "network of sandbox %s", s.id)
	}
	s.prepareColdStart("", nw)
	return errColdStart
}

// prepareColdStart gives s another box and network, and no runtime.
func (s *Runner) prepareColdStart(box string, nw network.Network) {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	s.status.Box = box
	s.status.Runtime = ""
	s.status.Network = nw
	s.status.Released = false
	s.status.Kernel = runtime.Process{}
	s.boxID = s.entry().BoxID()
	s.group = s.env.cgroups.Group(s.boxID)
	s.guest = guestclient.New(nw.IP, s.status.AccessToken)
	s.box = s.env.runtimeSandbox(s.entry(), s.group)
}

// errColdStart means that a claim failed and the sandbox needs a new runtime.
var errColdStart = errors.New("a cold start is required")
