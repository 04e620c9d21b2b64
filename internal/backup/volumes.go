package backup

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/diskbudget"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sparse"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// demandInterval is how often a backup looks for sandboxes that wait for one of its volumes.
const demandInterval = 250 * time.Millisecond

// lockedVolume is an image that does not change: it holds the lock that a mount takes, or is a private copy.
type lockedVolume struct {
	info    fs.FileInfo
	records heldFiles // its generation and loan

	mu      sync.Mutex
	image   *os.File // or its private copy; nil once closed
	yielded bool
}

func imageName(id string) string { return path.Join(volumesDir, id+".ext4") }

// eachVolume calls do with the ID of every writable volume.
func (c *creator) eachVolume(do func(id string) error) error {
	return each(c.local(volumesDir), func(base string) error {
		if id, ok := strings.CutSuffix(base, ".ext4"); ok && !strings.HasSuffix(base, volume.CachedSuffix) {
			return do(id)
		}
		return nil
	})
}

// lockVolumes locks the volumes that it can, and returns the IDs of the others.
func (c *creator) lockVolumes() (attached []string, _ error) {
	err := c.eachVolume(func(id string) error {
		if c.volumes[id] != nil {
			return nil
		}
		err := c.lockVolume(id)
		if errors.Is(err, unix.EWOULDBLOCK) {
			attached, err = append(attached, id), nil
		}
		return err
	})
	return attached, err
}

func (c *creator) lockVolume(id string) error {
	f, err := openRegular(c.local(imageName(id)))
	if f == nil {
		return err
	}
	v := &lockedVolume{image: f, records: heldFiles{}}
	err = unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB)
	if err == nil { // before the image's size, which includes the mark once the loan is gone
		err = c.holdRecord(v, id+volume.LoanSuffix)
	}
	if err == nil {
		v.info, err = f.Stat()
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	c.volumes[id] = v
	return nil
}

func (c *creator) holdRecord(v *lockedVolume, base string) error {
	name := path.Join(volumesDir, base)
	return c.pool.hold(v.records, name, c.local(name))
}

// confirmVolumes gives up each volume that an install has replaced, which the lock does not prevent.
func (c *creator) confirmVolumes() (replaced []string, _ error) {
	for id, v := range c.volumes {
		if err := c.holdRecord(v, id+volume.GenerationSuffix); err != nil { // an install writes it last
			return nil, err
		}
		if now, err := os.Stat(c.local(imageName(id))); err == nil && !os.SameFile(now, v.info) {
			replaced = append(replaced, id)
			c.unlockVolume(id)
		}
	}
	return replaced, nil
}

func (c *creator) unlockVolume(id string) {
	if v := c.volumes[id]; v != nil {
		v.close()
		delete(c.volumes, id)
	}
}

// keepVolumes replaces the locked volumes with the chosen ones, and releases all others.
func (c *creator) keepVolumes(chosen map[string]*lockedVolume) {
	for id, v := range c.volumes {
		if chosen[id] != v {
			v.close()
		}
	}
	c.closeCopies(chosen)
	c.volumes = chosen
}

func (c *creator) unlockVolumes() {
	for id := range c.volumes {
		c.unlockVolume(id)
	}
}

// yieldOnDemand keeps a slow backup from delaying sandboxes: until stop is called, it yields each volume that
// one waits for.
func (c *creator) yieldOnDemand() (stop func()) {
	if len(c.volumes) == 0 {
		return func() {}
	}
	return sync.OnceFunc(periodic.Start(c.ctx, demandInterval, func(ctx context.Context) {
		entries, _, _ := journal.Journal{Dir: c.local(sandboxesDir)}.List() // after an error, sandboxes only wait longer
		for _, e := range entries {
			for _, m := range e.Volumes {
				if v := c.volumes[m.ID]; v != nil && e.Phase != journal.Paused && e.EndedAt.IsZero() {
					v.yield(ctx)
				}
			}
		}
	}))
}

// yield replaces the image with a nameless copy, which releases the lock. If that would take more than half
// of the free space, or fails, the volume stays locked, and the next call tries again.
func (v *lockedVolume) yield(ctx context.Context) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.image == nil || v.yielded {
		return
	}
	dir := filepath.Dir(v.image.Name())
	if free, err := diskbudget.FreeBeyondReserve(dir); err != nil || free/2 < dataBytes(v.extentsLocked()) {
		return
	}
	spare, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return
	}
	if sparse.Copy(ctx, spare, v.image, v.info.Size()) == nil {
		v.image, spare, v.yielded = spare, v.image, true
	}
	_ = spare.Close() // nothing needs its content
}

func (v *lockedVolume) extentsLocked() []extent {
	_ = unix.Fadvise(int(v.image.Fd()), 0, 0, unix.FADV_DONTNEED) // cached pages of preallocated space would count as data
	return extentsOf(v.image, v.info.Size())
}

func (v *lockedVolume) ReadAt(p []byte, offset int64) (int, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.image.ReadAt(p, offset)
}

func (v *lockedVolume) close() {
	v.mu.Lock()
	defer v.mu.Unlock()
	_ = v.image.Close() // it may be nil, and nothing needs its content
	v.image = nil
}

// addVolumes releases each volume as soon as it is in the archive.
func (c *creator) addVolumes() error {
	for _, id := range slices.Sorted(maps.Keys(c.volumes)) {
		v := c.volumes[id]
		v.mu.Lock()
		extents := v.extentsLocked()
		v.mu.Unlock()
		if err := c.copy(imageName(id), v, v.info, v.info.Size(), extents); err != nil {
			return err
		}
		v.close()
	}
	return nil
}
