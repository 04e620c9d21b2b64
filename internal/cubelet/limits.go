package cubelet

import (
	"context"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// enforcerTime bounds one request to a runtime.Enforcer.
	enforcerTime = 10 * time.Second
	// supervisorTime bounds one request to a runtime.Supervisor.
	supervisorTime = 2 * time.Second
	// oomPoll is how often a sandbox whose probe has not passed yet is checked.
	oomPoll = 250 * time.Millisecond

	oomReason = "oom: the sandbox reached its memory limit"
)

func checkShm(e entry) error {
	if e.Shm < 0 {
		return fault.New(fault.InvalidInput, "sandbox %s: the size of /dev/shm is %d bytes, and must not be negative", e.ID, e.Shm)
	}
	return nil
}

// cgroupMemory is the hard limit of the sandbox's cgroup, in bytes.
func (s *instance) cgroupMemory() int64 {
	limit := s.box.MemBytes
	if d, ok := s.driver.(runtime.Supervisor); ok {
		limit += d.Headroom(limit)
	}
	return limit
}

// resize shows a warm sandbox the limits of the create that claims it.
func (s *instance) resize(ctx context.Context) error {
	if d, ok := s.driver.(runtime.Resizer); ok {
		return d.Resize(ctx, s.box)
	}
	return nil
}

// limitEvents returns nothing for a sandbox that has no supervisor or does not respond.
func (s *instance) limitEvents(ctx context.Context) runtime.LimitEvents {
	d, ok := s.driver.(runtime.Supervisor)
	if !ok {
		return runtime.LimitEvents{}
	}
	ctx, cancel := context.WithTimeout(ctx, supervisorTime)
	defer cancel()
	events, err := d.LimitEvents(ctx, s.box.ID)
	if err != nil {
		return runtime.LimitEvents{}
	}
	return events
}

// serveWithinMemory is serveWell, but fails as soon as a supervisor reports that the memory
// ran out: the probe of a start command that was killed would go on until its timeout.
func (c *Cubelet) serveWithinMemory(ctx context.Context, s *instance) error {
	probing, stop := context.WithCancel(ctx)
	var ranOut bool
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for !ranOut && pause(probing, oomPoll) {
			ranOut = s.limitEvents(probing).SinceOOM > 0
		}
		stop()
	})
	err := c.serveWell(probing, s)
	stop()
	watcher.Wait()
	if err != nil && ctx.Err() == nil && (ranOut || s.limitEvents(ctx).SinceOOM > 0) {
		return fault.New(fault.ProbeFailed, "sandbox %s: probe %s: %s of %d MiB", s.id, s.entry.Probe, oomReason, s.box.MemBytes>>20)
	}
	return err
}

// watchOOM returns a function that reports whether s is known to have run out of memory
// since this call.
func (s *instance) watchOOM(ctx context.Context) func() bool {
	if _, ok := s.driver.(runtime.Supervisor); ok {
		began := time.Now()
		return func() bool {
			since := s.limitEvents(ctx).SinceOOM
			return since > 0 && since <= time.Since(began)
		}
	}
	count := func() (kills int, known bool) {
		inside, ok := s.driver.(runtime.Enforcer)
		if !ok {
			return s.group.OOMKills(), true
		}
		ctx, cancel := context.WithTimeout(ctx, enforcerTime)
		defer cancel()
		_, kills, err := inside.Enforced(ctx, s.box.ID)
		return kills, err == nil
	}
	before, known := count()
	return func() bool {
		now, _ := count() // 0 if unknown
		return known && now > before
	}
}
