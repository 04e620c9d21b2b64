package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
)

// recordStart passes the result of a create to the checkpoint cache, and takes a checkpoint if the
// cache wants one.
func (c *Cubelet) recordStart(s *Instance, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.removing || err != nil && s.waiters == 0 { // an aborted create says nothing about the checkpoint
		return
	}
	if s.source != nil && s.source.Idle && s.guestReady {
		err = nil // the start command is not a part of this checkpoint
	}
	if c.checkpoints.RecordLocked(s.entry(), statestore.Start{Source: s.source, Total: s.steps["total"], Probe: s.steps["probe"], Failed: err != nil}) {
		c.beginCheckpointLocked(s.entry(), c.awaitReadyOrOOM)
	}
}

// beginCheckpointLocked prepares a temporary sandbox and checkpoints it. Using a
// user's sandbox would leave its access token in the memory of all later ones. Like a warm sandbox,
// the temporary one is evicted when a create needs its capacity. The result arrives on the returned
// channel, which is nil if the host has no room.
func (c *Cubelet) beginCheckpointLocked(like journal.Entry, prepare func(context.Context, *Instance) error) <-chan error {
	e := c.checkpoints.AnonymousLocked(like)
	if c.closing || !e.Resources.Fits(c.allocatable.Sub(c.usedLocked()).Sub(c.warm.usedLocked())) {
		return nil
	}
	e.ID, e.AccessToken = id.New("i"), id.Secret("", 32) // the start command must not get an unauthenticated guest
	e.Hostname, e.TemplateID = e.ID, ""                  // counts toward no warm pool
	var err error
	if e.Network, err = c.nets.Reserve(e.ID); err != nil {
		return nil // the next create tries again
	}
	w := c.newInstance(e)
	path, finishLocked := c.checkpoints.BeginLocked(like, w.id, e.AccessToken)
	ctx, abort := context.WithCancelCause(c.baseCtx)
	w.abort, w.reserved, c.warm.instances[w.id] = abort, false, w
	done := make(chan error, 1)
	c.wg.Go(func() {
		size, err := c.checkpointStart(ctx, w, path, prepare)
		if err != nil && ctx.Err() == nil {
			c.log.WarnContext(ctx, "failed to checkpoint a slow start", slog.String("template_id", like.TemplateID), slog.String("error", err.Error()))
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		finishLocked(size, errors.Join(err, ctx.Err()))
		close(w.started)
		c.terminateLocked(w, "the start checkpoint has finished", nil)
		done <- err
	})
	return done
}

func (c *Cubelet) checkpointStart(ctx context.Context, w *Instance, path string, prepare func(context.Context, *Instance) error) (size int64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Cubelet.StartTimeout+w.spec.Probe.Limit()+saveTimeout)
	defer cancel()
	w.opMu.Lock()
	defer w.opMu.Unlock()
	// Skip activate, so the entry stays unconfirmed and recovery never adopts it.
	for _, step := range []func(context.Context, *Instance) error{c.boot, c.initGuest, c.startCommand, prepare} {
		if err := step(ctx, w); err != nil {
			return 0, err
		}
	}
	writer := w.stateWriter()
	writer.SkipLayer = true
	if err := c.checkSpare(w, writer.FileBytes()+writer.MemoryBytes()); err != nil {
		return 0, err
	}
	saved, err := writer.Save(ctx, c.dir, path, true)
	if err != nil {
		return 0, err
	}
	return saved.Bytes, c.checkSpare(w, 0)
}

// needsProbe reports whether the start of s waits for its probe. Restored programs are ready, except
// that one from a declared checkpoint must renew its secrets.
func (s *Instance) needsProbe() bool {
	return s.spec.Probe != nil && (!s.source.Started() || s.source.Cached && s.spec.Terms != nil)
}

// restoreFailed reports whether the create of s failed on a cached checkpoint and should be retried
// without it.
func (c *Cubelet) restoreFailed(s *Instance) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return s.createErr != nil && !errors.Is(s.createErr, errDeleted) && s.source != nil && s.source.Cached && c.checkpoints.SourceLocked(s.entry()) != s.source
}

// trimCheckpoints keeps checkpoints from crowding out sandboxes and snapshots.
func (c *Cubelet) trimCheckpoints() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.checkpoints.CountLocked() > 0 {
		c.checkpoints.TrimLocked(c.diskLocked(nil).Spare(), time.Now())
	}
}

// startCheckpoints returns the number of checkpoints in the cache.
func (c *Cubelet) startCheckpoints() float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return float64(c.checkpoints.CountLocked())
}
