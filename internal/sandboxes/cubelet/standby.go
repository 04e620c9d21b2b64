package cubelet

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
)

// A standby is a member of the warm pool for creates that restore a memory image. It has a cgroup, a
// network without egress and a runtime, but has never run a program, so it holds nothing of any tenant.
// It serves one create, whose name, limits and policy it gets before the image is loaded.

// standbyVersion returns the runtime version of the standbys that could serve e, or "" if none can.
func (c *Cubelet) standbyVersion(e journal.Spec) string {
	if d, ok := c.drivers[e.Driver].(runtime.Preparer); ok && c.warmEligible(e) {
		return d.StandbyVersion()
	}
	return ""
}

// poolFor returns the pool that serves a create of e from source, if there can be one.
func (c *Cubelet) poolFor(e journal.Spec, source *statestore.Source) (pool shape, ok bool) {
	if source == nil {
		return shapeOf(e), c.warmEligible(e)
	}
	e.Standby = true
	version := c.standbyVersion(e)
	return shapeOf(e), source.Memory && version != "" && (source.Cached || source.Runtime == version)
}

// restoringLocked returns the number of creates in progress that could use a standby of pool.
func (c *Cubelet) restoringLocked(pool shape) (n int) {
	if !pool.standby {
		return 0
	}
	for _, s := range c.sandboxes {
		if s.state != starting {
			continue
		}
		if other, ok := c.poolFor(s.spec, s.source); ok && other == pool {
			n++
		}
	}
	return n
}

// expectClonesLocked counts n clones of parent as demand before their creates arrive, so that their
// standbys are created while the parent is saved.
func (c *Cubelet) expectClonesLocked(parent journal.Spec, n int) {
	if c.standbyVersion(parent) != "" {
		parent.Standby = true
		c.warm.recordDemandLocked(shapeOf(parent), n)
		c.warm.wake.Fire()
	}
}

// restoreIntoStandby restores the memory image of s into the standby w, which s has taken over.
func (c *Cubelet) restoreIntoStandby(ctx context.Context, s, w *Instance) error {
	d, ok := s.driver.(runtime.Preparer)
	if !ok {
		return errors.ErrUnsupported
	}
	s.box.RootFS, s.box.ExecDir = w.box.RootFS, w.box.ExecDir
	if err := c.takeOver(ctx, s, w.status.Kernel, func(ctx context.Context) error { return d.Assign(ctx, s.box) }); err != nil {
		return err
	}
	return c.runRuntime(ctx, s)
}

// createStandby creates the runtime of the standby w.
func (c *Cubelet) createStandby(ctx context.Context, w *Instance) error {
	d, ok := w.driver.(runtime.Preparer)
	if !ok {
		return errors.ErrUnsupported
	}
	kernel, err := d.CreateStandby(ctx, w.box)
	if err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "standby runtime %s", w.id)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	w.status.Kernel = kernel
	return nil
}

// evictStandbyLocked evicts one standby and returns it, or returns nil if there is none.
func (p *warmPool) evictStandbyLocked(reason string) *Instance {
	for _, w := range p.instances {
		if w.spec.Standby && !w.removing {
			return p.terminateLocked(w, reason, errDeleted)
		}
	}
	return nil
}

// standbys returns the number of standbys that are ready.
func (p *warmPool) standbys() (n float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range p.instances {
		if w.spec.Standby && w.state == warmIdle {
			n++
		}
	}
	return n
}
