package cubelet

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

const (
	// enforcerTimeout bounds a query for the reason why a command or a probe failed.
	enforcerTimeout = 10 * time.Second
	// supervisorTimeout bounds a request to a sandbox's kernel that will be repeated.
	supervisorTimeout = 2 * time.Second
	// oomPollInterval is the interval between OOM checks while the readiness probe runs.
	oomPollInterval = 250 * time.Millisecond
	// clockSlack is how far a sandbox's clock may be behind its host's.
	clockSlack = 5 * time.Millisecond
	// fileEntryBytes is roughly the least memory that gVisor needs for a file in the writable layer.
	fileEntryBytes = 1200

	oomReason  = "oom: the sandbox reached its memory limit"
	forkReason = "pids: a fork failed because the sandbox has as many processes as its memory and its process limit allow"
)

func checkShm(e journal.Entry) error {
	if e.Shm < 0 {
		return fault.New(fault.InvalidInput, "sandbox %s: the size of /dev/shm must not be negative, got %d bytes", e.ID, e.Shm)
	}
	return nil
}

// cgroupMemory is the hard limit of the sandbox's cgroup, in bytes.
func (s *Runner) cgroupMemory() int64 {
	return s.size().MemBytes + s.driver.Headroom(s.size().MemBytes)
}

// resize applies the limits of the claiming create to a warm sandbox.
func (s *Runner) resize(ctx context.Context) error { return s.driver.Resize(ctx, s.box) }

// limitEvents returns nothing for a sandbox that has no supervisor or does not respond in time.
func (s *Runner) limitEvents(ctx context.Context, wait time.Duration) runtime.LimitEvents {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	events, err := s.driver.LimitEvents(ctx, s.box.ID)
	if err != nil {
		return runtime.LimitEvents{}
	}
	return events
}

// awaitReadyOrOOM is awaitReady, but fails as soon as a supervisor reports an OOM kill. The
// readiness probe of a killed start command would otherwise run until its timeout.
func (s *Runner) awaitReadyOrOOM(ctx context.Context) error {
	probing, stop := context.WithCancel(ctx)
	var events runtime.LimitEvents
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for events.OOMKills == 0 && backoff.Sleep(probing, oomPollInterval) == nil {
			events = s.limitEvents(probing, supervisorTimeout)
		}
		stop()
	})
	err := s.awaitReady(probing)
	stop()
	watcher.Wait()
	if err == nil || ctx.Err() != nil {
		return err
	}
	if events.OOMKills == 0 {
		events = s.limitEvents(ctx, enforcerTimeout)
	}
	if events.OOMKills > 0 {
		return fault.New(fault.ProbeFailed, "sandbox %s: probe %s: %s of %d MiB%s",
			s.id, s.spec.Probe, oomReason, s.size().MemBytes>>20, filesHint(events, s.size().MemBytes))
	}
	return err
}

// filesHint returns what to add to oomReason if files took at least a quarter of the memory.
func filesHint(events runtime.LimitEvents, memBytes int64) string {
	entries := events.Files * fileEntryBytes
	switch {
	case entries+events.FileBytes < memBytes/4:
		return ""
	case entries > events.FileBytes:
		return fmt.Sprintf("; each of the %d files that it has written takes memory: delete some, "+
			"put them in the template or on a volume, or raise --memory", events.Files)
	}
	return fmt.Sprintf("; files in /dev/shm or another tmpfs take %d MiB: delete some, or raise --memory", events.FileBytes>>20)
}

// WatchLimits returns a function that describes the limit that s is known to have hit since this
// call, or returns "" if there is none.
func (s *Runner) WatchLimits(ctx context.Context) func() string {
	if s.can.Machine {
		before, known := s.usageInside(ctx, enforcerTimeout)
		return func() string {
			now, _ := s.usageInside(ctx, enforcerTimeout) // 0 if unknown
			s.noteUsageInside(now)
			switch {
			case known && now.OOMKills > before.OOMKills:
				return oomReason
			case known && now.PIDRefusals > before.PIDRefusals:
				return forkReason
			}
			return ""
		}
	}
	start, before := time.Now().UnixNano(), s.group.OOMKills()
	return func() string {
		events, kills := s.limitEvents(ctx, enforcerTimeout), s.group.OOMKills()
		s.noteLimitEvents(events, kills)
		switch {
		case events.LastOOM > start:
			return oomReason + filesHint(events, s.size().MemBytes)
		case kills > before:
			return oomReason
		case events.LastForkRefusal > start:
			return forkReason
		}
		return ""
	}
}

// PastLimits is when a sandbox last hit each of its limits.
type PastLimits struct {
	events   runtime.LimitEvents
	memBytes int64
}

// PastLimits returns nothing under a driver that does not record when a limit was hit.
func (s *Runner) PastLimits(ctx context.Context) PastLimits {
	return PastLimits{s.limitEvents(ctx, enforcerTimeout), s.size().MemBytes}
}

// Between describes the limit that is known to have been hit between two times on the sandbox's clock,
// in Unix nanoseconds. It returns "" if there is none. A later hit of the same limit hides an earlier one.
func (l PastLimits) Between(start, end int64) string {
	during := func(at int64) bool { return at > 0 && at >= start && at <= end+clockSlack.Nanoseconds() }
	switch {
	case during(l.events.LastOOM):
		return oomReason + filesHint(l.events, l.memBytes)
	case during(l.events.LastForkRefusal):
		return forkReason
	}
	return ""
}

// usageInside returns what the sandbox's own kernel counts, if it has one that responds in time.
func (s *Runner) usageInside(ctx context.Context, wait time.Duration) (_ runtime.Usage, known bool) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	usage, err := s.driver.Usage(ctx, s.box.ID)
	return usage, err == nil
}
