package cubelet

import (
	"context"
	"fmt"

	"github.com/paddock-dev/paddock/internal/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/fault"
)

// A supervisor's kernel writes and loads the state of its sandbox itself, inside the
// sandbox's cgroup. The cgroup's limit is raised meanwhile.

// raiseMemory makes room for writing or loading the state of s. lowerMemory undoes it, and
// so does thaw.
func (s *instance) raiseMemory() error {
	limit := s.saveMemory()
	if limit == 0 {
		return nil
	}
	if err := s.group.LimitMemory(limit); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "raising the memory limit of sandbox %s", s.id)
	}
	return nil
}

// saveMemory is the raised limit in bytes, a whole number of MiB; 0 if s needs none.
func (s *instance) saveMemory() int64 {
	d, ok := s.driver.(runtime.Supervisor)
	if !ok || s.box.MemBytes == 0 {
		return 0
	}
	return (s.box.MemBytes + d.SaveHeadroom(s.box.MemBytes)) >> 20 << 20
}

// lowerMemory puts the limit back if it is raised, by this process or an earlier one. The
// host refuses that until the sandbox's kernel has returned its garbage, which takes a stock
// runtime minutes; it is then retried in the background.
func (c *Cubelet) lowerMemory(s *instance) {
	group, kernel, raised, usual := s.group, s.entry.Kernel, s.saveMemory(), s.cgroupMemory()
	lower := func() error {
		if raised == 0 || group.MemoryLimit() < raised || !kernel.Alive() {
			return nil
		}
		if err := group.LimitMemory(usual); err != nil {
			return fmt.Errorf("back to %d MiB: %w", usual>>20, err)
		}
		return nil
	}
	if lower() == nil || !s.lowering.CompareAndSwap(false, true) {
		return
	}
	c.work.Go(func() {
		c.persist(s, "the memory limit of a saved or loaded sandbox is still raised", func(context.Context) error {
			s.life.Lock() // excludes the next save
			defer s.life.Unlock()
			err := lower()
			s.lowering.Store(err != nil)
			return err
		})
	})
}
