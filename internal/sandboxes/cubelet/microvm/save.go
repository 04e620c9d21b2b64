package microvm

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
)

// resumeTimeout bounds the undoing of a save that was canceled.
const resumeTimeout = 15 * time.Second

// useToSave is use for a machine that can be saved.
func (d *Driver) useToSave(ctx context.Context, id string, do func(*machine, record) error) error {
	return d.use(ctx, id, func(m *machine) error {
		r, err := d.recordOf(id)
		if err != nil {
			return err
		}
		return do(m, r)
	})
}

// Freeze implements runtime.Driver. The machine's kernel and init keep running.
func (d *Driver) Freeze(ctx context.Context, id string) error {
	return d.useToSave(ctx, id, func(m *machine, _ record) error { return m.freeze(ctx) })
}

func (m *machine) freeze(ctx context.Context) error {
	if err := os.WriteFile(m.path(frozenFile), nil, 0o600); err != nil {
		return err
	}
	if err := cmp.Or(os.RemoveAll(m.path(thawingFile)), m.resume(ctx)); err != nil {
		return err
	}
	return m.ask(ctx, vminit.Request{Op: vminit.OpFreeze})
}

// Thaw implements runtime.Driver. An error would make the caller kill the sandbox, so a machine that is
// stalled or slow is left to Unstall.
func (d *Driver) Thaw(ctx context.Context, id string) error {
	m, err := d.machine(id)
	if err != nil {
		return err
	}
	if err := os.Rename(m.path(frozenFile), m.path(thawingFile)); err != nil {
		return ignore.NotExist(err)
	}
	err = d.use(ctx, id, func(m *machine) error { return m.thaw(ctx) })
	return ignore.Error(ignore.Error(err, fault.DiskFull), context.DeadlineExceeded)
}

func (m *machine) thaw(ctx context.Context) error {
	err := m.resume(ctx)
	if err == nil {
		err = m.ask(ctx, vminit.Request{Op: vminit.OpThaw})
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(m.path(thawingFile))
}

func (m *machine) resume(ctx context.Context) error {
	return m.withMonitor(ctx, func(q *monitor) error { return q.resume(ctx) })
}

// Diff implements runtime.Driver. The machine writes the layer, so the host never reads its file system.
func (d *Driver) Diff(ctx context.Context, id, path string, limit int64) error {
	return d.useToSave(ctx, id, func(m *machine, _ record) error { return m.diff(ctx, path, limit) })
}

func (m *machine) diff(ctx context.Context, path string, limit int64) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = m.call(ctx, vminit.Request{Op: vminit.OpDiff}, streams{payload: layer.Limit(f, limit)})
	return errors.Join(err, f.Close())
}

// Checkpoint implements runtime.Driver. The programs in an image are always frozen.
func (d *Driver) Checkpoint(ctx context.Context, id, dir string, leaveRunning bool) error {
	wasFrozen := exists(filepath.Join(d.root, id, frozenFile))
	err := d.useToSave(ctx, id, func(m *machine, r record) error {
		if r.Runtime == "" {
			return fault.New(fault.Unsupported, "sandbox %s: its memory cannot be saved, because a QEMU without the machine type %s started it", id, MachineType)
		}
		if err := m.freeze(ctx); err != nil {
			return err
		}
		err := m.writeImage(ctx, r, dir)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resumeTimeout)
		defer cancel()
		return cmp.Or(err, m.resume(ctx))
	})
	if err == nil && !leaveRunning {
		return d.Kill(ctx, id)
	}
	if wasFrozen {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resumeTimeout)
	defer cancel()
	return cmp.Or(err, d.Thaw(ctx, id))
}
