package microvm

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vmimage"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/prepared"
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
	if !d.Host.Complete || d.cfg.BootedTemplates == 0 {
		return false, nil
	}
	key, err := st.bootedKey()
	if err != nil {
		return false, err
	}
	options := prepared.Options{Kind: prepared.Booted, Key: key, Template: st.record.Template}
	b, err := d.booted.Acquire(ctx, options, d.cfg.BootedTemplates, func(dir string) error { return st.bootTemplate(ctx, dir) })
	if diskspace.IsFull(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer b.Release()
	from, err := d.openImage(ctx, b.Dir, st.sandbox.Share)
	if err == nil {
		err = st.restore(ctx, from)
	}
	if err != nil && ctx.Err() == nil {
		b.Drop()
	}
	if errors.Is(err, fault.MemoryImageDamaged) {
		note(st.sandbox.Log, "booting, because the booted template is damaged")
		return false, nil
	}
	return true, err
}

// bootedKey describes everything that affects the memory of the booted template.
func (st *start) bootedKey() (string, error) {
	parts := []any{st.record.Shape, st.record.Template, st.sandbox.Guest != ""} // a cubelet supplies one guest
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
	if free, err := diskspace.Free(filepath.Dir(dir)); err != nil || free < bootedBytes || !st.driver.booted.HasRoom(bootedBytes) {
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
	if err := st.writeImage(ctx, st.record, dir); err != nil {
		return err
	}
	return st.driver.Seal(ctx, dir)
}
