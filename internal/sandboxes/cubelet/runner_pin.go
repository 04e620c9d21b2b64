package cubelet

import (
	"context"
	"log/slog"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
)

// canPin reports whether sandboxes of a driver are pinned to a core if they are small enough.
func (env *environment) canPin(driver string) bool {
	return env.cfg.Cubelet.PinSmallSandboxes && env.capabilities(driver).FasterOnOneCore
}

// fitsOneCore reports whether one core is enough for the CPU limit of e.
func fitsOneCore(e journal.Entry) bool {
	return e.Resources.MilliCPU > 0 && e.Resources.MilliCPU <= 1000
}

// pin keeps a sandbox that has just started on one core. If that fails, it is only slower.
func (s *Runner) pin(ctx context.Context) {
	if s.box.OneCore {
		s.logPinFailure(ctx, s.env.cores.Pin(s.box.ID, s.group, s.status.Kernel.PID))
	}
}

func (s *Runner) logPinFailure(ctx context.Context, err error) {
	if err != nil {
		s.env.log.WarnContext(ctx, "failed to pin the sandbox to a core",
			slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
}
