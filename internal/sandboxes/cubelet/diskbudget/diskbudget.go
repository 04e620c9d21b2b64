// Package diskbudget divides a host's disk among sandboxes, their saved state and templates.
package diskbudget

import (
	"fmt"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// HostReserve is the free space that no sandbox or saved state may take.
	HostReserve = 128 << 20
	// MinFree is the free space below which the host reports that it is not ready.
	MinFree = 256 << 20
	// minFreeInodes is the same for inodes.
	minFreeInodes = 64
	// maxGrowthRoom caps the space that is held for saving files which no sandbox has written yet.
	maxGrowthRoom = 4 << 30
	// maxCacheMargin caps the space that the template cache leaves for builds, snapshots and other programs.
	maxCacheMargin = 20 << 30
)

// Account divides the host's disk at one moment. A byte of a sandbox, snapshot or volume is either
// written, and then not free, or unwritten, and then promised out of the free space.
type Account struct {
	Free, Written, Unwritten int64
	// Floor is free space that belongs to the machine. Free excludes it, and is negative below it.
	Floor int64

	Pauses     int64 // what pausing all running sandboxes in turn would take now, beyond their reservations
	Largest    int64 // writable layer of a running sandbox, of which a pause needs a copy
	WorstPause int64 // the largest saved state that a running sandbox can come to have

	WakeRoom int64  // the most that a paused sandbox needs for its resume, beyond its reservation
	Quota    *int64 // the operator's limit of admission, if any
}

// pool is the space that nothing but sandboxes, snapshots and volumes occupies. Their writes and
// deletes do not change it.
func (a Account) pool() int64 { return max(0, a.Free+a.Written) }

// CopyRoom lets any one running sandbox save its files. The caps keep large, mostly empty layers from
// halving the host's density.
func (a Account) CopyRoom() int64 { return min(a.Largest, a.pool()/4, maxGrowthRoom) }

// headroom is the part of the pool that admission never gives away.
func (a Account) headroom() int64 { return HostReserve + max(a.Pauses, a.CopyRoom()) }

// Spare is the free space that snapshots and prepared images may take.
func (a Account) Spare() int64 {
	spare := a.Free - max(MinFree, a.Unwritten+a.headroom()+a.WakeRoom)
	if a.WakeRoom > 0 { // the resume must also be admitted
		spare = min(spare, a.Allocatable(a.Quota)-a.Written-a.Unwritten-a.WakeRoom)
	}
	return spare
}

// WhileAwake returns the account for what a sandbox keeps only while it runs. Like its resume, that may use WakeRoom.
func (a Account) WhileAwake() Account {
	a.WakeRoom = 0
	return a
}

// Reserved is the part of Free that templates and caches must leave.
func (a Account) Reserved() int64 {
	margin := MinFree + max(a.Pauses, min(a.WorstPause, a.pool()/3, maxGrowthRoom))
	if a.WakeRoom > 0 && a.Quota == nil { // the resume is admitted only within nine tenths of the pool
		margin = max(margin, (a.Written+a.Unwritten+a.WakeRoom)/9+1)
	}
	return a.Unwritten + a.WakeRoom + margin
}

// PauseRoom is the free space for a memory image that exceeds its reservation. It includes a quarter of the
// floor, so that a host which other programs have filled can still be drained.
func (a Account) PauseRoom() int64 {
	return a.Free + a.Floor/4 - a.Unwritten - a.CopyRoom() - HostReserve
}

// UnderPressure reports whether a template cache of this size should shrink, because less than a tenth of
// the space that it shares with sandboxes is free beyond their reservation.
func (a Account) UnderPressure(cached int64) bool {
	return a.Free-a.Reserved() < min((a.pool()+cached)/10, maxCacheMargin)
}

// Allocatable is the limit of admission. Without a quota, a tenth stays free for templates.
func (a Account) Allocatable(quota *int64) int64 {
	limit := a.pool() - a.pool()/10
	if quota != nil {
		limit = *quota
	}
	return max(0, min(limit, a.pool()-a.headroom()))
}

// Excess returns how many of the bytes of paused sandboxes should leave a host that has spare bytes left for creates.
// The aim is room for another sandbox as large as the largest paused one, and at least a tenth of the disk. They may
// keep another tenth, since evicting less than that gains little and slows every wake-up.
func Excess(bytes, allocatable, spare, largest int64) int64 {
	return max(0, min(max(largest, allocatable/10)-spare, bytes-allocatable/10))
}

// Problem returns why the disk of dir cannot take need more bytes, or "".
func Problem(dir string, need int64) string {
	var s unix.Statfs_t
	switch err := unix.Statfs(dir, &s); {
	case err != nil:
		return fmt.Sprintf("the disk of %s cannot be measured: %v", dir, err)
	case int64(s.Bavail)*s.Bsize < need:
		return fmt.Sprintf("the disk of %s is full: %d MiB left", dir, int64(s.Bavail)*s.Bsize>>20)
	case s.Files > 0 && s.Ffree < minFreeInodes:
		return fmt.Sprintf("the disk of %s is full: %d inodes left", dir, s.Ffree)
	}
	return ""
}

// FreeBeyondReserve returns the free space in dir that saved state may take. It may be negative.
func FreeBeyondReserve(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, fault.Wrap(fault.DataDirUnusable, err, "%s", dir)
	}
	return int64(st.Bavail)*st.Bsize - HostReserve, nil
}

// Pauses keeps memory images from taking the space that other sandboxes need for their files.
type Pauses struct {
	Dir   string
	Needs map[string]int64 // of each sandbox that is not saved yet
	mu    sync.Mutex
}

// Add reserves n more bytes for a sandbox, if the disk holds them besides all other needs.
func (b *Pauses) Add(id string, n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	free, err := FreeBeyondReserve(b.Dir)
	for _, need := range b.Needs {
		free -= need
	}
	if err != nil || free < n {
		return false
	}
	b.Needs[id] += n
	return true
}

// Done releases the reservation of a sandbox.
func (b *Pauses) Done(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.Needs, id)
}
