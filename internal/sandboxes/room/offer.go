package room

import "github.com/paddock-dev/paddock/internal/sandboxes/host"

// Offer is what a host reports about its disk. It decides the claims that a master places: Create, Resume and Install.
type Offer struct {
	Allocatable int64 // the most that may be allocated after a create
	Allocated   int64
	Sleepers    host.Sleepers
	AtQuota     bool // An operator's quota, and not the disk, is what limits Allocatable.
}

// OfferOf returns the last report of a host.
func OfferOf(h *host.Record) Offer {
	quota := h.Settings.Quota.DiskBytes
	return Offer{
		Allocatable: h.Allocatable.DiskBytes, Allocated: h.Allocated.DiskBytes, Sleepers: h.Sleepers,
		AtQuota: quota != nil && *quota <= h.Allocatable.DiskBytes,
	}
}

// Left returns how many bytes a claim like c may take now. It is negative if the host has promised too much.
func (o Offer) Left(c Claim) int64 {
	left := o.Allocatable - o.Allocated
	switch c.Kind {
	case Create:
		return left - o.Sleepers.WakeRoom
	case Resume:
		return left + o.Sleepers.Margin
	default:
		return left + o.Sleepers.Margin - max(o.Sleepers.WakeRoom, c.Disk)
	}
}

// ToResume returns the bytes that a paused sandbox on this host must claim to run again. The wake room is what the
// neediest one lacks, so it is zero on a host whose paused sandboxes keep their whole disks.
func (o Offer) ToResume(disk, saved int64) int64 { return max(0, min(disk-saved, o.Sleepers.WakeRoom)) }

// Evictable reports whether the host has paused sandboxes that the master may evict.
func (o Offer) Evictable() bool { return o.Sleepers.Bytes > 0 && o.Sleepers.Stay == "" }

// Obtainable is Left after the eviction of all paused sandboxes, which also frees their wake room.
func (o Offer) Obtainable(c Claim) int64 {
	if o.Evictable() {
		o.Allocated -= max(0, o.Sleepers.Bytes-c.Own)
		o.Sleepers.WakeRoom = 0
	}
	return o.Left(c)
}

// Vacant returns the disk that a Create or a Resume could take on h if it had no sandboxes.
func Vacant(h *host.Record, k Kind) int64 {
	empty := Account{Free: h.Sleepers.Vacant + HostReserve, Quota: h.Settings.Quota.DiskBytes}
	now := Offer{Allocatable: h.Allocatable.DiskBytes, Sleepers: host.Sleepers{Margin: h.Sleepers.Margin}}
	return max(now.Left(Claim{Kind: k}), empty.Left(Claim{Kind: k}))
}
