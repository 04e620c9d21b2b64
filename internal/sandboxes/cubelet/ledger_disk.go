package cubelet

import (
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/diskbudget"
)

// diskLocked combines the current free space with the last measurements. It leaves out the future
// needs of the sandbox without, which may be nil.
func (l *ledger) diskLocked(without *Runner) (a diskbudget.Account) {
	a.Free, _ = diskspace.Available(l.dir) // the heartbeat reports a failure
	a.Floor, a.Quota = l.diskFloor(), l.quota.DiskBytes
	a.Free -= a.Floor
	var transient int64
	for _, s := range l.sandboxes {
		held, written := s.reservation().DiskBytes, s.disk.files
		if s.status.Saved != nil {
			written = s.savedBytesLocked()
		}
		if written = min(written, held); s.removingLocked() {
			written = 0 // its files may be gone already
		}
		a.Written += written
		if s == without {
			continue
		}
		a.Unwritten += held - written
		if s.asleepLocked() {
			a.WakeRoom = max(a.WakeRoom, s.size().DiskBytes-held)
		}
		if s.reserved && !s.removingLocked() {
			// A pause frees the writable layer only when the saved state is complete.
			a.Pauses += max(0, s.disk.saved-held)
			transient = max(transient, s.disk.files+s.disk.saved-max(held, s.disk.saved))
			a.Largest, a.WorstPause = max(a.Largest, held), max(a.WorstPause, 2*held+s.size().MemBytes)
		}
	}
	a.Pauses += transient
	a.Unwritten += l.incomingLocked()
	a.Written += l.snapshots.BytesLocked()
	var volumes int64
	for _, size := range l.volumeSizes {
		volumes += size
	}
	written := min(volumes, l.volumesWritten)
	a.Written, a.Unwritten = a.Written+written, a.Unwritten+volumes-written
	return a
}

// diskFloor returns the bytes of cubelet.min_free_disk_percent. The file system may have grown.
func (l *ledger) diskFloor() int64 {
	if l.minFreePercent == 0 {
		return 0
	}
	size, _ := diskspace.Size(l.dir) // the heartbeat reports a failure
	return size / 100 * l.minFreePercent
}

// reservedDisk returns the free space that other roles must leave.
func (l *ledger) reservedDisk() int64 {
	a := l.diskNow(nil)
	return a.Floor + a.Reserved()
}

// diskProblem returns why the host's disk can take no more sandboxes, or "".
func (l *ledger) diskProblem() string {
	floor := l.diskFloor()
	problem := diskbudget.Problem(l.dir, floor+diskbudget.MinFree)
	if problem != "" && floor > 0 {
		problem += fmt.Sprintf("; cubelet.min_free_disk_percent keeps %d MiB free", floor>>20)
	}
	return problem
}

func (l *ledger) diskNow(without *Runner) diskbudget.Account {
	l.Lock()
	defer l.Unlock()
	return l.diskLocked(without)
}

// lifetime is how long a copy of a sandbox's state stays on the disk.
type lifetime bool

const (
	lasting    lifetime = false
	whileAwake lifetime = true // see diskbudget.Account.WhileAwake
)

func (l *ledger) diskFor(kind lifetime) diskbudget.Account {
	if kind == whileAwake {
		return l.diskNow(nil).WhileAwake()
	}
	return l.diskNow(nil)
}

// checkSpare returns fault.DiskFull if need more bytes for a copy of s would take reserved space.
func (l *ledger) checkSpare(s *Runner, kind lifetime, need int64) error {
	if a := l.diskFor(kind); a.Spare() < need {
		return &fault.Error{
			Code: fault.DiskFull,
			Message: fmt.Sprintf("a copy of sandbox %s needs %d MiB more in %s, where %d MiB are reserved for sandboxes and their pauses and resumes",
				s.id, (need-a.Spare())>>20+1, l.dir, (a.Free-a.Spare())>>20),
			Remedy: "pause or delete sandboxes of this host, delete snapshots, or add disk space",
		}
	}
	return nil
}

// refreshDiskLocked brings the allocatable disk space up to date.
func (l *ledger) refreshDiskLocked() { l.reclaimDiskLocked(0, "") }

// reclaimDiskLocked updates the allocatable disk space, which includes the space of idle cached
// artifacts other than keep. If the host can allocate need bytes in all only with that space, it evicts them.
func (l *ledger) reclaimDiskLocked(need int64, keep string) {
	for {
		a := l.diskLocked(nil)
		l.allocatable.DiskBytes = a.Allocatable(l.quota.DiskBytes)
		id, idle := l.cache.idleLocked(keep)
		a.Free += idle
		if most := a.Allocatable(l.quota.DiskBytes); need <= l.allocatable.DiskBytes || need > most {
			l.allocatable.DiskBytes = most
			return
		}
		if !l.cache.evictArtifactLocked(id) {
			return
		}
	}
}

// incomingLocked returns the disk space that installs have reserved.
func (l *ledger) incomingLocked() (bytes int64) {
	for _, t := range l.transfers {
		bytes += t.bytes
	}
	return bytes
}

// checkResumeSpace returns fault.DiskFull unless the disk can hold the saved files of s once more.
// Their space is reserved, but other programs may have taken it.
func (l *ledger) checkResumeSpace(s *Runner) error {
	if problem := diskbudget.Problem(l.dir, diskbudget.HostReserve/2+min(s.status.Saved.Bytes, s.spec.Writable)); problem != "" {
		return fault.New(fault.DiskFull, "sandbox %s cannot resume: %s", s.id, problem)
	}
	return nil
}
