package microvm

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
)

// QEMU stops a machine when the host's disk rejects a write for lack of space, and repeats the write when the
// machine continues.

const (
	stallCheckInterval = time.Second
	// retryTime is how long a repeated write gets to fail again.
	retryTime = 50 * time.Millisecond
)

// Stalled implements runtime.Driver.
func (d *Driver) Stalled(id string) error {
	if m, ok := d.machines.Load(id); ok && m.(*machine).stalled.Load() {
		return fault.Wrap(fault.DiskFull, unix.ENOSPC, "virtual machine %s is stopped until the host's disk has room for its writes", id)
	}
	return nil
}

// Unstall implements runtime.Driver. It also completes a thaw that a stopped or slow machine has not confirmed.
func (d *Driver) Unstall(ctx context.Context, id string) {
	m, err := d.machine(id)
	if err != nil || !m.turn.TryAcquire(1) { // a call retries by itself
		return
	}
	defer m.turn.Release(1)
	was := m.stalled.Load()
	switch m.retryWrites(ctx); {
	case m.stalled.Load():
	case exists(m.path(thawingFile)):
		_ = m.thaw(ctx) // the next call tries again
	case was:
		_ = m.ask(ctx, vminit.Request{}) // sets the clock, as any later request does
	}
}

// retryWrites continues a stopped machine, and records whether it stops again.
func (m *machine) retryWrites(ctx context.Context) {
	_ = m.withMonitor(ctx, func(q *monitor) error { // without a reply, the record stays
		const stopped = "io-error"
		state, err := q.state()
		if state == stopped && q.execute("cont", nil, nil) == nil && backoff.Sleep(ctx, retryTime) == nil {
			state, err = q.state()
		}
		if state == "internal-error" { // KVM cannot continue it, and QEMU would wait forever
			return q.execute("quit", nil, nil)
		}
		if err == nil {
			m.stalled.Store(state == stopped)
		}
		return err
	})
}

// unlessStalled returns a context that ends if the machine stalls. The monitor is in use until stop returns.
func (m *machine) unlessStalled(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for backoff.Sleep(ctx, stallCheckInterval) == nil {
			if m.retryWrites(ctx); m.stalled.Load() {
				cancel(m.driver.Stalled(m.id))
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}
