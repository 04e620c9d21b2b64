package prepared

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Image is a directory in a Cache.
type Image struct {
	Dir string

	cache   *Cache
	options Options
	turn    *semaphore.Weighted // held by the caller of Acquire that may create the image
	removed chan struct{}

	// Guarded by the cache's lock.
	complete bool
	bytes    int64
	users    int // the cache, until it drops the image, and the callers that have not released it
	lastUsed time.Time
}

func (i *Image) ensure(ctx context.Context, create func(dir string) error) error {
	if err := i.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer i.turn.Release(1)
	if i.complete { // only the holder of the turn sets it
		return nil
	}
	err := create(i.Dir)
	size, sizeErr := savedstate.DiskUsage(i.Dir)
	if err := cmp.Or(err, sizeErr); err != nil {
		return errors.Join(err, os.RemoveAll(i.Dir))
	}
	i.Commit(size)
	return nil
}

// Commit marks the image as complete.
func (i *Image) Commit(bytes int64) {
	i.cache.mu.Lock()
	defer i.cache.mu.Unlock()
	i.complete, i.bytes = true, bytes
}

// Cached reports whether the cache still has the image.
func (i *Image) Cached() bool {
	i.cache.mu.Lock()
	defer i.cache.mu.Unlock()
	return slices.Contains(i.cache.images, i)
}

// Use makes the image the last to be evicted.
func (i *Image) Use() {
	i.cache.mu.Lock()
	defer i.cache.mu.Unlock()
	i.useLocked()
}

func (i *Image) useLocked() {
	if i.unlistLocked() {
		i.cache.images, i.lastUsed = append(i.cache.images, i), time.Now()
	}
}

// Drop takes the image out of the cache. Its files go with the last Release.
func (i *Image) Drop() {
	i.cache.mu.Lock()
	defer i.cache.mu.Unlock()
	i.dropLocked()
}

func (i *Image) dropLocked() {
	if i.unlistLocked() {
		i.releaseLocked()
	}
}

func (i *Image) unlistLocked() (listed bool) {
	at := slices.Index(i.cache.images, i)
	if at >= 0 {
		i.cache.images = slices.Delete(i.cache.images, at, at+1)
	}
	return at >= 0
}

// Release ends the use that Add or Acquire began.
func (i *Image) Release() {
	i.cache.mu.Lock()
	defer i.cache.mu.Unlock()
	i.releaseLocked()
}

func (i *Image) releaseLocked() {
	if i.users--; i.users == 0 {
		go func() {
			_ = os.RemoveAll(i.Dir) // otherwise Close or the next Open removes it
			close(i.removed)
		}()
	}
}
