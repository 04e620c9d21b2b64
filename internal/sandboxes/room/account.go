package room

import "github.com/paddock-dev/paddock/internal/sandboxes/host"

const (
	// HostReserve is the free space that no sandbox or saved state may take.
	HostReserve = 128 << 20
	// MinFree is the free space below which a host reports that it is not ready.
	MinFree = 256 << 20
	// maxCopyRoom caps the pause room for files that no sandbox has written yet.
	maxCopyRoom = 4 << 30
)

// Account divides a host's disk at one moment. The host sets the exported fields, and adds each of its objects.
// A reserved byte is either written, and then not free, or unwritten, and then promised out of the free space.
type Account struct {
	Free  int64  // excludes Floor, and is negative below it
	Floor int64  // the free space that belongs to the machine
	Quota *int64 // the operator's limit of reservations, if any

	Cached            int64 // what the host can drop from its caches now
	UnneededTemplates int64 // the cached templates that no sandbox needs
	SleeperTemplates  int64 // the cached templates that only the sandboxes of AddSleeper need

	written, unwritten int64
	reserved           [uses]int64

	// Pausing all running sandboxes in turn takes the sum of their lasting growth, and the largest temporary growth.
	pauseLasting, pauseTemporary int64
	largestRunning               int64

	sleepers sleepers
}

// sleepers sums the paused sandboxes that an eviction would remove.
type sleepers struct {
	saved, volumes    int64
	wakeRoom, largest int64
}

// Use says what reserved space is for.
type Use int

// The uses.
const (
	Sandboxes Use = iota // those that run, or are about to
	Paused
	Snapshots
	Volumes
	Transfers
	uses
)

// Add counts objects that have reserved some bytes, and written a part of them.
func (a *Account) Add(use Use, reserved, written int64) {
	written = min(written, reserved)
	a.reserved[use] += reserved
	a.written += written
	a.unwritten += reserved - written
}

// AddPauseRoom keeps room to pause a running sandbox. It has files bytes in a writable layer of disk bytes, and
// its saved state would take saved bytes. A pause frees the layer only when the saved state is complete.
func (a *Account) AddPauseRoom(disk, files, saved int64) {
	a.pauseLasting += max(0, saved-disk)
	a.pauseTemporary = max(a.pauseTemporary, files+saved-max(disk, saved))
	a.largestRunning = max(a.largestRunning, disk)
}

// AddSleeper counts a paused sandbox that reserves only its saved state, and that the master may evict. Its
// volumes would leave with it; the caller also counts them with Add.
func (a *Account) AddSleeper(disk, saved, volumes int64) {
	a.Add(Paused, saved, saved)
	a.sleepers.saved += saved
	a.sleepers.volumes += volumes
	a.sleepers.wakeRoom = max(a.sleepers.wakeRoom, disk-saved)
	a.sleepers.largest = max(a.sleepers.largest, disk)
}

// pool is the space that nothing but sandboxes, snapshots and volumes occupies. Their writes and deletes do not change it.
func (a Account) pool() int64 { return max(0, a.Free+a.written) }

// copyRoom lets any one running sandbox save its files. The caps keep large, mostly empty layers from halving the
// host's density.
func (a Account) copyRoom() int64 { return min(a.largestRunning, a.pool()/4, maxCopyRoom) }

// kept is the sum of the host's reserve and the pause room.
func (a Account) kept() int64 {
	return HostReserve + max(a.pauseLasting+a.pauseTemporary, a.copyRoom())
}

func (a Account) withoutCaches() Account {
	a.Free += a.Cached
	a.Cached = 0
	return a
}

func (a Account) withoutSleepers() Account {
	a.Free += a.sleepers.saved + a.SleeperTemplates
	a.written -= a.sleepers.saved
	a.unwritten -= a.sleepers.volumes
	a.sleepers = sleepers{}
	a.SleeperTemplates = 0
	return a
}

// offerNow is Offer for the disk as it is, with its caches.
func (a Account) offerNow() Offer {
	limit := max(0, a.pool()-a.kept())
	forCreates := min(limit, a.pool()-a.pool()/10)
	if a.Quota != nil {
		limit = min(limit, *a.Quota)
		forCreates = limit
	}
	return Offer{
		Allocatable: forCreates,
		Allocated:   a.written + a.unwritten,
		Sleepers: host.Sleepers{
			WakeRoom: a.sleepers.wakeRoom,
			Bytes:    a.sleepers.saved + a.sleepers.volumes + a.SleeperTemplates,
			Margin:   limit - forCreates,
		},
	}
}

// Offer returns the host's report. It counts the space of caches as free.
func (a Account) Offer() Offer {
	o := a.withoutCaches().offerNow()
	o.Sleepers.Excess = excess(o, a.sleepers.largest)
	empty := Account{Free: a.withoutCaches().pool() + a.SleeperTemplates, Quota: a.Quota}
	o.Sleepers.Vacant = empty.Left(Claim{Kind: Resume})
	return o
}

// Left returns how many bytes a claim like c may take without dropping or evicting anything. It may be negative.
func (a Account) Left(c Claim) int64 {
	wakeRoom := a.sleepers.wakeRoom
	switch c.Kind {
	case Create:
		if wakeRoom > 0 { // The pause room of the new sandbox must not come out of the wake room.
			a.largestRunning = max(a.largestRunning, c.Disk)
		}
		return a.offerNow().Left(c)
	case Resume, Install:
		return a.offerNow().Left(c)
	case CacheLimit:
		return a.UnneededTemplates
	case Autosave:
		wakeRoom = 0
	}
	// The other kinds are written without a reservation, so they need space that is really free.
	left := a.Free - max(MinFree, a.unwritten+a.kept()+wakeRoom)
	if c.Kind == Snapshot && wakeRoom > 0 { // A finished snapshot counts against the quota, which a resume must also fit.
		left = min(left, a.offerNow().Left(Claim{Kind: Install}))
	}
	return left
}

// Decide returns the verdict for a claim that comes after others, which wait for booked bytes. It also returns the bytes
// that evictions must free for it. A claim that may not wait does not fit after evictions.
func (a Account) Decide(c Claim, booked int64, mayWait bool) (_ Verdict, evict int64) {
	behind := c.After(booked)
	switch verdict := a.Check(behind); {
	case verdict == Fits, verdict == FitsWithoutCaches:
		return verdict, 0
	case !mayWait, a.Check(c) == DoesNotFit:
		return DoesNotFit, 0
	case verdict == DoesNotFit: // It waits, because the claims before it may still fail.
		return FitsAfterEvictions, 0
	}
	return FitsAfterEvictions, a.Short(behind)
}

// Check decides a claim that is alone.
func (a Account) Check(c Claim) Verdict {
	switch {
	case c.Kind == CacheLimit && a.Short(c) <= 0:
		return Fits
	case c.Kind == CacheLimit && a.Short(c) <= a.SleeperTemplates:
		return FitsAfterEvictions
	case c.Kind == CacheLimit:
		return DoesNotFit
	case c.Bytes <= a.Left(c), c.Kind == Resume && c.Bytes <= 0: // A sandbox keeps its disk when the host's capacity falls.
		return Fits
	case a.Short(c) <= 0:
		return FitsWithoutCaches
	case a.withoutSleepers().Short(c) <= 0:
		return FitsAfterEvictions
	}
	return DoesNotFit
}

// Short returns how many bytes c would still lack if the host dropped its caches.
func (a Account) Short(c Claim) int64 { return c.Bytes - a.withoutCaches().Left(c) }

// LeftForMemory returns the free space for a memory image that exceeds the reservation of its sandbox. The image
// must leave the room for other sandboxes' files. It may use a quarter of the floor, so that a host which other
// programs have filled can still be drained.
func (a Account) LeftForMemory() int64 {
	return a.Free + a.Floor/4 - a.unwritten - a.copyRoom() - HostReserve
}
