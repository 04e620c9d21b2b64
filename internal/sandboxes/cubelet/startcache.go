package cubelet

import (
	"context"
	"errors"
	"log/slog"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// recordStart passes the result of a create to the checkpoint cache, and takes a checkpoint if the
// cache wants one.
func (c *Cubelet) recordStart(s *Runner, err error) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	if s.removingLocked() || err != nil && s.waiters == 0 { // an aborted create says nothing about the checkpoint
		return
	}
	if s.source != nil && s.source.Idle && s.guestReady {
		err = nil // the start command is not a part of this checkpoint
	}
	if c.checkpoints.RecordLocked(s.entry(),
		statestore.Start{Source: s.source, Total: s.steps["total"], Probe: s.steps["probe"], Failed: err != nil}) {
		c.beginCheckpointLocked(s.entry(), func(ctx context.Context, w *Runner) error { return w.awaitReadyOrOOM(ctx) })
	}
}

// beginCheckpointLocked prepares a temporary sandbox and checkpoints it. Using a
// user's sandbox would leave its access token in the memory of all later ones. Like a warm sandbox,
// the temporary one is evicted when a create needs its capacity. The result arrives on the returned
// channel, which is nil if the host has no room.
func (c *Cubelet) beginCheckpointLocked(like journal.Entry, prepare func(context.Context, *Runner) error) <-chan error {
	e := c.checkpoints.AnonymousLocked(like)
	if c.ledger.closing || !e.Resources.Fits(c.ledger.freeLocked().Sub(c.warm.usedLocked())) {
		return nil
	}
	// the start command must not get an unauthenticated guest
	e.ID = id.New("i")
	e.AccessToken = id.Secret("", 32)
	// counts toward no warm pool
	e.Hostname = e.ID
	e.TemplateID = ""
	e.Throwaway = true
	var err error
	if e.Network, err = c.nets.Reserve(e.ID); err != nil {
		return nil // the next create tries again
	}
	w := c.newRunner(e, starting)
	path, finishLocked := c.checkpoints.BeginLocked(like, e.AccessToken)
	ctx, abort := context.WithCancelCause(c.baseCtx)
	w.abort = abort
	w.reserved = false
	c.ledger.pooled[w.id] = w
	done := make(chan error, 1)
	c.wg.Go(func() {
		saved, err := w.checkpointStart(ctx, path, prepare)
		if err != nil && ctx.Err() == nil {
			c.log.WarnContext(ctx, "failed to checkpoint a slow start",
				slog.String("template_id", like.TemplateID), slog.String("error", err.Error()))
		}
		c.ledger.Lock()
		defer c.ledger.Unlock()
		finishLocked(saved, errors.Join(err, ctx.Err()))
		close(w.started)
		w.terminateLocked("the start checkpoint has finished", nil)
		done <- err
	})
	return done
}

func (s *Runner) checkpointStart(
	ctx context.Context, path string, prepare func(context.Context, *Runner) error,
) (saved savedstate.State, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.env.cfg.Cubelet.StartTimeout+s.spec.Probe.Limit()+saveTimeout)
	defer cancel()
	s.opMu.Lock()
	defer s.opMu.Unlock()
	// Skip activate, so the entry stays unconfirmed and recovery never adopts it.
	trust := func(ctx context.Context) error { return s.installCA(ctx, s.env.companyCA, true) } // a program reads its roots when it starts
	for _, step := range []func(context.Context) error{s.boot, s.initGuest, trust, s.startCommand} {
		if err := step(ctx); err != nil {
			return saved, err
		}
	}
	if err := prepare(ctx, s); err != nil {
		return saved, err
	}
	writer := s.stateWriter()
	writer.SkipLayer = true
	if err := s.checkCheckpointSpace(writer.FileBytes() + writer.MemoryBytes()); err != nil {
		return saved, err
	}
	saved, err = writer.Save(ctx, s.env.dir, path, true)
	if err != nil {
		return saved, err
	}
	return saved, s.checkCheckpointSpace(0)
}

// checkCheckpointSpace makes no claim, because a startup checkpoint is not worth an eviction.
func (s *Runner) checkCheckpointSpace(bytes int64) error {
	if left := s.ledger.diskLeft(room.Cache); left < bytes {
		return fault.New(fault.DiskFull, "a startup checkpoint needs %d MiB more than is unreserved in %s", (bytes-left)>>20+1, s.env.dir)
	}
	return nil
}

// needsProbe reports whether the start of s waits for its probe. Restored programs are ready, except
// that one from a declared checkpoint must renew its secrets.
func (s *Runner) needsProbe() bool {
	return s.spec.Probe != nil && (!s.source.Started() || s.source.Cached && s.spec.Terms != nil)
}

// restoreFailed reports whether the create of s failed on a cached checkpoint and should be retried
// without it.
func (c *Cubelet) restoreFailed(s *Runner) bool {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	return s.createErr != nil && !errors.Is(s.createErr, errDeleted) && s.source != nil &&
		s.source.Cached && c.checkpoints.SourceLocked(s.entry()) != s.source
}

// startCheckpoints returns the number of checkpoints in the cache.
func (c *Cubelet) startCheckpoints() float64 {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	return float64(c.checkpoints.CountLocked())
}
