package cubelet

import (
	"context"
	"log/slog"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
)

// DropState removes a sandbox or volume that has moved to another host, unless the copy here has a higher
// generation. Unlike a delete, it allows the object to return.
func (c *Cubelet) DropState(ctx context.Context, id string, generation int64) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var isVolume bool
	end, err := c.beginTransfer(ctx, &transfer{ids: []string{id}, writes: true, abort: cancel}, func(*diskClaim) (bool, error) {
		if _, isVolume = c.ledger.volumeSizes[id]; !isVolume {
			return c.ledger.sandboxes[id] != nil, c.ledger.checkGenerationLocked(id, generation)
		}
		if _, err := c.compareVolumeLocked(id, generation); err != nil {
			return false, err
		}
		return true, c.ledger.checkVolumeFreeLocked(id)
	})
	if end == nil {
		return transferError(err, id)
	}
	defer end()
	if isVolume {
		return c.removeVolume(id)
	}
	return c.dropSandbox(ctx, id, generation)
}

// DropEvicted is DropState for a sandbox that then exists only in the object store. It leaves a record for backups, and
// for the retirement of a runtime.
func (c *Cubelet) DropEvicted(ctx context.Context, id string, generation int64) error {
	s, err := c.Find(id)
	if err != nil {
		return c.DropState(ctx, id, generation)
	}
	e, _, _ := s.observe()
	if err := c.DropState(ctx, id, generation); err != nil || e.Saved == nil { // first, because the disk may be full
		return err
	}
	if err := statestore.RecordEviction(c.dir, *e.Saved); err != nil {
		c.log.WarnContext(ctx, "failed to record an eviction", slog.String("sandbox_id", id), slog.String("error", err.Error()))
	}
	return nil
}

func (c *Cubelet) dropSandbox(ctx context.Context, id string, generation int64) error {
	c.ledger.Lock()
	s, err := c.ledger.sandboxes[id], c.ledger.checkGenerationLocked(id, generation)
	if s == nil || err != nil {
		c.ledger.Unlock()
		return err
	}
	s = s.terminateLocked("this copy of the sandbox is outdated", errDeleted)
	c.ledger.Unlock()
	return waitFor(ctx, s.removed)
}

// compareVolumeLocked reports whether the host has a volume in this generation. A higher one is
// fault.StaleGeneration.
func (c *Cubelet) compareVolumeLocked(id string, generation int64) (same bool, _ error) {
	if _, exists := c.ledger.volumeSizes[id]; !exists {
		return false, nil
	}
	local, err := c.volumes.Generation(id)
	if local > generation {
		err = c.ledger.errNewerCopy(id, local, generation)
	}
	return local == generation, err
}
