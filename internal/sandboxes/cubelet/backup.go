package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/livecopy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// serveBackups gives `paddock backup` copies of running sandboxes until ctx ends.
func (c *Cubelet) serveBackups(ctx context.Context) {
	for delays := backoff.New(time.Second, time.Minute); ; {
		if err := livecopy.Serve(ctx, c.dir, c.lendCopy); err != nil {
			c.log.ErrorContext(ctx, "failed to listen for backups; will retry", slog.String("error", err.Error()))
		}
		if delays.Wait(ctx) != nil {
			return
		}
	}
}

// lendCopy is a livecopy.Maker. A sandbox with idle pause keeps its memory if it can, because its user expects no restart.
func (c *Cubelet) lendCopy(ctx context.Context, sandboxID string, lend func(livecopy.Copy)) error {
	s, err := c.Find(sandboxID)
	if err != nil {
		return ignore.Error(err, fault.SandboxNotFound)
	}
	attempt := func(withMemory bool) error {
		made := livecopy.Copy{Volumes: map[string]string{}}
		err := c.writeCopy(ctx, s, &made, withMemory)
		if err == nil && !made.At.IsZero() {
			lend(made)
		}
		c.removeCopy(made)
		if s.Stopped() {
			return nil
		}
		return savedstate.OrDiskFault(err)
	}
	if s.spec.IdlePause > 0 && s.can.SavesMemory {
		if err := attempt(true); err == nil || ctx.Err() != nil || errors.Is(err, fault.StateConflict) {
			return err
		}
	}
	return attempt(false)
}

// writeCopy fills made, unless s does not run. Its files are drafts, which the next start removes after a crash.
func (c *Cubelet) writeCopy(ctx context.Context, s *Runner, made *livecopy.Copy, withMemory bool) (err error) {
	s.opMu.Lock()
	defer s.opMu.Unlock()
	e, current, replaced := s.observe()
	if current != running || replaced {
		return nil
	}
	ctx, stop := s.WithLifetime(ctx)
	defer stop()
	made.Kernel, made.Generation = e.Kernel, e.Generation
	// It never waits for evictions, which would free nothing: the backup has the files of paused sandboxes open.
	frozen := &frozenCopy{s: s, kind: room.Snapshot}
	relative := func(path string) string { return strings.TrimPrefix(path, c.dir+"/") }
	captured := func() error {
		made.At = time.Now()
		err := s.copyVolumes(ctx, frozen, func(id, draft string) error {
			made.Volumes[id] = relative(draft)
			return nil
		})
		return errors.Join(err, s.unfreeze(ctx))
	}
	defer func() { err = errors.Join(err, s.thaw(ctx)) }()
	// An interrupted runtime command could leave the sandbox frozen, so only the copy of the volumes follows ctx.
	saving, cancel := context.WithTimeout(c.baseCtx, s.copyTime())
	defer cancel()
	saving, stopSaving := s.WithLifetime(saving)
	defer stopSaving()
	if s.spec.Throwaway {
		if err := s.driver.Freeze(saving, s.box.ID); err != nil {
			return err
		}
		return captured()
	}
	writer, need := s.copyWriter(saving, frozen)
	if err := frozen.claim(ctx, need); err != nil {
		return err
	}
	writer.Captured = captured
	dir := filepath.Join(c.ledger.snapshots.Dir, id.New("copy-")+savedstate.DraftSuffix)
	made.Dir = relative(dir)
	made.State, err = writer.Save(saving, c.dir, dir, withMemory)
	c.pauseIfDamaged(s, err)
	return err
}

func (c *Cubelet) removeCopy(made livecopy.Copy) {
	if made.Dir != "" {
		_ = os.RemoveAll(filepath.Join(c.dir, made.Dir)) // otherwise the next start does
	}
	for _, draft := range made.Volumes {
		removeDraft(filepath.Join(c.dir, draft))
	}
}
