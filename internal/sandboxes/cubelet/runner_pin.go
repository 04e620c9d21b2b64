package cubelet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// canPin reports whether sandboxes of a driver are pinned to a core if they are small enough.
func (env *environment) canPin(driver string) bool {
	return env.cfg.Cubelet.PinSmallSandboxes && env.capabilities(driver).FasterOnOneCore
}

// fitsOneCore reports whether one core is enough for a CPU limit.
func fitsOneCore(size host.Resources) bool { return size.MilliCPU > 0 && size.MilliCPU <= 1000 }

// pin keeps a sandbox that has just started on one core. If that fails, it is only slower.
func (s *Runner) pin(ctx context.Context) {
	if s.box.OneCore {
		s.logPinFailure(ctx, s.env.cores.Pin(s.box.ID, s.group, s.status.Kernel.PID))
	}
}

// A sandbox is pinned again only after a delay, which grows with the time that it took to move its threads.
// That limits the work that a sandbox with thousands of threads can cause.
const repinDelay, repinFactor = 100 * time.Millisecond, 30

// pinWhileSerial keeps a running sandbox that has more than one CPU on one core whenever it does one thing at a time.
func (s *Runner) pinWhileSerial() {
	reporter, ok := s.driver.(runtime.DemandReporter)
	if !ok || !s.env.canPin(s.spec.Driver) || fitsOneCore(s.size()) {
		return
	}
	ctx, kernel, cores := s.env.baseCtx, s.status.Kernel, &s.env.cores
	key := fmt.Sprint(s.box.ID, " ", kernel.PID) // After a resume or a rollback, a new kernel may have the same ID.
	s.env.wg.Go(func() {
		defer cores.Forget(key)
		for reporter.AwaitDemand(ctx, s.box.ID, false) == nil && kernel.Alive() {
			err := cores.Pin(key, s.group, kernel.PID)
			if err == nil {
				// The sandbox is also unpinned if this call fails, because only the call reports parallel work.
				_ = reporter.AwaitDemand(ctx, s.box.ID, true)
			}
			if !kernel.Alive() {
				return
			}
			began := time.Now()
			if err := errors.Join(err, cores.Unpin(key)); err != nil && kernel.Alive() {
				s.logPinFailure(ctx, err)
				return
			}
			_ = backoff.Sleep(ctx, repinDelay+repinFactor*time.Since(began)) // The next call fails if ctx has ended.
		}
	})
}

// adoptPin takes over the pinning of a sandbox that an earlier cubelet has started.
func (s *Runner) adoptPin(ctx context.Context) {
	if !s.can.FasterOnOneCore {
		return
	}
	err := s.env.cores.Adopt(s.box.ID, s.group, s.status.Kernel.PID)
	if !fitsOneCore(s.size()) { // It is still pinned if that cubelet was killed.
		err = errors.Join(err, s.env.cores.Unpin(s.box.ID))
	}
	s.logPinFailure(ctx, err)
}

func (s *Runner) logPinFailure(ctx context.Context, err error) {
	if err != nil {
		s.env.log.WarnContext(ctx, "failed to pin the sandbox to a core",
			slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
}
