package images

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/platform/sketch"
)

const (
	// holdTime is how long a fetched artifact waits for the create that requested it.
	holdTime = 10 * time.Second
	// spacePollInterval is how often a download checks for space that a hold or another download has.
	spacePollInterval = 50 * time.Millisecond
)

// Cache bounds the cached artifacts, which are those that the host may evict.
type Cache struct {
	Limit int64 // in bytes
	// Reclaim evicts an artifact, if evictions could free that many bytes in all, and reports
	// whether the caller should check the space again. It may be nil.
	Reclaim func(ctx context.Context, bytes int64) bool
	// ClaimDisk frees that many bytes of the disk, from any cache or from paused sandboxes. Otherwise its error says
	// what takes the space. It may be nil.
	ClaimDisk func(ctx context.Context, bytes int64) error
	// ClaimCache is like Reclaim, but first has the paused sandboxes evicted that need the artifacts. It may be nil.
	ClaimCache func(ctx context.Context, bytes int64) bool
}

// cacheEntry describes a cached artifact.
type cacheEntry struct {
	bytes     int64     // including those that it shares
	used      time.Time // stored as the modification time of the metadata
	heldUntil time.Time
}

// storedImage describes any artifact.
type storedImage struct {
	sketch  sketch.Sketch
	written time.Time // when its metadata last changed
	blocks  footprint // only if files can share blocks
}

// measure returns the part of a storedImage that is too slow to find under the lock.
func (s *Store) measure(id string) (im storedImage) {
	if s.shares {
		im.blocks = measure(s.Path(id))
	}
	return im
}

func (s *Store) lastUseLocked(id string) time.Time {
	if e := s.cached[id]; e != nil {
		return e.used
	}
	return s.stored[id].written
}

// indexLocked updates the entries for an artifact from its files.
func (s *Store) indexLocked(id string) {
	var image unix.Stat_t
	p, ok := s.lookup(id)
	info, err := os.Stat(s.metadataPath(id))
	if delete(s.cached, id); !ok || err != nil || unix.Stat(s.Path(id), &image) != nil {
		delete(s.stored, id)
		return
	}
	if s.stored[id] = (storedImage{p.Sketch, info.ModTime(), s.stored[id].blocks}); p.Cached {
		s.cached[id] = &cacheEntry{bytes: min(image.Blocks*512, p.Size), used: info.ModTime()}
	}
}

// bytesLocked returns the disk space that would be free without the cached artifacts that chosen selects, and
// with fetching, without the blocks that downloads for the cache have shared.
func (s *Store) bytesLocked(chosen func(id string) bool, fetching bool) (bytes int64) {
	var selected, kept, eager []footprint
	for id, e := range s.cached {
		switch is := chosen(id); {
		case is && s.shares:
			selected = append(selected, s.stored[id].blocks)
		case is:
			bytes += e.bytes
		case s.shares:
			kept = append(kept, s.stored[id].blocks)
		}
	}
	for _, f := range s.flights {
		if s.shares && fetching && f.want.Cached {
			selected = append(selected, f.blocks)
		} else {
			kept = append(kept, f.blocks)
		}
	}
	if len(selected) == 0 {
		return bytes
	}
	for id, im := range s.stored {
		if s.cached[id] == nil {
			eager = append(eager, im.blocks)
		}
	}
	return s.counter.only(selected, kept, eager)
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
	Bytes     int64 // including downloads in progress; shared blocks count once, and not if an eager template has them
	Limit     int64

	fetching int64 // the part of Bytes that downloads have reserved
	held     int64 // the size of the artifacts that wait for a create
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
	u.Bytes += s.bytesLocked(func(string) bool { return true }, true)
	for _, e := range s.cached {
		if now.Before(e.heldUntil) {
			u.held += e.bytes
		}
	}
	return u
}

func (s *Store) evictableLocked(id string, now time.Time) bool {
	e := s.cached[id]
	return e != nil && !now.Before(e.heldUntil) && s.flights[id] == nil
}

// Evictable returns the least recently used of the artifacts that Evict would remove, except those in keep, or "".
// It also returns the disk space that the eviction of all of them would free.
func (s *Store) Evictable(keep map[string]bool) (oldest string, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	evictable := func(id string) bool { return !keep[id] && s.evictableLocked(id, now) }
	for id, e := range s.cached {
		if evictable(id) && (oldest == "" || e.used.Before(s.cached[oldest].used)) {
			oldest = id
		}
	}
	return oldest, s.bytesLocked(evictable, false)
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
			continue
		}
		var lack error
		if free < need && s.cache.ClaimDisk != nil {
			lack = s.cache.ClaimDisk(ctx, need-free)
			if lack == nil {
				continue
			}
		}
		switch {
		case want.Cached && (u.fetching+u.held > 0 || s.CacheUsage() != u):
			_ = backoff.Sleep(ctx, spacePollInterval) // the next round checks ctx
		case free >= need && s.cache.ClaimCache != nil && s.cache.ClaimCache(ctx, short):
		case free >= need:
			return fault.New(fault.InsufficientCapacity, "artifact %s needs %d MiB, but sandboxes, snapshots and warm pools use too much of the cache, which holds %d of %d MiB", id, mib(need), mib(u.Bytes), u.Limit>>20)
		default:
			code := fault.DiskFull
			if want.Cached {
				code = fault.TemplateCacheFull
			}
			err := &fault.Error{Code: code, Message: fmt.Sprintf("artifact %s needs %d bytes in %s, but only %d are free%s", id, need, s.dir, free, diskspace.Note(s.dir))}
			if why := (*fault.Error)(nil); errors.As(lack, &why) {
				err.Message += "; " + why.Message
				err.Remedy = why.Remedy
			}
			return err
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
