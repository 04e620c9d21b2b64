package cubelet

import (
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/diskbudget"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// shortageTime is how long the host asks for the space that a start, a snapshot, a download or an install has lacked.
const shortageTime = time.Minute

// shortage limits the bytes of paused sandboxes for a while.
type shortage struct {
	keep  int64
	until time.Time
}

// asleepLocked reports whether s is paused and holds only disk space.
func (s *Runner) asleepLocked() bool {
	return s.state == paused && !s.reserved && s.status.Saved != nil
}

// leftByCreateLocked returns the disk space that the create of a sandbox with such a writable layer must leave. It
// lets the largest paused sandbox resume even when the new one has claimed room for its own pause.
func (l *ledger) leftByCreateLocked(layer int64) int64 {
	if !l.reservesSaved {
		return 0
	}
	a := l.diskLocked(nil)
	if a.WakeRoom == 0 {
		return 0
	}
	before := a.Allocatable(l.quota.DiskBytes)
	a.Largest = max(a.Largest, layer)
	return a.WakeRoom + before - a.Allocatable(l.quota.DiskBytes)
}

// hiddenLocked returns how much more disk space a start needs than the master knows. If it lacks only that, the master
// sees no reason to evict.
func (l *ledger) hiddenLocked(e journal.Entry, held host.Resources, leave int64) int64 {
	if e.Saved != nil {
		return e.Saved.Bytes - held.DiskBytes // what it shares with snapshots
	}
	return leave - l.sleepersLocked().WakeRoom
}

func wakeRoomNote(bytes int64) string {
	if bytes == 0 {
		return ""
	}
	return fmt.Sprintf(", and keeps %d MiB of disk to resume a paused sandbox", bytes>>20)
}

// sleepersLocked describes the paused sandboxes for the master. The allocatable disk space must be up to date.
func (l *ledger) sleepersLocked() (all host.Sleepers) {
	if !l.reservesSaved {
		return all
	}
	var largest int64
	for _, s := range l.sandboxes {
		if !s.asleepLocked() {
			continue
		}
		saved, layer := s.savedBytesLocked(), s.size().DiskBytes
		all.Bytes, all.WakeRoom, largest = all.Bytes+saved, max(all.WakeRoom, layer-saved), max(largest, layer)
		for _, m := range s.spec.Volumes {
			all.Bytes += l.volumeSizes[m.ID]
		}
	}
	if largest == 0 {
		return all
	}
	all.Bytes += l.cache.sleepersLocked()
	allocatable := l.allocatable.DiskBytes
	all.Excess = diskbudget.Excess(all.Bytes, allocatable, allocatable-l.usedLocked().DiskBytes-all.WakeRoom, largest)
	if time.Now().Before(l.shortage.until) {
		all.Excess = max(all.Excess, all.Bytes-l.shortage.keep)
	}
	return all
}

// noteShortageLocked reports whether paused sandboxes have the bytes that something has lacked, and if so counts them
// as excess.
func (l *ledger) noteShortageLocked(bytes int64, now time.Time) bool {
	keep := l.sleepersLocked().Bytes - bytes
	if keep < 0 {
		return false
	}
	if now.After(l.shortage.until) || keep < l.shortage.keep {
		l.shortage = shortage{keep, now.Add(shortageTime)}
	}
	return true
}
