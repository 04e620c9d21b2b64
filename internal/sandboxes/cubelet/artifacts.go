package cubelet

import (
	"context"
	"maps"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// Images returns the host's artifact store.
func (c *Cubelet) Images() *images.Store { return c.images }

// RemoveArtifact evicts the warm sandboxes and checkpoints of an artifact and removes it, unless a
// sandbox or snapshot uses it.
func (c *Cubelet) RemoveArtifact(ctx context.Context, id string) error {
	if err := c.checkUnused(id); err != nil {
		return err
	}
	c.mu.Lock()
	c.dropPreparedLocked(id)
	c.mu.Unlock()
	if !c.warm.evict(ctx.Done(), "the template is being removed", func(e journal.Spec) bool { return e.ArtifactID == id }) {
		return ctx.Err()
	}
	c.mu.Lock()
	defer c.mu.Unlock() // blocks admission during the removal
	if err := c.checkUnusedLocked(id); err != nil {
		return err
	}
	return c.images.Remove(id)
}

// dropPreparedLocked removes the checkpoints and booted templates of an artifact, and stops the refills of its warm pools.
func (c *Cubelet) dropPreparedLocked(id string) {
	c.checkpoints.RemoveArtifactLocked(id)
	for _, d := range c.drivers {
		if machines, ok := d.(runtime.Machine); ok {
			machines.Forget(c.images.Path(id))
		}
	}
	maps.DeleteFunc(c.warm.demand, func(s shape, _ demand) bool { return s.artifact == id })
}

func (c *Cubelet) checkUnused(id string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.checkUnusedLocked(id)
}

// checkUnusedLocked returns fault.TemplateInUse if a sandbox or snapshot uses the artifact.
func (c *Cubelet) checkUnusedLocked(id string) error {
	for _, s := range c.sandboxes {
		if s.spec.ArtifactID == id && (s.reserved || s.status.Saved != nil) {
			return fault.New(fault.TemplateInUse, "artifact %s: sandbox %s on host %s", id, s.spec.ID, c.cfg.Cubelet.NodeID)
		}
	}
	for _, t := range c.transfers {
		if t.artifact == id && id != "" {
			return fault.New(fault.TemplateInUse, "artifact %s: %s is moving to host %s", id, t.ids[0], c.cfg.Cubelet.NodeID)
		}
	}
	return c.snapshots.CheckUnusedLocked(id)
}
