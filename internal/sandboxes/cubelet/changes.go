package cubelet

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// The master uploads an autosave of each running sandbox whose durable copy is older than the time that its host reports.
// That is the time of its last change, but it advances only once in each cubelet.autosave_interval.

// changes is what the files of a running sandbox do not show.
type changes struct {
	quietUntil time.Time // see endOfQuiet and noteAutosave
	copiedAt   time.Time // Until then, the latest copy of the volumes has written to them itself.
	volumesAt  time.Time // of the last write to a volume by the sandbox
}

// endOfQuiet spares a sandbox that starts from a long pause, of which the store has a copy by now, a freeze at its start.
func (s *Runner) endOfQuiet() time.Time {
	interval := s.env.cfg.Cubelet.AutosaveInterval
	if s.source == nil || time.Since(savedstate.LayerTime(s.source.LayerPath())) < interval {
		return time.Time{}
	}
	return time.Now().Add(interval)
}

// noteAutosave keeps autosaves from taking more than a tenth of the time of s.
func (s *Runner) noteAutosave(took time.Duration) {
	now := time.Now()
	s.update(func() { s.changes.copiedAt, s.changes.quietUntil = now, now.Add(9*took) })
}

// noteVolumeWrites updates s.changes, and returns it.
func (s *Runner) noteVolumeWrites() (now changes) {
	var at time.Time
	for _, m := range s.spec.Volumes {
		at = latest(at, s.env.volumes.WrittenAt(m.ID))
	}
	s.update(func() {
		// A write that races a copy is not missed, because ext4 writes its metadata again seconds later.
		if at.After(s.changes.copiedAt) {
			s.changes.volumesAt = at
		}
		now = s.changes
	})
	return now
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// autosaveDue returns the time to report for s, or zero.
func (s *Runner) autosaveDue() time.Time {
	e, current, _ := s.observe()
	if current != running || !s.hasAutosaves() || len(e.HostMounts) > 0 { // The last cannot be durable.
		return time.Time{}
	}
	known, now := s.noteVolumeWrites(), time.Now()
	age := now.Sub(e.CreatedAt).Truncate(s.env.cfg.Cubelet.AutosaveInterval)
	if age <= 0 || now.Before(known.quietUntil) {
		return time.Time{}
	}
	due := e.CreatedAt.Add(age)
	origin := savedstate.LayerTime(savedstate.Files(s.env.saved.Origin(s.boxID)))
	if changed := latest(e.CreatedAt, origin, s.driver.ChangedAt(s.box), known.volumesAt); e.Protected && changed.Before(due) {
		return changed
	}
	return due
}

// ListForAutosaves describes the running sandboxes that should have a durable copy.
func (c *Cubelet) ListForAutosaves() (list []*hostpb.Sandbox) {
	for _, s := range c.ledger.runners() {
		if due := s.autosaveDue(); !due.IsZero() {
			m := s.Describe()
			m.AutosavedAt = timestamppb.New(due)
			list = append(list, m)
		}
	}
	return list
}
