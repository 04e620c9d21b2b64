package room

// A host frees some space in the background, so that few claims have to wait for it. The mark for both its caches and
// its paused sandboxes is a tenth of the disk.

// maxCacheMark caps the mark for caches, which a claim can drop at once.
const maxCacheMark = 20 << 30

func mark(disk int64) int64 { return disk / 10 }

// ShouldTrimCache reports whether a template cache of this size should shrink.
func (a Account) ShouldTrimCache(size int64) bool {
	return a.Left(Claim{Kind: Cache}) < min(mark(a.pool()+size), maxCacheMark)
}

// excess returns how many bytes of paused sandboxes should leave a host. The aim is that creates have room up to the
// mark, and for a sandbox as large as the largest paused one. Paused sandboxes that take less than the mark stay,
// because evicting them gains little and slows every wake-up.
func excess(o Offer, largest int64) int64 {
	lacking := max(largest, mark(o.Allocatable)) - o.Left(Claim{Kind: Create})
	return max(0, min(lacking, o.Sleepers.Bytes-mark(o.Allocatable)))
}
