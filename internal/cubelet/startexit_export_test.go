package cubelet

import (
	"context"

	"github.com/paddock-dev/paddock/internal/hostpb"
)

// StartExit asks how the start command ended.
func (g Guest) StartExit(ctx context.Context) *hostpb.StartExit { return g.c.queryStartExit(ctx, true) }

// HideKernel makes the kernel of a sandbox look dead while its watcher still
// waits, as in the moment after a crash.
func (c *Cubelet) HideKernel(id string) (restore func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.live[id]
	kernel := s.entry.Kernel
	s.entry.Kernel.Born = "never"
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		s.entry.Kernel = kernel
	}
}
