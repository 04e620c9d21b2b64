package cubelet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// verifyDelay leaves the disk to a resumed sandbox's first reads.
const verifyDelay = time.Second

// incrementalWriter is stateWriter for a save of only the changes, if the runtime allows that.
func (s *Runner) incrementalWriter(ctx context.Context) statestore.Writer {
	w := s.stateWriter()
	if s.driver.CanExport(ctx, s.box.ID) {
		w.Packing = s.env.saved.Packing(s.boxID, s.ledger.snapshots.Latest(s.id)...)
	}
	return w
}

// imageToRestore returns the directory of the memory image that s restores, and whether s shares it.
func (s *Runner) imageToRestore() (dir string, share bool) {
	packed := savedstate.IsPacked(s.source.Path)
	if share = s.mayShare(packed); !share || !packed {
		return s.source.MemoryPath(), share
	}
	if s.env.saved.LinkOrigin(s.boxID, s.source.Path, s.status.Saved) != nil { // a file may have too many links
		return s.source.MemoryPath(), false
	}
	return filepath.Join(s.env.saved.Origin(s.boxID), savedstate.MemoryDir), true
}

// startFromPacks starts box with a layer that is derived from the area in box.Layer. Only a resume
// that asks for the files alone may leave out damaged ones.
func (s *Runner) startFromPacks(ctx context.Context, box runtime.Sandbox) (p runtime.Process, _ error) {
	area := box.Layer
	box.Layer = filepath.Join(box.Dir, "derived.tar")
	box.TemporaryLayer = true
	defer removeDraft(box.Layer)
	if err := os.MkdirAll(box.Dir, 0o700); err != nil {
		return p, err
	}
	damage, err := packs.WriteLayer(ctx, area, box.Layer, 0) // the sandbox has reserved the space
	switch {
	case err != nil:
		return p, err
	case len(damage.Files) > 0 && !s.filesOnly:
		return p, fault.New(fault.MemoryImageDamaged,
			"the saved files %s are damaged; a resume with --files-only or a commit recovers the others", damage)
	case len(damage.Files) > 0:
		note := s.env.reportDamage(ctx, s.id, box.Log, damage)
		s.update(func() { s.reason = note })
	}
	return s.driver.Start(ctx, box)
}

// reportDamage notes in the host's log and in a sandbox's which files a recovery has left out.
func (env *environment) reportDamage(ctx context.Context, id, logPath string, damage packs.Damage) (note string) {
	note = fmt.Sprintf("%sthe damaged files %s were left out; %s lists them", sandbox.DamagePrefix, damage, damage.Report)
	env.log.ErrorContext(ctx, "recovered saved files without the damaged ones",
		slog.String("id", id), slog.Int("damaged", len(damage.Files)))
	statestore.Note(logPath, note)
	return note
}

// verifyOrigin reads, in the background, the state that s was resumed from.
func (c *Cubelet) verifyOrigin(s *Runner) {
	e, current, _ := s.observe()
	if current != running || !c.saved.HasOwnOrigin(e.BoxID()) {
		return
	}
	c.wg.Go(func() {
		ctx, stop := s.WithLifetime(c.baseCtx)
		defer stop()
		if backoff.Sleep(ctx, verifyDelay) != nil {
			return
		}
		c.verifying.Lock()
		image, err := packs.OpenImage(c.saved.Origin(e.BoxID()))
		if err == nil {
			err = image.Verify(ctx)
			image.Close()
		}
		c.verifying.Unlock()
		c.pauseIfDamaged(s, err)
	})
}

// pauseIfDamaged saves the work of s, in the background, before a program touches the damage that err may report.
func (c *Cubelet) pauseIfDamaged(s *Runner, err error) {
	if s.Stopped() || c.baseCtx.Err() != nil || !errors.Is(err, fault.MemoryImageDamaged) {
		return
	}
	c.log.Error("pausing a sandbox whose saved state is damaged", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	c.wg.Go(func() {
		ctx, stop := s.WithLifetime(c.baseCtx)
		defer stop()
		ctx, cancel := context.WithTimeout(ctx, 2*(saveTimeout+s.transferTime()))
		defer cancel()
		if c.pauseUnasked(ctx, s.id, true, sandbox.ExitImageDamaged+"; it is paused with its latest state") != nil && !s.Stopped() {
			// the transition logs a failure
			_ = c.pauseUnasked(ctx, s.id, false, sandbox.ExitImageDamaged+"; it is paused with its latest files")
		}
	})
}
