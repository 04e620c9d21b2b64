package cubelet

import (
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/diskbudget"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// asleepLocked reports whether s is paused, has only disk space, and is not about to resume.
func (s *Runner) asleepLocked() bool {
	return s.state == paused && !s.reserved && s.status.Saved != nil && s.awaited == ""
}

// diskLocked returns the disk's account, from its current free space and the last measurements of what is on it.
// If without is not nil, that sandbox counts only with what it has written so far.
func (l *ledger) diskLocked(without *Runner) room.Account {
	free, _ := diskspace.Available(l.dir) // The heartbeat reports a failure.
	floor := l.diskFloor()
	a := room.Account{Free: free - floor, Floor: floor, Quota: l.quota.DiskBytes}
	for _, s := range l.sandboxes {
		reserved, written := s.reservation().DiskBytes, s.disk.files
		if s.removingLocked() {
			written = 0 // Its files may be gone already.
		} else if s.status.Saved != nil {
			written = s.savedBytesLocked()
		}
		switch {
		case s == without:
			a.Add(room.Sandboxes, min(reserved, written), written)
		case s.reserved:
			a.Add(room.Sandboxes, reserved, written)
			if !s.removingLocked() {
				a.AddPauseRoom(reserved, s.disk.files, s.disk.saved)
			}
		case l.reservesSaved && s.asleepLocked():
			var volumes int64
			for _, m := range s.spec.Volumes {
				volumes += l.volumeSizes[m.ID]
			}
			a.AddSleeper(s.size().DiskBytes, reserved, volumes)
		default:
			a.Add(room.Paused, reserved, written)
		}
	}
	var volumes int64
	for _, size := range l.volumeSizes {
		volumes += size
	}
	snapshots := l.snapshots.BytesLocked()
	a.Add(room.Volumes, volumes, l.volumesWritten)
	a.Add(room.Snapshots, snapshots, snapshots)
	a.Add(room.Transfers, l.incomingLocked(), 0)
	return a
}

// obtainableDiskLocked returns the disk's account, including the space that dropping caches would free. That part takes
// longer to count, so diskLocked leaves it out.
func (l *ledger) obtainableDiskLocked() room.Account {
	a := l.diskLocked(nil)
	a.Cached = l.cache.droppableLocked()
	a.UnneededTemplates = l.cache.unneededTemplatesLocked()
	if l.reservesSaved {
		a.SleeperTemplates = l.cache.sleeperTemplatesLocked()
	}
	return a
}

// refreshDiskLocked brings the allocatable disk space up to date. It returns the rest of the host's report on its disk:
// the paused sandboxes, and the bytes of them that waiting claims need.
func (l *ledger) refreshDiskLocked() (sleepers host.Sleepers, wanted int64) {
	a := l.obtainableDiskLocked()
	offer := a.Offer()
	l.allocatable.DiskBytes = offer.Allocatable
	if !l.reservesSaved {
		return host.Sleepers{Vacant: offer.Sleepers.Vacant}, 0
	}
	sleepers = offer.Sleepers
	wanted = l.wantedLocked(a)
	sleepers.Excess = max(sleepers.Excess, wanted) // A master of 0.6.0 starts evictions only for an excess.
	return sleepers, wanted
}

// diskFloor returns the bytes of cubelet.min_free_disk_percent. The file system may have grown.
func (l *ledger) diskFloor() int64 {
	if l.minFreePercent == 0 {
		return 0
	}
	size, _ := diskspace.Size(l.dir) // The heartbeat reports a failure.
	return size / 100 * l.minFreePercent
}

// reservedDisk returns the free space that templates, and the other roles of this machine, must leave.
func (l *ledger) reservedDisk() int64 {
	a := l.diskNow(nil)
	return a.Floor + a.Free - a.Left(room.Claim{Kind: room.Cache})
}

// diskProblem returns why the host's disk can take no more sandboxes, or "".
func (l *ledger) diskProblem() string {
	floor := l.diskFloor()
	problem := diskbudget.Problem(l.dir, floor+room.MinFree)
	if problem != "" && floor > 0 {
		problem += fmt.Sprintf("; cubelet.min_free_disk_percent keeps %d MiB free", floor>>20)
	}
	return problem
}

func (l *ledger) diskNow(without *Runner) room.Account {
	l.Lock()
	defer l.Unlock()
	return l.diskLocked(without)
}

// diskLeft returns the bytes that a claim of this kind could take without dropping or evicting anything. Work that
// only saves time later uses it in place of a claim.
func (l *ledger) diskLeft(kind room.Kind) int64 { return l.diskNow(nil).Left(room.Claim{Kind: kind}) }

// incomingLocked returns the disk space that installs have reserved.
func (l *ledger) incomingLocked() (bytes int64) {
	for _, t := range l.transfers {
		bytes += t.bytes
	}
	return bytes
}

// checkResumeSpace returns fault.DiskFull unless the disk has room for the saved files of s once more.
// Their space is reserved, but other programs may have taken it.
func (l *ledger) checkResumeSpace(s *Runner) error {
	if problem := diskbudget.Problem(l.dir, room.HostReserve/2+min(s.status.Saved.Bytes, s.spec.Writable)); problem != "" {
		return fault.New(fault.DiskFull, "sandbox %s cannot resume: %s", s.id, problem)
	}
	return nil
}
