package cubelet

import (
	"context"
	"errors"
	"fmt"
	"os"
)

// StopReport says what a stop of the cubelet did with its sandboxes.
type StopReport struct {
	Running int // left running
	Paused  int // left on disk
	Deleted int // deleted because cubelet.on_stop is kill
}

// Stopped returns what the stop did, or has done so far if Run has not returned.
func (c *Cubelet) Stopped() StopReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := StopReport{Deleted: c.deletedAtStop}
	r.Running, r.Paused = c.censusLocked()
	return r
}

// censusLocked counts the sandboxes that run and those that are paused.
func (c *Cubelet) censusLocked() (active, saved int) {
	for _, s := range c.live {
		switch s.state {
		case paused:
			saved++
		case running, pausing, resuming, rollingBack:
			active++
		}
	}
	return active, saved
}

// close stops all of the cubelet's work. Creates on their way are undone.
func (c *Cubelet) close() error {
	c.mu.Lock()
	c.closing = true
	c.mu.Unlock()
	late, cancel := context.WithTimeout(context.Background(), endTime)
	defer cancel()
	c.dropWarm(late.Done(), "the host stops", func(entry) bool { return true })
	var err error
	if c.cfg.Cubelet.OnStop == "kill" {
		c.mu.Lock()
		c.deletedAtStop, _ = c.censusLocked()
		c.mu.Unlock()
		err = c.endAll()
	}
	c.stop()
	c.work.Wait()
	c.images.Wait()
	c.nets.Stop()
	if c.holding() {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), undoTime)
	defer cancel()
	err = errors.Join(err, c.mounts.Sweep(), c.nets.Close(ctx), c.cgroups.Remove(), c.eachDriver(driver.Close))
	if late := c.sweepBinds(func(string) bool { return false }); late != nil {
		return errors.Join(err, late) // what is mounted would be removed with the rest
	}
	return errors.Join(err, os.RemoveAll(c.run))
}

// endAll ends every sandbox but the paused ones, which have nothing to end, and
// waits until nothing is left of them.
func (c *Cubelet) endAll() error {
	ctx, cancel := context.WithTimeout(context.Background(), endTime)
	defer cancel()
	var all []*instance
	for _, s := range c.all() {
		if !c.resting(s) {
			all = append(all, c.end(s, "the host stops", errDeleted))
		}
	}
	var errs []error
	for _, s := range all {
		select {
		case <-s.gone:
		case <-ctx.Done():
			errs = append(errs, fmt.Errorf("sandbox %s: %w", s.id, ctx.Err()))
		}
	}
	return errors.Join(errs...)
}
