package cubelet

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	// saveIncidentsInterval is how much a killed cubelet may forget.
	saveIncidentsInterval = 250 * time.Millisecond
	// limitsInterval is the time between checks of all limits. The end of a command and a read of the list also check them.
	limitsInterval = 20 * time.Second
	// lastLookTimeout bounds how long a frozen sandbox delays its delete.
	lastLookTimeout = 500 * time.Millisecond

	// A file system refuses writes before all of its bytes are used.
	fullPercent = 98
	// fullHostBytes is the free space below which a host's disk counts as full. Paddock itself never takes that much.
	fullHostBytes = room.HostReserve / 2
	// fastestWrites, in bytes per second, decides how soon a disk with little room is measured again.
	fastestWrites = 4 << 30
)

// Incidents looks for new incidents of a sandbox, and returns its list.
func (c *Cubelet) Incidents(ctx context.Context, id string) *hostpb.Incidents {
	if s, err := c.Find(id); err == nil {
		s.lookForIncidents(ctx, enforcerTimeout)
		if !s.Stopped() {
			s.measure()
		}
	}
	return c.incidents.Read(id)
}

// IncidentRevision returns the revision of the sandbox's list, after a look at its surroundings.
func (s *Runner) IncidentRevision(ctx context.Context) int64 {
	e, _, _ := s.observe()
	s.lookAround(ctx, e.Network)
	return s.env.incidents.Revision(s.id)
}

// lookAround notices at once what the egress proxy and watchHostDisk would report within a second.
func (s *Runner) lookAround(ctx context.Context, n network.Network) {
	s.env.egress.Flush(ctx, n, s.id)
	if free, err := diskspace.Available(s.env.dir); err == nil && free < fullHostBytes {
		s.noteFullHost()
	}
}

func (s *Runner) noteFullHost() {
	detail := fmt.Sprintf("the disk of host %s was full, so the sandbox's writes may have failed", s.env.cfg.Cubelet.NodeID)
	s.env.incidents.Add(s.id, sandbox.NewIncident(sandbox.IncidentHostDiskFull, detail, time.Now()))
}

// lookForIncidents asks the parts that only count their events. It must precede the end of the sandbox's runtime.
func (s *Runner) lookForIncidents(ctx context.Context, wait time.Duration) {
	e, current, _ := s.observe()
	if current != running && current != pausing {
		return
	}
	if current == running && !e.Kernel.Alive() { // Its watcher may not have noticed yet.
		_, reason := exitCause(s, e.Resources.MemBytes)
		s.noteCrash(reason)
		return
	}
	s.lookAround(ctx, e.Network)
	s.lookAtLimits(ctx, wait)
}

// noteCrash records the end of a runtime that the cubelet has not stopped.
func (s *Runner) noteCrash(reason string) { s.update(func() { s.noteCrashLocked(reason) }) }

func (s *Runner) noteCrashLocked(reason string) {
	if s.state == running && !s.crashNoted {
		s.crashNoted = true
		s.env.noteCrash(s.id, reason)
	}
}

func (env *environment) noteCrash(id, reason string) {
	env.incidents.Add(id, sandbox.NewIncident(sandbox.IncidentCrash, crashCause(reason), time.Now()))
}

func (s *Runner) lookAtLimits(ctx context.Context, wait time.Duration) {
	if s.can.Machine {
		inside, _ := s.usageInside(ctx, wait) // It counts nothing if it does not respond.
		s.noteUsageInside(inside)
		return
	}
	s.noteLimitEvents(s.limitEvents(ctx, wait), s.group.OOMKills())
}

func (s *Runner) noteUsageInside(inside runtime.Usage) {
	now := time.Now()
	s.noteLimit(sandbox.IncidentMemoryLimit, inside.OOMKills, now)
	s.noteLimit(sandbox.IncidentProcessLimit, inside.PIDRefusals, now)
	s.noteDiskUse(inside.DiskBytes)
}

// noteLimitEvents records the limits that the sandbox's runtime has enforced, and the kills in its cgroup.
func (s *Runner) noteLimitEvents(events runtime.LimitEvents, groupKills int) {
	note := func(kind sandbox.IncidentKind, count, last int64) {
		if at := time.Unix(0, last); at.After(s.spec.CreatedAt) { // A clone is not to blame for what its original did.
			s.noteLimit(kind, max(count, 1), at)
		}
	}
	note(sandbox.IncidentMemoryLimit, events.OOMKills, events.LastOOM)
	note(sandbox.IncidentProcessLimit, events.ForkRefusals, events.LastForkRefusal)
	note(sandbox.IncidentDiskLimit, 1, events.LastDiskFull)
	s.noteLimit(sandbox.IncidentMemoryLimit, int64(groupKills), time.Now())
}

func (s *Runner) noteDiskUse(bytes int64) {
	if bytes >= s.spec.Writable/100*fullPercent {
		s.noteLimit(sandbox.IncidentDiskLimit, 1, time.Now())
	}
}

// noteLimit records that the sandbox has reached a limit count times in all.
func (s *Runner) noteLimit(kind sandbox.IncidentKind, count int64, at time.Time) {
	if count <= 0 || kind == sandbox.IncidentProcessLimit && s.spec.Privileges != nil && s.spec.Privileges.MaxProcesses > 0 {
		return
	}
	var detail string
	switch kind {
	case sandbox.IncidentMemoryLimit:
		detail = "the sandbox ran out of memory at its limit of " + sandbox.FormatBytes(s.size().MemBytes)
	case sandbox.IncidentDiskLimit:
		detail = "the sandbox filled its disk of " + sandbox.FormatBytes(s.spec.Writable)
	default:
		detail = "the sandbox could not start a process, because it had as many as its memory allows"
	}
	i := sandbox.NewIncident(kind, detail, at)
	i.Count = count
	s.env.incidents.Observe(s.id, i)
}

func (c *Cubelet) lookAtAllLimits(ctx context.Context) {
	for _, s := range c.ledger.runners() {
		if _, current, _ := s.observe(); current == running {
			s.lookAtLimits(ctx, supervisorTimeout)
		}
	}
}

// watchHostDisk gives every running sandbox an incident while the host's disk is full, until ctx ends.
// A program often frees what it could not write whole, so the disk is measured more often as it fills.
func (c *Cubelet) watchHostDisk(ctx context.Context) {
	for wait := time.Duration(0); backoff.Sleep(ctx, wait) == nil; {
		free, err := diskspace.Available(c.dir)
		wait = time.Second
		switch {
		case err != nil: // The heartbeat reports it.
		case free < fullHostBytes:
			c.noteFullDisk()
		case free < fastestWrites:
			wait = time.Duration(free) * time.Second / fastestWrites
		}
	}
}

func (c *Cubelet) noteFullDisk() {
	for _, s := range c.ledger.runners() {
		if _, current, _ := s.observe(); current == running {
			s.noteFullHost()
		}
	}
}

// keepIncidents saves the lists until ctx ends, and once more then.
func (c *Cubelet) keepIncidents(ctx context.Context) {
	dirOf := func(id string) string {
		s, err := c.Find(id)
		if err != nil {
			return ""
		}
		e, current, _ := s.observe()
		if current == stopping {
			return ""
		}
		return c.journal.Path(e.BoxID())
	}
	for failing, stopped := false, false; !stopped; {
		stopped = backoff.Sleep(ctx, saveIncidentsInterval) != nil
		err := c.incidents.Save(dirOf)
		if err != nil && !failing {
			c.log.WarnContext(ctx, "failed to save the incidents of a sandbox; will retry", slog.String("error", err.Error()))
		}
		failing = err != nil
	}
}
