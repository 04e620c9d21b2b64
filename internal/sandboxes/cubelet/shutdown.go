package cubelet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
)

// StopReport summarizes what a shutdown did with the sandboxes.
type StopReport struct {
	Running int // left running
	Paused  int // left on disk
	Deleted int // deleted because cubelet.on_stop is kill
}

// Stopped returns the shutdown's report, which is partial until Run returns.
func (c *Cubelet) Stopped() StopReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := StopReport{Deleted: c.deletedAtStop}
	r.Running, r.Paused = c.countSandboxesLocked()
	return r
}

// countSandboxesLocked returns the number of running and of paused sandboxes.
func (c *Cubelet) countSandboxesLocked() (active, saved int) {
	for _, s := range c.sandboxes {
		switch s.state {
		case paused:
			saved++
		case running, pausing, resuming, rollingBack:
			active++
		}
	}
	return active, saved
}

// shutdown stops all background work and aborts the creates in progress.
func (c *Cubelet) shutdown() error {
	c.mu.Lock()
	c.closing = true
	c.mu.Unlock()
	evictCtx, cancel := context.WithTimeout(context.Background(), terminateAllTimeout)
	defer cancel()
	c.warm.evict(evictCtx.Done(), "the host is shutting down", func(journal.Spec) bool { return true })
	var err error
	switch onStop := c.cfg.Cubelet.OnStop; {
	case onStop == "pause", onStop == "keep" && c.holdsResources() && machineIsStopping():
		c.pauseAll()
	case onStop == "kill":
		c.mu.Lock()
		c.deletedAtStop, _ = c.countSandboxesLocked()
		c.mu.Unlock()
		err = c.terminateAll()
	}
	c.cancelBase()
	c.wg.Wait()
	c.images.Wait()
	c.nets.Stop()
	c.egress.Close()
	if c.holdsResources() {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	err = errors.Join(err, c.mounts.Sweep(), c.nets.Close(ctx), c.cgroups.Remove(), c.eachDriver(driver.Close))
	if sweepErr := c.roots.Sweep(func(string) bool { return false }); sweepErr != nil {
		return errors.Join(err, sweepErr) // RemoveAll would delete files in the mounted directories
	}
	return errors.Join(err, os.RemoveAll(c.runDir))
}

// terminateAll removes all sandboxes except paused ones and waits for the removals.
func (c *Cubelet) terminateAll() error {
	ctx, cancel := context.WithTimeout(context.Background(), terminateAllTimeout)
	defer cancel()
	var all []*Instance
	for _, s := range c.instances() {
		if !c.pausedAndReleased(s) {
			all = append(all, c.terminate(s, "the host is shutting down", errDeleted))
		}
	}
	var errs []error
	for _, s := range all {
		if err := waitFor(ctx, s.removed); err != nil {
			errs = append(errs, fmt.Errorf("sandbox %s: %w", s.id, err))
		}
	}
	return errors.Join(errs...)
}

// pausedAndReleased reports whether s is paused and holds only its saved state.
func (c *Cubelet) pausedAndReleased(s *Instance) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return s.state == paused && !s.reserved
}

// holdsResources reports whether any sandbox holds more than disk space.
func (c *Cubelet) holdsResources() bool {
	return slices.ContainsFunc(c.instances(), func(s *Instance) bool { return !c.pausedAndReleased(s) })
}
