package cubelet

import (
	"context"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// enforcerTime bounds a request for the reason why a command or a probe failed.
	enforcerTime = 10 * time.Second
	// supervisorTime bounds a request to a runtime.Supervisor that will be repeated.
	supervisorTime = 2 * time.Second
	// oomPoll is how often a sandbox whose probe has not passed yet is checked.
	oomPoll = 250 * time.Millisecond

	oomReason  = "oom: the sandbox reached its memory limit"
	forkReason = "pids: a fork failed because the sandbox has as many processes as its memory and its process limit allow"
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

// limitEvents returns nothing for a sandbox that has no supervisor or does not respond in time.
func (s *instance) limitEvents(ctx context.Context, wait time.Duration) runtime.LimitEvents {
	d, ok := s.driver.(runtime.Supervisor)
	if !ok {
		return runtime.LimitEvents{}
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	events, err := d.LimitEvents(ctx, s.box.ID)
	if err != nil {
		return runtime.LimitEvents{}
	}
	return events
}

// serveWithinMemory is serveWell, but fails as soon as a supervisor reports an OOM kill:
// the probe of a start command that was killed would go on until its timeout.
func (c *Cubelet) serveWithinMemory(ctx context.Context, s *instance) error {
	probing, stop := context.WithCancel(ctx)
	var ranOut bool
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for !ranOut && pause(probing, oomPoll) {
			ranOut = s.limitEvents(probing, supervisorTime).OOMKills > 0
		}
		stop()
	})
	err := c.serveWell(probing, s)
	stop()
	watcher.Wait()
	if err != nil && ctx.Err() == nil && (ranOut || s.limitEvents(ctx, enforcerTime).OOMKills > 0) {
		return fault.New(fault.ProbeFailed, "sandbox %s: probe %s: %s of %d MiB", s.id, s.entry.Probe, oomReason, s.box.MemBytes>>20)
	}
	return err
}

// watchLimits returns a function that names the limit that s is known to have met since this
// call; empty if none.
func (s *instance) watchLimits(ctx context.Context) func() string {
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
	began := time.Now()
	recent := func(since time.Duration) bool { return since > 0 && since <= time.Since(began) }
	before, known := count()
	return func() string {
		events := s.limitEvents(ctx, enforcerTime)
		now, _ := count() // 0 if unknown
		switch {
		case known && now > before, recent(events.SinceOOM):
			return oomReason
		case recent(events.SinceForkRefusal):
			return forkReason
		}
		return ""
	}
}
