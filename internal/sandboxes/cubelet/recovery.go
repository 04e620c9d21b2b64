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
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// adoptTimeout bounds the wait for the guest of a sandbox that is being adopted.
const adoptTimeout = 5 * time.Second

// recoverSandboxes performs crash recovery by reconciling the journal with the machine. It adopts
// running sandboxes, pauses confirmed ones that have died or lists them as exited, and removes all other resources
// of this cubelet.
func (c *Cubelet) recoverSandboxes(ctx context.Context) error {
	entries, torn, err := c.journal.List()
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal")
	}
	if err := c.ledger.snapshots.Open(); err != nil {
		return err
	}
	for i, before := range entries {
		c.incidents.Load(before.ID, c.journal.Path(before.BoxID()))
		if before.Protected {
			continue // handleExit finds newer files
		}
		reason := exitOfInit
		if before.Kernel.FromEarlierBoot() {
			reason = sandbox.ExitHostRestarted
		}
		err := c.saved.RecoverAutosave(ctx, &entries[i], crashCause(reason), time.Time{})
		if err == nil && before.Saved == nil && entries[i].Saved != nil {
			c.noteCrash(before.ID, reason)
		}
		if err != nil {
			return fault.Wrap(fault.DataDirUnusable, err, "autosave of sandbox %s", before.ID)
		}
	}
	markReusedNetworks(entries)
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
		s := c.newRunner(e, starting)
		close(s.started)
		group.Go(func() error {
			s.recoverFromJournal(ctx)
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

// markReusedNetworks marks the network of a dead sandbox as released if a running one has its address.
// An address is free before the journal says so, and a second release would cut off its new owner.
func markReusedNetworks(entries []journal.Entry) {
	owners := map[int]int{} // from slot to index
	for i, e := range entries {
		if !e.Released && e.Kernel.Alive() {
			owners[e.Network.Slot] = i
		}
	}
	for i, e := range entries {
		if owner, ok := owners[e.Network.Slot]; ok && owner != i {
			entries[i].Released = true
		}
	}
}

// recoverFromJournal adopts or removes one sandbox of an earlier process.
func (s *Runner) recoverFromJournal(ctx context.Context) {
	e := s.entry()
	s.env.saved.RecoverTransition(&e)
	s.status = e.Status
	switch {
	case s.status.Saved != nil:
		s.recoverPaused()
		s.env.log.InfoContext(ctx, "recovered a paused sandbox", slog.String("sandbox_id", s.id))
	case s.adopt(ctx):
		s.env.log.InfoContext(ctx, "sandbox adopted", slog.String("sandbox_id", s.id))
	case s.status.Kernel.PID == 0:
		s.env.log.InfoContext(ctx, "removing a sandbox whose create did not complete", slog.String("sandbox_id", s.id))
		s.register(onExit)
		s.terminate("the create did not complete", nil)
		awaitCleanup(s.removed)
	case s.status.EndedAt.IsZero():
		s.register(onStarted)
		dead := make(chan struct{})
		s.env.wg.Go(func() {
			defer close(dead)
			s.handleExit()
		})
		awaitCleanup(dead)
	default:
		s.reserved = false
		s.reason = s.status.Reason
		s.register(onExit)
	}
}

// recoverPaused registers a paused sandbox and releases any resources that it still uses.
func (s *Runner) recoverPaused() {
	s.reason = s.status.Reason
	s.cancelAlive()
	if s.status.Released && s.status.Kernel.PID == 0 && s.status.Failed == nil {
		s.reserved = false
		s.register(onFoundPaused)
		return
	}
	s.register(onFoundPaused)
	s.releasePaused()
}

// adopt takes over a sandbox that is still running and reports whether it did. A slow guest is
// adopted too, since the host may be overloaded or the sandbox's CPU share small.
func (s *Runner) adopt(ctx context.Context) bool {
	e := s.entry()
	if !e.EndedAt.IsZero() || !e.Kernel.Alive() {
		return false
	}
	if err := s.env.attach(ctx, e); err != nil {
		s.env.log.ErrorContext(ctx, "a sandbox has no HTTP and HTTPS until a retry connects it to the egress proxy",
			slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
	s.env.egress.NoteRestart(e.Network)
	if err := s.thaw(ctx); err != nil {
		s.env.log.ErrorContext(ctx, "killed a sandbox that an interrupted save left frozen",
			slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
		return false
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	if err := s.awaitGuest(timeoutCtx); err != nil {
		s.env.log.WarnContext(ctx, "the guest of a running sandbox is not responding yet",
			slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
	}
	if _, err := s.env.mounts.Acquire(e.ArtifactID, s.env.images.Path(e.ArtifactID)); err != nil {
		s.env.log.WarnContext(ctx, "failed to mount the template of a running sandbox",
			slog.String("sandbox_id", s.id), slog.String("error", err.Error()))
		return false
	}
	s.pruneSaved(ctx, "")
	s.adoptPin(ctx)
	s.mounted = true
	s.steps = e.Steps
	if s.steps == nil {
		s.steps = map[string]time.Duration{}
	}
	s.register(onStarted)
	s.watch()
	return true
}

// sweepOrphans removes this cubelet's resources that belong to no journaled sandbox.
func (c *Cubelet) sweepOrphans(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	boxes, nets := c.ledger.inUse()
	keep := func(box string) bool { return boxes[box] }
	// Kill the processes first, as release does. The cgroup also contains those that no driver knows.
	groups, err := c.cgroups.List()
	errs := []error{err}
	for _, id := range slices.DeleteFunc(groups, keep) {
		errs = append(errs, c.eachDriver(func(d runtime.Driver) error { return d.Kill(ctx, id) }), c.cgroups.Group(id).Destroy(ctx))
	}
	errs = append(errs, c.eachDriver(func(d runtime.Driver) error { return d.Reclaim(ctx, keep) }), c.roots.Sweep(keep))
	errs = append(errs, c.nets.Sweep(nets), c.mounts.Sweep(), c.images.Sweep())
	if err := errors.Join(errs...); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "removing the orphaned resources of an earlier process")
	}
	return nil
}
