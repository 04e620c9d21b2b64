package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// discardTimeout bounds the wait for the removal of an unusable warm sandbox before the cold start
// that replaces it.
const discardTimeout = 10 * time.Second

// claimWarm turns the warm sandbox s.warm into s. It writes the journal first: before that write
// the entry describes an unclaimed warm sandbox, after it an unconfirmed create, and recovery
// removes both. If it returns errColdStart, s holds nothing of the warm sandbox and can be booted.
func (c *Cubelet) claimWarm(ctx context.Context, s *Instance) error {
	w := s.warm
	s.warm = nil
	s.mounted, w.mounted = true, false
	var err error
	if w.spec.Standby {
		if err = c.restoreIntoStandby(ctx, s, w); err == nil {
			return c.initGuest(ctx, s)
		}
	} else if err = c.configureWarm(ctx, s, w.status.Kernel); err == nil {
		c.metrics.starts.WithLabelValues("warm").Inc()
		return nil
	}
	if ctx.Err() != nil {
		return err // removing s also removes the resources of w
	}
	c.log.WarnContext(ctx, "failed to claim a warm sandbox; falling back to a cold start", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	return c.discardWarm(ctx, s, w)
}

// takeOver gives a claimed member of the pool the journal entry, egress policy and cgroup limits of s.
// resize passes the name and the limits to its runtime.
func (c *Cubelet) takeOver(ctx context.Context, s *Instance, kernel runtime.Process, resize func(context.Context) error) error {
	if err := c.timed(s, "claim", func() error { return c.record(s) }); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal of sandbox %s", s.id)
	}
	c.mu.Lock()
	s.status.Kernel = kernel
	c.mu.Unlock()
	if err := point(ctx, "cubelet.claim.journal"); err != nil {
		return err
	}
	if !kernel.Alive() {
		return errors.New("the warm sandbox has exited")
	}
	var parts errgroup.Group
	parts.Go(func() error {
		return c.timed(s, "network", func() error { return c.permit(ctx, s.entry()) })
	})
	parts.Go(func() error {
		return c.timed(s, "cgroup", func() error {
			if !s.box.OneCore {
				if err := c.cores.Unpin(s.box.ID); err != nil {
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
func (c *Cubelet) configureWarm(ctx context.Context, s *Instance, kernel runtime.Process) error {
	if err := c.takeOver(ctx, s, kernel, s.resize); err != nil {
		return err
	}
	settings := guestSettings(s.entry())
	settings.Hostname, settings.Resolver = s.spec.Hostname, hostpolicy.ResolvConf(s.status.Egress, s.spec.Resolver, c.cfg.Cubelet.ResolvConf)
	if err := c.timed(s, "init", func() error {
		return s.whileAlive(ctx, func(ctx context.Context) error { return s.guest.Init(ctx, settings) })
	}); err != nil {
		return err
	}
	return point(ctx, "cubelet.claim.init")
}

// discardWarm removes w and prepares s for a cold start.
func (c *Cubelet) discardWarm(ctx context.Context, s, w *Instance) error {
	c.metrics.starts.WithLabelValues("warm_failed").Inc()
	w.mounted, s.mounted = true, false
	c.terminate(w, "the claim of the warm sandbox failed", nil)
	timeoutCtx, cancel := context.WithTimeout(ctx, discardTimeout)
	defer cancel()
	_ = waitFor(timeoutCtx, w.removed) // the removal continues in the background; s shares nothing with w
	nw, err := c.nets.Reserve(s.id)
	if err != nil {
		return fault.Wrap(fault.InsufficientCapacity, err, "network of sandbox %s", s.id)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.status.Box, s.status.Network, s.status.Kernel = "", nw, runtime.Process{}
	s.group = c.cgroups.Group(s.id)
	s.guest = guestclient.New(nw.IP, s.status.AccessToken)
	s.box = c.runtimeSandbox(s.entry(), s.group)
	return errColdStart
}

// errColdStart means that a claim failed and the sandbox needs a new runtime.
var errColdStart = errors.New("a cold start is required")
