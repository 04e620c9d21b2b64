package images

import (
	"context"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
)

const (
	// holdTime is how long a fetched artifact waits for the create that requested it.
	holdTime = 10 * time.Second
	// spacePollInterval is how often a download checks for space that a hold or another download has.
	spacePollInterval = 50 * time.Millisecond
	// maxCachedSources limits the cached artifacts that a download searches for chunks.
	maxCachedSources = 32
)

// Cache bounds the cached artifacts, which are those that the host may evict.
type Cache struct {
	Limit int64 // in bytes
	// Reclaim evicts an artifact, if evictions could free that many bytes in all, and reports
	// whether the caller should check the space again. It may be nil.
	Reclaim func(ctx context.Context, bytes int64) bool
	// ReclaimDisk is like Reclaim, but may also evict from the host's other caches.
	ReclaimDisk func(ctx context.Context, bytes int64) bool
}

// cacheEntry describes a cached artifact.
type cacheEntry struct {
	bytes     int64
	used      time.Time // stored as the modification time of the metadata
	heldUntil time.Time
}

// indexLocked updates the cache's entry for an artifact from its files.
func (s *Store) indexLocked(id string) {
	var image unix.Stat_t
	p, ok := s.lookup(id)
	info, err := os.Stat(s.metadataPath(id))
	if !ok || !p.Cached || err != nil || unix.Stat(s.Path(id), &image) != nil {
		delete(s.cached, id)
		return
	}
	s.cached[id] = &cacheEntry{bytes: min(image.Blocks*512, p.Size), used: info.ModTime()}
}

// Use records a create from an artifact and ends its hold.
func (s *Store) Use(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.cached[id]; e != nil {
		e.heldUntil = time.Time{}
		s.touchLocked(id, false)
	}
}

func (s *Store) touchLocked(id string, hold bool) {
	e := s.cached[id]
	if e == nil {
		return
	}
	if e.used = time.Now(); hold {
		e.heldUntil = e.used.Add(holdTime)
	}
	_ = os.Chtimes(s.metadataPath(id), e.used, e.used) // affects only the order of evictions after a restart
}

// CacheUsage describes the cached artifacts.
type CacheUsage struct {
	Artifacts int
	Bytes     int64 // including downloads in progress
	Limit     int64

	fetching int64 // the part of Bytes that downloads have reserved
	held     int64 // the part that waits for a create
}

// CacheUsage returns the current size of the cache.
func (s *Store) CacheUsage() CacheUsage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.usageLocked()
}

func (s *Store) usageLocked() CacheUsage {
	u, now := CacheUsage{Artifacts: len(s.cached), Limit: s.cache.Limit}, time.Now()
	for _, f := range s.flights {
		u.Bytes += f.reserved
	}
	u.fetching = u.Bytes
	for _, e := range s.cached {
		if u.Bytes += e.bytes; now.Before(e.heldUntil) {
			u.held += e.bytes
		}
	}
	return u
}

func (s *Store) evictableLocked(id string, now time.Time) bool {
	e := s.cached[id]
	return e != nil && !now.Before(e.heldUntil) && s.flights[id] == nil
}

// Evictable returns the total size of the artifacts that Evict would remove, except those in keep,
// and the least recently used of them, or "".
func (s *Store) Evictable(keep map[string]bool) (oldest string, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for id, e := range s.cached {
		if keep[id] || !s.evictableLocked(id, now) {
			continue
		}
		if bytes += e.bytes; oldest == "" || e.used.Before(s.cached[oldest].used) {
			oldest = id
		}
	}
	return oldest, bytes
}

// Evict removes an artifact if it is cached and no create is waiting for it.
func (s *Store) Evict(id string) (evicted bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.evictableLocked(id, time.Now()) {
		return false, nil
	}
	err = s.removeLocked(id)
	return err == nil, err
}

// reserve makes room for a download that will write need more bytes. For a cached artifact, it returns
// fault.InsufficientCapacity if the cache is full of artifacts in use, and fault.TemplateCacheFull if
// waiting for them would not help.
func (s *Store) reserve(ctx context.Context, id string, want metadata, need int64) error {
	if want.Cached && need > s.cache.Limit {
		return fault.New(fault.TemplateCacheFull, "artifact %s needs %d MiB, but the whole cache has %d MiB", id, mib(need), s.cache.Limit>>20)
	}
	for {
		free, err := diskspace.Free(s.dir)
		if err != nil {
			return fault.Wrap(fault.DataDirUnusable, err, "artifacts")
		}
		short, u := s.tryReserve(id, need, free)
		switch {
		case short <= 0:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case s.cache.Reclaim != nil && s.cache.Reclaim(ctx, short):
		case free < need && s.cache.ReclaimDisk != nil && s.cache.ReclaimDisk(ctx, need-free):
		case want.Cached && (u.fetching+u.held > 0 || s.CacheUsage() != u):
			_ = backoff.Sleep(ctx, spacePollInterval) // the next round checks ctx
		case free >= need:
			return fault.New(fault.InsufficientCapacity, "artifact %s needs %d MiB, but sandboxes, snapshots and warm pools use too much of the cache, which holds %d of %d MiB", id, mib(need), mib(u.Bytes), u.Limit>>20)
		default:
			code := fault.DiskFull
			if want.Cached {
				code = fault.TemplateCacheFull
			}
			return fault.New(code, "artifact %s needs %d bytes in %s, but only %d are free%s", id, need, s.dir, free, diskspace.Note(s.dir))
		}
	}
}

// tryReserve returns how many bytes the disk or the cache lacks for a download. If there are none, the
// download counts toward the cache from now on.
func (s *Store) tryReserve(id string, need, free int64) (short int64, u CacheUsage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.flights[id]
	if !f.want.Cached {
		return need - free, u
	}
	f.reserved = 0 // a whole-file download may follow a chunked one
	u = s.usageLocked()
	if short = need - min(free-u.fetching, u.Limit-u.Bytes); short <= 0 {
		f.reserved = need
	}
	return short, u
}

func mib(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

// chunkSources returns the artifacts that a download searches for chunks. It omits all but the most
// recently used of the cached ones, so that a large cache does not slow down each download.
func (s *Store) chunkSources() ([]string, error) {
	ids, err := s.List()
	s.mu.Lock()
	defer s.mu.Unlock()
	recent := slices.SortedFunc(maps.Keys(s.cached), func(a, b string) int { return s.cached[b].used.Compare(s.cached[a].used) })
	ids = slices.DeleteFunc(ids, func(id string) bool { return s.cached[id] != nil })
	return append(ids, recent[:min(len(recent), maxCachedSources)]...), err
}
