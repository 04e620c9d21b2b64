package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"os"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sandboxlog"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
)

// A create takes over the directory of its standby. A resume has a directory already, with its saved
// state, so it moves the standby's files there, and journals the standby's name as that of its runtime.

// takeForResumeLocked counts a resume of e as demand, and returns a standby for it, or nil.
func (p *warmPool) takeForResumeLocked(e journal.Entry) *Runner {
	pool, ok := p.poolFor(e.Spec, &statestore.Source{Memory: e.Saved.WithMemory, Guest: e.Saved.Guest, Runtime: e.Saved.Runtime})
	if !ok {
		return nil
	}
	p.recordDemandLocked(pool, 0)
	return p.takeLocked(pool)
}

// resumeInStandby is boot for a resume that has a standby. If that is unusable, it boots a new runtime.
func (s *Runner) resumeInStandby(ctx context.Context) error {
	w := s.warm
	s.warm = nil
	s.mounted = true
	w.mounted = false
	// No two entries may name one network, and its egress log must move to the directory of s.
	err := errors.Join(s.env.journal.Disown(w.boxID), s.env.egress.Detach(ctx, w.status.Network))
	if err == nil {
		err = s.assignStandby(ctx, w)
	}
	if err == nil {
		err = errors.Join(s.moveFilesOf(ctx, w), point(ctx, "cubelet.resume.standby"))
	}
	if err == nil {
		err = errors.Join(s.runRuntime(ctx), point(ctx, "cubelet.claim.init"))
	}
	if err == nil || ctx.Err() != nil {
		return err
	}
	s.env.log.WarnContext(ctx, "failed to resume in a standby; starting a new runtime",
		slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	s.env.metrics.starts.WithLabelValues("warm_failed").Inc()
	if err := s.releaseRuntime(ctx); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "standby of sandbox %s", s.id)
	}
	nw, err := s.env.nets.Reserve(s.id)
	if err != nil {
		return fault.Wrap(fault.InsufficientCapacity, err, "network of sandbox %s", s.id)
	}
	s.prepareColdStart(s.status.Box, nw)
	return s.boot(ctx)
}

// moveFilesOf empties the directory of the standby w into that of s. Its open files and mounts follow.
func (s *Runner) moveFilesOf(ctx context.Context, w *Runner) error {
	return errors.Join(
		os.Rename(w.box.Dir, s.box.Dir), ignore.NotExist(os.Rename(w.guestDir(), s.guestDir())),
		sandboxlog.Continue(ctx, s.box.Log, w.box.Log), s.env.journal.Remove(w.boxID),
	)
}
