package microvm

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vmimage"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// A booted template is the image of a machine that has mounted a template, and has never had an address,
// a volume or anything else of a sandbox. The first start that needs one makes it.

// bootedBytes is the free disk space without which none is made.
const bootedBytes = 512 << 20

// startsEarly reports whether the booted template of s includes its first program.
func startsEarly(s runtime.Sandbox) bool { return s.IdlePort != 0 && s.Layer == "" }

// restoreBooted starts the machine from its booted template, and reports false if it must boot instead.
func (st *start) restoreBooted(ctx context.Context) (restored bool, _ error) {
	d := st.driver
	if !d.Host.Complete || d.booted.limit == 0 {
		return false, nil
	}
	key, err := st.bootedKey()
	if err != nil {
		return false, err
	}
	b, err := d.booted.acquire(ctx, key, st.record.Template, func(dir string) error { return st.bootTemplate(ctx, dir) })
	if diskspace.IsFull(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	from, err := d.openImage(ctx, b.dir, st.sandbox.Share)
	if err == nil {
		err = st.restore(ctx, from)
	}
	d.booted.release(b, err != nil && ctx.Err() == nil)
	if errors.Is(err, fault.MemoryImageDamaged) {
		note(st.sandbox.Log, "booting, because the booted template is damaged")
		return false, nil
	}
	return true, err
}

// bootedKey describes everything that affects the memory of the booted template.
func (st *start) bootedKey() (string, error) {
	parts := []any{st.record.Shape, st.record.Template}
	for _, path := range []string{st.record.Template, kernel(st.driver.cfg), st.driver.cfg.Init} {
		id, err := vmimage.Identify(path)
		if err != nil {
			return "", err
		}
		parts = append(parts, id)
	}
	if startsEarly(st.sandbox) {
		parts = append(parts, specOf(st.sandbox), blankFiles(st.sandbox).Files)
	}
	key, err := json.Marshal(parts)
	return string(key), err
}

// blankFiles returns s without the contents of its generated files.
func blankFiles(s runtime.Sandbox) runtime.Sandbox {
	s.Files = slices.Clone(s.Files)
	for i := range s.Files {
		s.Files[i].Data = nil
	}
	return s
}

// bootTemplate boots a machine, saves it in the new directory dir, and ends it.
func (st *start) bootTemplate(ctx context.Context, dir string) (err error) {
	if free, err := diskspace.Free(filepath.Dir(dir)); err != nil || free < bootedBytes {
		return cmp.Or[error](err, unix.ENOSPC)
	}
	defer func() {
		err = cmp.Or(err, st.driver.Kill(ctx, st.id), os.RemoveAll(st.record.Disk))
		st.stalled.Store(false)
	}()
	if err := st.boot(ctx, nil); err != nil {
		return err
	}
	if startsEarly(st.sandbox) {
		if err := st.mountRoot(ctx, blankFiles(st.sandbox)); err != nil {
			return err
		}
		if err := st.ask(ctx, vminit.Request{Op: vminit.OpStart}); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return st.writeImage(ctx, st.record, dir)
}

// Forget implements runtime.Machine.
func (d *Driver) Forget(template string) {
	d.booted.mu.Lock()
	defer d.booted.mu.Unlock()
	for _, b := range slices.Clone(d.booted.all) {
		if b.template == template {
			d.booted.dropLocked(b)
		}
	}
}

// bootedCache holds the booted templates that were used last.
type bootedCache struct {
	dir      string
	limit    int
	removals sync.WaitGroup

	mu  sync.Mutex
	all []*booted // least recently used first
}

type booted struct {
	key, template, dir string
	turn               *semaphore.Weighted // held to check or set made
	made               bool
	users              int // the cache and the starts; guarded by its lock
}

// acquire returns a booted template, whose files stay until release. If there is none, one caller at a time
// tries to create it.
func (c *bootedCache) acquire(ctx context.Context, key, template string, create func(dir string) error) (*booted, error) {
	c.mu.Lock()
	b := &booted{key: key, template: template, dir: filepath.Join(c.dir, rand.Text()), turn: semaphore.NewWeighted(1), users: 1}
	if i := slices.IndexFunc(c.all, func(b *booted) bool { return b.key == key }); i >= 0 {
		b = c.all[i]
		c.all = slices.Delete(c.all, i, i+1)
	}
	b.users++
	if c.all = append(c.all, b); len(c.all) > c.limit {
		c.dropLocked(c.all[0])
	}
	c.mu.Unlock()
	err := b.turn.Acquire(ctx, 1)
	if err == nil {
		if !b.made {
			if err = create(b.dir); err != nil {
				err = errors.Join(err, os.RemoveAll(b.dir))
			}
			b.made = err == nil
		}
		b.turn.Release(1)
	}
	if err != nil {
		c.release(b, false)
	}
	return b, err
}

func (c *bootedCache) release(b *booted, broken bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if broken {
		c.dropLocked(b)
	}
	c.unrefLocked(b)
}

func (c *bootedCache) dropLocked(b *booted) {
	if i := slices.Index(c.all, b); i >= 0 {
		c.all = slices.Delete(c.all, i, i+1)
		c.unrefLocked(b)
	}
}

func (c *bootedCache) unrefLocked(b *booted) {
	if b.users--; b.users == 0 {
		c.removals.Go(func() { _ = os.RemoveAll(b.dir) }) // otherwise the next Open removes it
	}
}
