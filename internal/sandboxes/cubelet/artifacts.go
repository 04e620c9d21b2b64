package cubelet

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
)

// Images returns the host's artifact store.
func (c *Cubelet) Images() *images.Store { return c.images }

// RemoveArtifact evicts the warm sandboxes and checkpoints of an artifact and removes it, unless a
// sandbox or snapshot uses it.
func (c *Cubelet) RemoveArtifact(ctx context.Context, id string) error {
	if err := c.ledger.checkUnused(id); err != nil {
		return err
	}
	c.ledger.Lock()
	c.cache.dropPreparedLocked(id)
	c.ledger.Unlock()
	if !c.warm.evict(ctx.Done(), "the template is being removed", func(e journal.Spec) bool { return e.ArtifactID == id }) {
		return ctx.Err()
	}
	c.ledger.Lock()
	defer c.ledger.Unlock() // blocks admission during the removal
	if err := c.ledger.checkUnusedLocked(id); err != nil {
		return err
	}
	return c.images.Remove(id)
}
