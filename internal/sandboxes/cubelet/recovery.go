package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// adoptTimeout bounds the wait for the guest of a sandbox that is being adopted.
const adoptTimeout = 5 * time.Second

// recoverSandboxes performs crash recovery by reconciling the journal with the machine. It adopts
// running sandboxes, lists confirmed ones that have died as exited, and removes all other resources
// of this cubelet.
func (c *Cubelet) recoverSandboxes(ctx context.Context) error {
	entries, torn, err := c.journal.List()
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal")
	}
	if err := c.snapshots.Open(); err != nil {
		return err
	}
	for i := range entries {
		if err := c.saved.RecoverAutosave(ctx, &entries[i], "while its host was down"); err != nil {
			return fault.Wrap(fault.DataDirUnusable, err, "autosave of sandbox %s", entries[i].ID)
		}
	}
	policies := map[network.Network]network.Policy{}
	for _, e := range entries {
		if !e.Released {
			c.nets.Adopt(e.Network) // keeps the address from new sandboxes
			maps.Copy(policies, c.egressPolicies(e))
		}
	}
	// Opening the network pool recreated the rules without the egress policies.
	if err := c.nets.Permit(ctx, policies); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "restoring the egress policies of running sandboxes")
	}
	var group errgroup.Group
	group.SetLimit(16)
	for _, e := range entries {
		s := c.newInstance(e)
		close(s.started)
		group.Go(func() error {
			c.recoverSandbox(ctx, s)
			return nil
		})
	}
	_ = group.Wait() // never fails: removals are retried in the background
	for _, id := range torn {
		dir := c.journal.Path(id)
		err := mount.DetachBelow(dir)
		if savedstate.AnyIn(dir) {
			c.log.ErrorContext(ctx, "a sandbox's journal entry is unreadable; keeping its saved files", slog.String("dir", dir))
		} else {
			err = errors.Join(err, c.journal.Remove(id))
		}
		if err != nil {
			return fault.Wrap(fault.DataDirUnusable, err, "journal")
		}
	}
	return c.sweepOrphans(ctx)
}

// recoverSandbox adopts or removes one sandbox of an earlier process.
func (c *Cubelet) recoverSandbox(ctx context.Context, s *Instance) {
	e := s.entry()
	c.saved.RecoverTransition(&e)
	s.status = e.Status
	switch {
	case s.status.Saved != nil:
		c.recoverPaused(s)
		c.log.InfoContext(ctx, "recovered a paused sandbox", slog.String("sandbox_id", s.id))
	case c.adopt(ctx, s):
		c.log.InfoContext(ctx, "sandbox adopted", slog.String("sandbox_id", s.id))
	case s.status.Kernel.PID == 0:
		c.log.InfoContext(ctx, "removing a sandbox whose create did not complete", slog.String("sandbox_id", s.id))
		c.register(s, stopping)
		c.terminate(s, "the create did not complete", nil)
		awaitCleanup(s.removed)
	case s.status.EndedAt.IsZero():
		c.register(s, running)
		dead := make(chan struct{})
		c.wg.Go(func() {
			defer close(dead)
			c.handleExit(s)
		})
		awaitCleanup(dead)
	default:
		s.reserved, s.reason = false, s.status.Reason
		c.register(s, exited)
	}
}

// recoverPaused registers a paused sandbox and releases any resources that it still holds.
func (c *Cubelet) recoverPaused(s *Instance) {
	s.cancelAlive()
	if s.status.Released && s.status.Kernel.PID == 0 && s.status.Failed == nil {
		s.reserved = false
		c.register(s, paused)
		return
	}
	c.register(s, paused)
	c.releasePaused(s)
}

func (c *Cubelet) register(s *Instance, current state) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.state = current
	c.sandboxes[s.id] = s
	c.metrics.sandboxes.Set(float64(len(c.sandboxes)))
}

// adopt takes over a sandbox that is still running and reports whether it did. A slow guest is
// adopted too, since the host may be overloaded or the sandbox's CPU share small.
func (c *Cubelet) adopt(ctx context.Context, s *Instance) bool {
	e := s.entry()
	if !e.EndedAt.IsZero() || !e.Kernel.Alive() {
		return false
	}
	if err := c.attach(ctx, e); err != nil {
		c.log.ErrorContext(ctx, "a sandbox has no HTTP and HTTPS until a retry connects it to the egress proxy", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
	if err := c.thaw(ctx, s); err != nil {
		c.log.ErrorContext(ctx, "killed a sandbox that an interrupted save left frozen", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
		return false
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	if err := s.awaitGuest(timeoutCtx); err != nil {
		c.log.WarnContext(ctx, "the guest of a running sandbox is not responding yet", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
	if _, err := c.mounts.Acquire(e.ArtifactID, c.images.Path(e.ArtifactID)); err != nil {
		c.log.WarnContext(ctx, "failed to mount the template of a running sandbox", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
		return false
	}
	if err := c.saved.Prune(s.box.ID, ""); err != nil {
		c.log.WarnContext(ctx, "failed to remove old saved state; the next transition will retry", slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
	if _, ok := s.driver.(runtime.Pinnable); ok && fitsOneCore(e) {
		c.logPinFailure(ctx, s, c.cores.Adopt(s.box.ID, s.group, e.Kernel.PID))
	}
	s.mounted, s.steps = true, e.Steps
	if s.steps == nil {
		s.steps = map[string]time.Duration{}
	}
	c.register(s, running)
	c.watch(s)
	return true
}

// sweepOrphans removes this cubelet's resources that belong to no journaled sandbox.
func (c *Cubelet) sweepOrphans(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	boxes, nets := c.inUse()
	keep := func(box string) bool { return boxes[box] }
	// Kill the processes first, as release does. The cgroup also holds those that no driver knows.
	groups, err := c.cgroups.List()
	errs := []error{err}
	for _, id := range slices.DeleteFunc(groups, keep) {
		errs = append(errs, c.eachDriver(func(d driver) error { return killFrozen(ctx, d, id) }), c.cgroups.Group(id).Destroy(ctx))
	}
	errs = append(errs, c.eachDriver(func(d driver) error { return d.Reclaim(ctx, keep) }), c.roots.Sweep(keep))
	errs = append(errs, c.nets.Sweep(nets), c.mounts.Sweep(), c.images.Sweep())
	if err := errors.Join(errs...); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "removing the orphaned resources of an earlier process")
	}
	return nil
}

// inUse returns the boxes and networks of sandboxes that hold resources, including those whose
// removal is in progress.
func (c *Cubelet) inUse() (ids map[string]bool, nets []network.Network) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids = map[string]bool{}
	for _, s := range c.sandboxes {
		if s.reserved {
			ids[s.box.ID] = true
			nets = append(nets, s.status.Network)
		}
	}
	return ids, nets
}
