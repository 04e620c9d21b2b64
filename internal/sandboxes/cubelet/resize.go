package cubelet

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// size returns the current size of s. It needs no lock.
func (s *Runner) size() host.Resources {
	if r := s.resized.Load(); r != nil {
		return *r
	}
	return s.spec.Resources
}

// currentSpec returns s.spec with the current size.
func (s *Runner) currentSpec() journal.Spec {
	spec := s.spec
	spec.Resources = s.size()
	return spec
}

// Resize raises the CPU and memory of a running sandbox to at least these amounts. It writes the journal
// before it raises the limits, so a sandbox never has more than the host accounts for. After a failure in
// between, a repeated call completes the resize.
func (c *Cubelet) Resize(ctx context.Context, id string, milliCPU, memBytes int64) error {
	return c.reconfigure(id, func(s *Runner) error {
		if !s.can.Grows {
			return &fault.Error{
				Code:    fault.Unsupported,
				Message: "driver " + s.spec.Driver + " of host " + c.cfg.Cubelet.NodeID + " cannot resize a running sandbox",
				Remedy:  "create a larger sandbox, or use the driver runsc with Paddock's build of gVisor",
			}
		}
		ctx, cancel := context.WithTimeout(ctx, enforcerTimeout)
		defer cancel()
		before := s.size()
		e, err := c.admitResize(s, milliCPU, memBytes)
		if err != nil {
			return err
		}
		if e.Resources != before {
			defer c.heartbeatSoon()
			if err := s.commitResize(ctx, e); err != nil {
				s.update(func() { s.setSizeLocked(before) })
				return err
			}
			if fitsOneCore(before) {
				s.pinWhileSerial()
			}
		}
		if err := s.applySize(ctx, e); err != nil {
			return fault.Wrap(fault.RuntimeFailed, err, "limits of sandbox %s", id)
		}
		return nil
	})
}

// admitResize reserves the added capacity, and returns the entry of s with its new size.
func (c *Cubelet) admitResize(s *Runner, milliCPU, memBytes int64) (e journal.Entry, _ error) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	size, free := s.size(), c.ledger.freeLocked()
	more := host.Resources{MilliCPU: max(milliCPU, size.MilliCPU) - size.MilliCPU, MemBytes: max(memBytes, size.MemBytes) - size.MemBytes}
	free = host.Resources{MilliCPU: max(0, free.MilliCPU), MemBytes: max(0, free.MemBytes)}
	switch {
	case s.removingLocked() || s.state == exited:
		return e, fault.New(fault.SandboxGone, "sandbox %s is %s", s.id, s.state)
	case s.state != running || s.next != nil:
		return e, fault.New(fault.SandboxNotReady, "sandbox %s is %s", s.id, s.state)
	case c.ledger.closing:
		return e, fault.New(fault.HostUnreachable, "host %s is shutting down", c.ledger.nodeID)
	case !more.Fits(free):
		return e, fault.New(fault.InsufficientCapacity,
			"sandbox %s needs another %dm CPU and %d MiB of memory; host %s has %dm and %d MiB free",
			s.id, more.MilliCPU, more.MemBytes>>20, c.ledger.nodeID, free.MilliCPU, free.MemBytes>>20)
	}
	s.setSizeLocked(size.Add(more))
	c.warm.evictForCapacityLocked(time.Now())
	return s.entry(), nil
}

func (s *Runner) setSizeLocked(size host.Resources) {
	s.resized.Store(&size)
	s.ledger.bumpRevisionLocked()
}

// commitResize journals the new size.
func (s *Runner) commitResize(ctx context.Context, e journal.Entry) error {
	// A runtime without limits may have started the sandbox, and a stalled one would not apply them.
	if _, err := s.driver.LimitEvents(ctx, s.box.ID); err != nil {
		return &fault.Error{
			Code: fault.RuntimeFailed, Message: "the kernel of sandbox " + s.id + " does not accept new limits",
			Cause: err, Remedy: "try again, or pause and resume the sandbox first",
		}
	}
	if !fitsOneCore(e.Resources) {
		if err := s.env.cores.Unpin(s.box.ID); err != nil {
			return fault.Wrap(fault.RuntimeFailed, err, "CPU affinity of sandbox %s", s.id)
		}
	}
	if err := s.env.journal.Put(e); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal of sandbox %s", s.id)
	}
	return nil
}

// applySize raises the cgroup's limits first, because the host kills the whole sandbox if it exceeds them.
func (s *Runner) applySize(ctx context.Context, e journal.Entry) error {
	if err := errors.Join(s.group.LimitMemory(s.cgroupMemory()), s.group.LimitCPU(e.Resources.MilliCPU)); err != nil {
		return err
	}
	return s.driver.Resize(ctx, s.env.runtimeSandbox(e, s.group))
}
