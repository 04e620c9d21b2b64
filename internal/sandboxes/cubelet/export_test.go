package cubelet

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Networks returns the network pool.
func (c *Cubelet) Networks() *network.Pool { return c.nets }

// OpenRevisions returns the first revision of a counter opened at path.
func OpenRevisions(path string) (int64, error) {
	k, err := openRevisionCounter(path)
	return k.next, err
}

// Revision returns the current revision.
func (c *Cubelet) Revision() int64 { return c.Usage().GetRevision() }

// ExhaustRevisions uses up the revisions that admission needs.
func (c *Cubelet) ExhaustRevisions() {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	c.ledger.revision.next = c.ledger.revision.limit - revisionMargin + 1
}

// Warm returns the number of idle warm sandboxes.
func (c *Cubelet) Warm() (n int) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	for _, count := range c.warm.countLocked() {
		n += count
	}
	return n
}

// Standbys returns the number of standby runtimes that are ready.
func (c *Cubelet) Standbys() int { return int(c.warm.standbys()) }

// WarmKernels returns the kernel PIDs of all warm sandboxes.
func (c *Cubelet) WarmKernels() (pids []int) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	for _, w := range c.ledger.pooled {
		pids = append(pids, w.status.Kernel.PID)
	}
	return pids
}

// TakeAddresses reserves all free addresses until release is called.
func (c *Cubelet) TakeAddresses() (release func()) {
	var all []network.Network
	for {
		n, err := c.nets.Reserve("taken")
		if err != nil {
			break
		}
		all = append(all, n)
	}
	return func() {
		for _, n := range all {
			c.nets.Release(n)
		}
	}
}

// WrittenBytes returns the disk space that a sandbox has of its own.
func (c *Cubelet) WrittenBytes(id string) int64 {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	return c.ledger.sandboxes[id].writtenBytes()
}

// Group returns the cgroup of a sandbox.
func (c *Cubelet) Group(id string) *cgroup.Group {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	return c.ledger.sandboxes[id].group
}

// SkipWarmBackoff lets the next warm sandbox start at once.
func (c *Cubelet) SkipWarmBackoff() {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	c.warm.notBefore = time.Time{}
}

// HoldRefill suspends warm starts until SkipWarmBackoff is called.
func (c *Cubelet) HoldRefill() { c.warm.delayRefill(time.Hour) }

// HideKernel makes the kernel of a sandbox look dead while its watcher still
// waits, as in the moment after a crash.
func (c *Cubelet) HideKernel(id string) (restore func()) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	s := c.ledger.sandboxes[id]
	kernel := s.status.Kernel
	s.status.Kernel.StartTime = "never"
	return func() {
		c.ledger.Lock()
		defer c.ledger.Unlock()
		s.status.Kernel = kernel
	}
}

// KernelPID returns the process that is the kernel of a sandbox.
func (c *Cubelet) KernelPID(id string) int {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	return c.ledger.sandboxes[id].status.Kernel.PID
}

// FromCheckpoint reports whether a sandbox started from a checkpoint.
func (c *Cubelet) FromCheckpoint(id string) bool {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	source := c.ledger.sandboxes[id].source
	return source != nil && source.Cached
}

// StartCheckpoints returns the number of checkpoints available to creates.
func (c *Cubelet) StartCheckpoints() int { return int(c.startCheckpoints()) }

// HoldOperations makes the operations on a sandbox wait, as a slow snapshot does.
func (c *Cubelet) HoldOperations(id string) (release func()) {
	s, _ := c.Find(id)
	s.opMu.Lock()
	return s.opMu.Unlock
}

// HoldVerification delays the background verification of resumed sandboxes.
func (c *Cubelet) HoldVerification() (release func()) {
	c.verifying.Lock()
	return sync.OnceFunc(c.verifying.Unlock)
}

// flatSaver is a runsc that cannot export packs while flat is set, as the versions before 0.4.0.
type flatSaver struct {
	hookedRunsc
	flat *atomic.Bool
}

func (d flatSaver) CanExport(ctx context.Context, id string) bool {
	return !d.flat.Load() && d.hookedRunsc.CanExport(ctx, id)
}

// SaveFlatWhile makes new sandboxes save flat images while flat is set. Call it before Run.
func (c *Cubelet) SaveFlatWhile(flat *atomic.Bool) {
	c.drivers[host.DriverRunsc] = flatSaver{c.drivers[host.DriverRunsc].(hookedRunsc), flat}
}
