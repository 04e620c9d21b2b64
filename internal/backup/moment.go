package backup

import (
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// moment chooses the saved states that belong to the copy of the database. It does no I/O.
type moment struct {
	*inUse
	scans    []scan // the first is from before the copy, and the last from after it
	rows     rows
	locked   map[string]*lockedVolume
	attached []string // the volumes that could not be locked

	boxes     []*box
	awake     []*box   // the idle-pause sandboxes among them whose rows say that they run
	throwaway []string // the IDs of those that are left out on purpose
	snapshots int
	volumes   map[string]*lockedVolume
	files     heldFiles
	gaps      []gap
	missed    bool // another capture may have fewer gaps
}

// rows has what the copy of the database places on this host. It is empty if there is no copy.
type rows struct {
	sandboxes map[string]sandbox.Sandbox
	snapshots map[string]sandbox.SnapshotState
	volumes   []string // those that are ready
	read      bool
	foreign   bool // the copy has another version's schema, and was not read
}

// gap is something that the backup lacks.
type gap struct{ what, remedy string }

func (m *moment) last() scan { return m.scans[len(m.scans)-1] }

// miss records a gap that a change during the capture may have caused.
func (m *moment) miss(what string) {
	m.missed, m.gaps = true, append(m.gaps, gap{what + ", which has just changed or is missing from this host", "repeat the backup"})
}

// keysOf returns the keys of two maps in order.
func keysOf[A, B any](a map[string]A, b map[string]B) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (m *moment) chooseSandboxes() {
	for _, id := range keysOf(m.rows.sandboxes, m.scans[0].boxes) {
		row, listed := m.rows.sandboxes[id]
		b, exact := m.scans[0].boxes[id], true
		switch last := m.last().boxes[id]; {
		case row.State == sandbox.Starting, row.State == sandbox.Terminating:
			continue // no user has it yet, or wants it any more
		case listed:
			b, exact = m.versionOf(row)
		case m.rows.foreign:
			exact = last != nil && (b == last || b.sameState(last))
		case m.rows.read && last == nil:
			continue // it was deleted or has moved; one that stays without a row is in quarantine
		}
		created, throwaway := row.CreatedAt, row.Options.Throwaway
		if b != nil {
			b, created, throwaway = m.withVolumes(b), b.CreatedAt, b.Throwaway
		}
		switch {
		case b != nil && (b.ended() || exact && b.whole()):
		case throwaway:
			m.throwaway = append(m.throwaway, id)
			continue
		case !created.Before(m.began):
			continue
		case m.failures[id] != nil:
			m.gaps = append(m.gaps, gap{"the running sandbox " + id + " (" + m.failures[id].Error() + ")", "fix that, or pause the sandbox"})
		default:
			m.miss("the latest state of sandbox " + id)
		}
		if b == nil || !b.whole() {
			continue
		}
		m.boxes = append(m.boxes, b)
		m.missed = m.missed || b.source == copied && b.outdated()
		maps.Copy(m.files, b.files)
		maps.Copy(m.files, b.log)
		if b.IdlePause > 0 && b.Reason == "" && !b.restarts() && (row.State == sandbox.Running || row.State == sandbox.RollingBack) {
			m.awake = append(m.awake, b)
		}
	}
	for _, s := range m.scans {
		maps.Copy(m.files, s.bases)
	}
}

// withVolumes returns b with a state that its volumes belong to, or with none.
func (m *moment) withVolumes(b *box) *box {
	inUse := func(v volume.Mount) bool { return slices.Contains(m.attached, v.ID) }
	if b.source != current || !slices.ContainsFunc(b.Volumes, inUse) {
		return b
	}
	other := *b
	other.source = noState
	if b.live != nil && b.live.State.WithMemory {
		other.useCopy()
	}
	return &other
}

// versionOf returns the last version of a sandbox that is not ahead of its row. It is exact unless the scans
// may have missed a later one.
func (m *moment) versionOf(row sandbox.Sandbox) (b *box, exact bool) {
	id, generation := string(row.ID), int64(row.Lifecycle.Generation)
	stable := row.State == sandbox.Running || row.State == sandbox.Paused
	var next *box
	b = m.scans[0].boxes[id]
	for _, s := range m.scans[1:] {
		v := s.boxes[id]
		if v == nil || v == b {
			continue
		}
		if isAhead(v, row) || b != nil && b.whole() && !v.whole() && !stable {
			next = v
			break
		}
		b = v
	}
	switch {
	case b == nil:
		return nil, false
	case b == m.last().boxes[id]:
		return b, true
	case next == nil && b != m.scans[0].boxes[id]:
		return m.scans[0].boxes[id], false // its delete may have begun before its files were opened
	case row.State == sandbox.Running && b.IdlePause == 0 && b.source == current && b.Phase != journal.Paused:
		return b, false // it has run since
	case next != nil && b.sameState(next):
		return b, true
	case stable:
		return b, b.completed() >= generation
	}
	return b, b.completed() >= generation-1 // the transition was not acknowledged yet
}

// isAhead reports whether b has a change that the row lacks. The master writes each change to the row first.
func isAhead(b *box, row sandbox.Sandbox) bool {
	l := row.Lifecycle
	return b.completed() > int64(l.Generation) || b.NetworkRevision > l.Revision || b.AccessToken != l.AccessToken ||
		b.Resources.MilliCPU > row.Resources.MilliCPU || b.Resources.MemBytes > row.Resources.MemBytes
}

func (m *moment) chooseSnapshots() {
	seen := map[string]heldFiles{}
	for _, s := range m.scans {
		maps.Copy(seen, s.snapshots)
	}
	for _, id := range keysOf(m.rows.snapshots, seen) {
		state, listed := m.rows.snapshots[id]
		stayed := m.scans[0].snapshots[id] != nil && m.last().snapshots[id] != nil // a cached or quarantined one has no row here
		switch {
		case seen[id] != nil && (listed || stayed || !m.rows.read):
			m.snapshots++
			maps.Copy(m.files, seen[id])
		case state == sandbox.SnapReady:
			m.miss("the snapshot " + id)
		}
	}
}

func (m *moment) chooseVolumes(replaced []string) {
	wanted := map[string]bool{}
	m.volumes = maps.Clone(m.locked)
	for _, id := range slices.Concat(m.rows.volumes, m.attached, replaced) {
		wanted[id] = m.existed[id] || !slices.Contains(m.attached, id)
		if v := m.volumeCopy(id); v != nil && m.locked[id] == nil {
			m.volumes[id] = v
		}
	}
	for _, b := range m.boxes {
		if b.source == copied {
			maps.Copy(m.volumes, b.live.volumes)
		}
		for _, v := range b.Volumes {
			wanted[v.ID] = wanted[v.ID] || !m.rows.read // otherwise a volume that is not ready is known to be lost
		}
	}
	for _, id := range keysOf(wanted, m.volumes) {
		switch v := m.volumes[id]; {
		case v != nil:
			maps.Copy(m.files, v.records)
		case !wanted[id]:
		case slices.Contains(m.attached, id):
			m.gaps = append(m.gaps, gap{"the attached volume " + id + m.whyNotCopied(id), "pause its sandbox"})
		default:
			m.miss("the volume " + id)
		}
	}
}

func (m *moment) whyNotCopied(volumeID string) string {
	for id, b := range m.scans[0].boxes {
		if b.mounts(volumeID) && m.failures[id] != nil {
			return " of sandbox " + id + " (" + m.failures[id].Error() + ")"
		}
	}
	return ""
}
