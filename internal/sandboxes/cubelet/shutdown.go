package cubelet

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// StopReport summarizes what a shutdown did with the sandboxes.
type StopReport struct {
	Running int // left running
	Paused  int // left on disk
	Deleted int // deleted because cubelet.on_stop is kill
}

// Stopped returns the shutdown's report, which is partial until Run returns.
func (c *Cubelet) Stopped() StopReport {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	r := StopReport{Deleted: c.deletedAtStop}
	r.Running, r.Paused = c.ledger.countSandboxesLocked()
	return r
}

// shutdown stops all background work and aborts the creates in progress.
func (c *Cubelet) shutdown() error {
	c.ledger.Lock()
	c.ledger.closing = true
	c.ledger.Unlock()
	evictCtx, cancel := context.WithTimeout(context.Background(), terminateAllTimeout)
	defer cancel()
	c.warm.evict(evictCtx.Done(), "the host is shutting down", func(journal.Spec) bool { return true })
	var err error
	switch onStop := c.cfg.Cubelet.OnStop; {
	case onStop == "pause", onStop == "keep" && c.ledger.usesResources() && machineIsStopping():
		c.pauseAll()
	case onStop == "kill":
		err = c.terminateAll()
	}
	c.cancelBase()
	c.wg.Wait()
	if c.cfg.Cubelet.OnStop == "kill" { // an aborted transition may have left its sandbox running
		c.beginTermination()
		c.wg.Wait()
		if err == nil && c.ledger.usesResources() {
			err = fault.New(fault.RuntimeFailed, "some sandboxes could not be stopped or cleaned up; the log has the reasons")
		}
	}
	c.images.Wait()
	err = errors.Join(err, c.prepared.Close(), c.guests.Close())
	c.nets.Stop()
	c.egress.Close()
	if c.ledger.usesResources() {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	err = errors.Join(err, c.mounts.Sweep(), c.nets.Close(ctx), c.cgroups.Remove(), c.eachDriver(runtime.Driver.Close))
	if sweepErr := c.roots.Sweep(func(string) bool { return false }); sweepErr != nil {
		return errors.Join(err, sweepErr) // RemoveAll would delete files in the mounted directories
	}
	return errors.Join(err, os.RemoveAll(c.runDir))
}

// terminateAll calls beginTermination and waits for the removals.
func (c *Cubelet) terminateAll() error {
	ctx, cancel := context.WithTimeout(context.Background(), terminateAllTimeout)
	defer cancel()
	var errs []error
	for _, s := range c.beginTermination() {
		if err := waitFor(ctx, s.removed); err != nil {
			errs = append(errs, fmt.Errorf("sandbox %s: %w", s.id, err))
		}
	}
	return errors.Join(errs...)
}

// beginTermination starts to remove the sandboxes that are not paused, and returns them. For a sandbox
// in a transition it only aborts that, because the sandbox may end up paused.
func (c *Cubelet) beginTermination() (removing []*Runner) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	for id, s := range c.ledger.sandboxes {
		switch {
		case s.state == paused: // even if the cleanup of its pause has not finished
		case c.ledger.transitions[id] != nil, s.state == pausing: // the pause after a crash has no entry
			s.abort(errStopping)
		case s.state == rollingBack: // the shutdown interrupted it, and the next start finds it paused
		default:
			if s.state == running {
				c.deletedAtStop++
			}
			removing = append(removing, s.terminateLocked("the host is shutting down", errDeleted))
		}
	}
	return removing
}
