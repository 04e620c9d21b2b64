package cubelet

import (
	"context"

	"github.com/paddock-dev/paddock/internal/fault"
)

// DropState removes a sandbox or volume that has moved to another host, unless the copy here has a higher
// generation. Unlike a delete, it allows the object to return.
func (c *Cubelet) DropState(ctx context.Context, id string, generation int64) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var isVolume bool
	end, err := c.beginTransfer(ctx, &transfer{ids: []string{id}, writes: true, abort: cancel}, func() (bool, error) {
		if _, isVolume = c.volumeSizes[id]; !isVolume {
			return c.sandboxes[id] != nil, c.checkGenerationLocked(id, generation)
		}
		if _, err := c.compareVolumeLocked(id, generation); err != nil {
			return false, err
		}
		return true, c.checkVolumeFreeLocked(id)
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

func (c *Cubelet) dropSandbox(ctx context.Context, id string, generation int64) error {
	c.mu.Lock()
	s, err := c.sandboxes[id], c.checkGenerationLocked(id, generation)
	if s == nil || err != nil {
		c.mu.Unlock()
		return err
	}
	s = c.terminateLocked(s, "this copy of the sandbox is outdated", errDeleted)
	c.mu.Unlock()
	return waitFor(ctx, s.removed)
}

// checkGenerationLocked returns fault.StaleGeneration if the host has a newer copy of a sandbox.
func (c *Cubelet) checkGenerationLocked(id string, generation int64) error {
	if s := c.sandboxes[id]; s != nil && s.status.Generation > generation {
		return c.errNewerCopy(id, s.status.Generation, generation)
	}
	return nil
}

// compareVolumeLocked reports whether the host has a volume in this generation. A higher one is
// fault.StaleGeneration.
func (c *Cubelet) compareVolumeLocked(id string, generation int64) (same bool, _ error) {
	if _, exists := c.volumeSizes[id]; !exists {
		return false, nil
	}
	local, err := c.volumes.Generation(id)
	if local > generation {
		err = c.errNewerCopy(id, local, generation)
	}
	return local == generation, err
}

func (c *Cubelet) errNewerCopy(id string, local, requested int64) error {
	return fault.New(fault.StaleGeneration, "%s has generation %d on host %s, which is newer than %d", id, local, c.cfg.Cubelet.NodeID, requested)
}
