package cubelet

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// ExportRoot writes the root file system of a sandbox or snapshot as a tar archive: the template
// with all changes applied, without the files that Paddock adds. A running sandbox is frozen only
// while its changes are copied.
func (c *Cubelet) ExportRoot(ctx context.Context, sandboxID, snapshotID string, w io.Writer) (err error) {
	draft := c.ledger.snapshots.ExportPath()
	artifact, err := c.exportLayer(ctx, sandboxID, snapshotID, draft)
	defer func() { err = errors.Join(err, os.RemoveAll(draft)) }()
	if err != nil {
		return err
	}
	if area := draft; savedstate.IsDir(area) {
		defer removeDraft(area)
		draft = c.ledger.snapshots.ExportPath()
		if err := c.deriveLayer(ctx, sandboxID, snapshotID, area, draft); err != nil {
			return transferError(err, cmp.Or(snapshotID, sandboxID))
		}
	}
	dir, err := c.mounts.Acquire(artifact, c.images.Path(artifact))
	if err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "artifact %s", artifact)
	}
	defer func() { err = errors.Join(err, c.mounts.Release(artifact)) }()
	out := bufio.NewWriterSize(w, ChunkSize)
	lost, err := layer.Flatten(ctx, out, dir, draft, isPlatformPath)
	switch {
	case errors.Is(err, fault.ArchiveRefused):
		return err
	case err != nil:
		return fault.Wrap(fault.RuntimeFailed, err, "exporting the root file system based on artifact %s", artifact)
	}
	lost.Report(c.sourceLog(sandboxID, snapshotID), "a commit")
	return out.Flush()
}

// deriveLayer writes the intact files of an area to path, and reports the others.
func (c *Cubelet) deriveLayer(ctx context.Context, sandboxID, snapshotID, area, path string) error {
	damage, err := packs.WriteLayer(ctx, area, path, room.HostReserve)
	if err == nil && len(damage.Files) > 0 {
		c.reportDamage(ctx, cmp.Or(snapshotID, sandboxID), c.sourceLog(sandboxID, snapshotID), damage)
	}
	return err
}

// sourceLog returns the log of the sandbox that an export comes from, or "" if that is gone.
func (c *Cubelet) sourceLog(sandboxID, snapshotID string) string {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	if snap, ok := c.ledger.snapshots.GetLocked(snapshotID); ok && snap.ReadyLocked() {
		sandboxID = snap.SandboxID
	}
	if s, ok := c.ledger.sandboxes[sandboxID]; ok {
		return filepath.Join(s.boxDir(), "log")
	}
	return ""
}

// isPlatformPath reports whether name is one of the files that Paddock adds to every root.
func isPlatformPath(name string) bool {
	return name == ".paddock" || strings.HasPrefix(name, ".paddock/") || name == "tmp/.paddock" || strings.HasPrefix(name, "tmp/.paddock/")
}

// exportLayer places the file changes of a sandbox or snapshot at path and returns the ID of its
// base artifact.
func (c *Cubelet) exportLayer(ctx context.Context, sandboxID, snapshotID, path string) (artifact string, err error) {
	if snapshotID != "" {
		return c.ledger.snapshots.LinkLayer(snapshotID, path)
	}
	s, err := c.Find(sandboxID)
	if err != nil {
		return "", err
	}
	s.opMu.Lock()
	defer s.opMu.Unlock()
	e, current, replaced := s.observe()
	switch {
	case replaced:
		return "", fault.New(fault.SandboxGone, "sandbox %s has moved to a newer generation or is being deleted", s.id)
	case current == paused:
		err = savedstate.Link(c.saved.Source(s.boxID, e.Saved).LayerPath(), path)
	case current != running:
		return "", fault.New(fault.SandboxNotReady, "sandbox %s is %s %s", s.id, current, s.reason)
	case !s.can.SavesFiles:
		return "", s.can.Refuse("commits")
	default:
		var limit int64
		if limit, err = s.stateWriter().CheckSpace(filepath.Dir(path), false); err != nil {
			return "", err
		}
		err = s.whileFrozen(ctx, func(ctx context.Context) error { return s.stateWriter().WriteLayer(ctx, path, limit) })
		if err == nil {
			err = s.stateWriter().CheckLayer(ctx, path, limit)
		}
	}
	if errors.Is(err, fault.Unsupported) {
		return "", err
	}
	if err != nil {
		return "", savedstate.OrDiskFault(fault.Wrap(fault.RuntimeFailed, err, "file changes of sandbox %s", s.id))
	}
	return e.ArtifactID, nil
}

// whileFrozen runs do with s frozen. The caller holds s.opMu.
func (s *Runner) whileFrozen(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := s.WithLifetime(ctx)
	defer cancel()
	err := s.driver.Freeze(ctx, s.box.ID)
	if err == nil {
		err = do(ctx)
	}
	return errors.Join(err, s.thaw(ctx))
}
