package cubelet

import (
	"context"
	"os"
	goruntime "runtime"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// transfer is an upload, install or drop of saved state in progress. Cubelet.mu guards it.
type transfer struct {
	ids      []string // of its sandbox, snapshot and volumes
	writes   bool     // it excludes other transfers of these, and mounts of the volumes
	abort    func(cause error)
	bytes    int64  // reserved disk space
	artifact string // that must stay
	done     chan struct{}
}

// beginTransfer waits until no transfer writes the objects of t, and registers t if admitLocked then
// reports that there is work. Unless end is nil, the caller must call it.
func (c *Cubelet) beginTransfer(ctx context.Context, t *transfer, admitLocked func() (work bool, err error)) (end func(), _ error) {
	c.mu.Lock()
	for other := c.writerLocked(t.ids...); other != nil; other = c.writerLocked(t.ids...) {
		c.mu.Unlock()
		if err := waitFor(ctx, other.done); err != nil {
			return nil, err
		}
		c.mu.Lock()
	}
	defer c.mu.Unlock()
	stopped := fault.Wrap(fault.HostUnreachable, errStopping, "host %s", c.cfg.Cubelet.NodeID)
	if c.closing {
		return nil, stopped
	}
	if work, err := admitLocked(); !work || err != nil {
		return nil, err
	}
	if t.writes {
		for _, id := range t.ids {
			c.abortUploadsLocked(id)
		}
	}
	t.done, c.transfers = make(chan struct{}), append(c.transfers, t)
	c.bumpRevisionLocked()
	c.wg.Go(func() {
		if waitFor(c.baseCtx, t.done) != nil {
			t.abort(stopped)
			<-t.done
		}
	})
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.transfers = slices.DeleteFunc(c.transfers, func(other *transfer) bool { return other == t })
		c.bumpRevisionLocked()
		close(t.done)
	}, nil
}

// writerLocked returns an install or drop of any of the objects, or nil.
func (c *Cubelet) writerLocked(ids ...string) *transfer {
	for _, t := range c.transfers {
		if t.writes && slices.ContainsFunc(ids, func(id string) bool { return slices.Contains(t.ids, id) }) {
			return t
		}
	}
	return nil
}

// abortUploadsLocked must precede every change to the saved files of an object.
func (c *Cubelet) abortUploadsLocked(id string) {
	for _, t := range c.transfers {
		if !t.writes && slices.Contains(t.ids, id) {
			t.abort(fault.New(fault.StaleGeneration, "%s was used or deleted during its upload", id))
		}
	}
}

// abortInstall lets a delete win over an install in progress.
func (c *Cubelet) abortInstall(id string) {
	c.mu.Lock()
	t := c.writerLocked(id)
	c.mu.Unlock()
	if t != nil {
		t.abort(fault.Wrap(fault.StateConflict, errDeleted, "%s", id))
		<-t.done
	}
}

// incomingLocked returns the disk space that installs have reserved.
func (c *Cubelet) incomingLocked() (bytes int64) {
	for _, t := range c.transfers {
		bytes += t.bytes
	}
	return bytes
}

// restorable describes the saved state that this host can restore.
func (c *Cubelet) restorable() *host.Restore {
	r := &host.Restore{Arch: goruntime.GOARCH}
	for _, name := range host.Drivers() {
		if d, ok := c.drivers[name].(runtime.Portable); ok {
			r.Runtimes, r.CPUFeatures = append(r.Runtimes, d.Versions()...), append(r.CPUFeatures, d.CPUFeatures()...)
		}
	}
	return r
}

// transferError gives the errors of the host's files a code.
func transferError(err error, id string) error {
	if err != nil && fault.Of(err) == fault.Internal {
		return savedstate.OrDiskFault(fault.Wrap(fault.DataDirUnusable, err, "saved state of %s", id))
	}
	return err
}

func removeDraft(path string) {
	_ = os.RemoveAll(path) // otherwise the next start removes it
}
