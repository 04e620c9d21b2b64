package cubelet

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// autosave replaces the autosave of a lasting sandbox that would otherwise lose its files in a crash. It skips one that is busy.
func (c *Cubelet) autosave(ctx context.Context, s *Runner) error {
	if ctx.Err() != nil || !s.opMu.TryLock() {
		return ctx.Err()
	}
	defer s.opMu.Unlock()
	if e, current, replaced := s.observe(); current != running || replaced || e.Protected || !s.hasAutosaves() {
		return nil
	}
	if time.Since(c.saved.AutosavedAt(s.boxID)) < c.cfg.Cubelet.AutosaveInterval { // An upload has made one.
		return nil
	}
	return ignore.Error(c.writeAutosave(ctx, s, func() error { return nil }), fault.Unsupported)
}

func (s *Runner) hasAutosaves() bool {
	return s.env.cfg.Cubelet.AutosaveInterval != 0 && s.can.SavesFiles && !s.spec.Throwaway
}

// writeAutosave also calls whileFrozen, after the files are read. The caller holds s.opMu.
func (c *Cubelet) writeAutosave(ctx context.Context, s *Runner, whileFrozen func() error) error {
	if growth := s.measure() - c.saved.AutosaveBytes(s.boxID); growth > 0 {
		if err := c.ledger.claimBytes(ctx, copyOf(s, room.Autosave, growth)); err != nil {
			return err
		}
	}
	ctx, stop := s.WithLifetime(ctx)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, s.copyTime())
	defer cancel()
	writer := s.incrementalWriter(ctx)
	writer.Captured = func() error {
		if err := whileFrozen(); err != nil {
			return err
		}
		return s.unfreeze(ctx)
	}
	save := func(dir string) error {
		_, err := writer.Save(ctx, c.dir, dir, false)
		c.pauseIfDamaged(s, err)
		return err
	}
	return c.saved.ReplaceAutosave(s.boxID, save, func() error { return s.thaw(ctx) })
}
