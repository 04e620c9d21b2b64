// Package prepared is a host's cache of memory images that only make starts faster: startup checkpoints and
// booted templates. When disk space is short, the least recently used image of any kind goes first.
//
// It never holds the only copy of anything. Its lock may be taken while the host's is held.
package prepared

import (
	"cmp"
	"context"
	"crypto/rand"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// Kind is the purpose of an image.
type Kind string

// The kinds of images.
const (
	Checkpoint Kind = "checkpoint"
	Booted     Kind = "booted"
)

// Options describe an image.
type Options struct {
	Kind      Kind
	Key       string        // for Acquire
	Template  string        // for Forget
	Pinned    bool          // it is never evicted
	Retention time.Duration // after its last use; 0: unlimited
}

// Cache is safe for concurrent use.
type Cache struct {
	dir string

	mu     sync.Mutex
	images []*Image // least recently used first
	spare  int64    // as of the last Trim
}

// Open returns an empty cache in dir. The images of an earlier process may be from another runtime or guest.
func Open(dir string) (*Cache, error) {
	return &Cache{dir: dir, spare: math.MaxInt64}, cmp.Or(os.RemoveAll(dir), os.MkdirAll(dir, 0o700))
}

// Close removes all images. None may be in the making.
func (c *Cache) Close() error { return os.RemoveAll(c.dir) }

// Add returns a new image. The caller creates its directory, and calls Commit or Drop, and then Release.
func (c *Cache) Add(o Options) *Image {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.addLocked(o)
}

func (c *Cache) addLocked(o Options) *Image {
	i := &Image{
		Dir: filepath.Join(c.dir, string(o.Kind)+"-"+rand.Text()), cache: c, options: o,
		turn: semaphore.NewWeighted(1), removed: make(chan struct{}), users: 2, lastUsed: time.Now(),
	}
	c.images = append(c.images, i)
	return i
}

// Acquire returns the image with a key, whose files stay until Release. If there is none, one caller at a
// time tries to create it. The cache keeps at most limit images of that kind.
func (c *Cache) Acquire(ctx context.Context, o Options, limit int, create func(dir string) error) (*Image, error) {
	i := c.findOrAdd(o, limit)
	if err := i.ensure(ctx, create); err != nil {
		i.Release()
		return nil, err
	}
	return i, nil
}

func (c *Cache) findOrAdd(o Options, limit int) *Image {
	c.mu.Lock()
	defer c.mu.Unlock()
	kin := slices.DeleteFunc(slices.Clone(c.images), func(i *Image) bool { return i.options.Kind != o.Kind })
	for _, i := range kin {
		if i.options.Key == o.Key {
			i.users++
			i.useLocked()
			return i
		}
	}
	if len(kin) >= max(1, limit) {
		kin[0].dropLocked()
	}
	return c.addLocked(o)
}

// Forget drops the images of a template.
func (c *Cache) Forget(template string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, i := range slices.Clone(c.images) {
		if i.options.Template == template {
			i.dropLocked()
		}
	}
}

// Trim drops expired images, and the least recently used while the images take more space than the disk has to spare.
func (c *Cache) Trim(spare int64, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, total := c.evictableLocked()
	for _, i := range all {
		if keep := i.options.Retention; total > spare || keep > 0 && now.Sub(i.lastUsed) > keep {
			total, spare = total-i.bytes, spare+i.bytes
			i.dropLocked()
		}
	}
	c.spare = spare
}

// HasRoom reports whether the disk could spare so many bytes, with the space of the evictable images.
func (c *Cache) HasRoom(bytes int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, total := c.evictableLocked()
	return c.spare >= bytes-total
}

// EvictableBytes returns the size of the images that EvictOne can remove. Sandboxes that share one keep its space.
func (c *Cache) EvictableBytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, total := c.evictableLocked()
	return total
}

// EvictOne removes the files of the least recently used image, and reports whether there was one.
func (c *Cache) EvictOne() bool {
	c.mu.Lock()
	all, _ := c.evictableLocked()
	if len(all) == 0 {
		c.mu.Unlock()
		return false
	}
	all[0].dropLocked()
	c.mu.Unlock()
	<-all[0].removed
	return true
}

// evictableLocked returns images in the order of eviction, and their size.
func (c *Cache) evictableLocked() (all []*Image, total int64) {
	for _, i := range c.images {
		if i.complete && i.users == 1 && !i.options.Pinned {
			all, total = append(all, i), total+i.bytes
		}
	}
	return all, total
}
