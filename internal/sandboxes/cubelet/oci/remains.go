package oci

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Protect implements runtime.Driver. The layer's own journal does the rest.
func (d *Driver) Protect(_ context.Context, s runtime.Sandbox, now bool) error {
	if !now {
		return nil
	}
	return d.Flush(s)
}

// Flush implements runtime.Driver. Without it, a write would wait first in the layer's cache, and then in that of its image.
func (d *Driver) Flush(s runtime.Sandbox) error {
	if s.Privileges.ReadOnlyRoot {
		return nil
	}
	dir, err := os.Open(layout{s.Dir}.layer())
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
}

// ChangedAt implements runtime.Driver.
func (d *Driver) ChangedAt(s runtime.Sandbox) time.Time {
	return runtime.LastWrite(layout{s.Dir}.image())
}

// Remains implements runtime.Driver.
func (d *Driver) Remains(_ context.Context, s runtime.Sandbox) (*runtime.Remains, error) {
	t := layout{s.Dir}
	if _, err := os.Stat(t.upper()); err == nil { // It is still mounted.
		return &runtime.Remains{At: time.Now(), Diff: t.diff}, nil
	}
	image, err := os.Stat(t.image())
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return &runtime.Remains{At: image.ModTime(), Diff: func(ctx context.Context, path string, limit int64) error {
		err := mount.ReattachLayer(t.image(), t.layer())
		if err == nil {
			// The power may have failed before anything was written.
			err = errors.Join(os.MkdirAll(t.upper(), 0o755), t.diff(ctx, path, limit), mount.Detach(t.layer()))
		}
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EUCLEAN) {
			return savedstate.DamagedFile(t.image(), err)
		}
		return err
	}}, nil
}

// diff writes the mounted layer to path.
func (t layout) diff(ctx context.Context, path string, limit int64) error {
	out, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(layer.FromDirectory(ctx, t.upper(), out, limit), out.Close())
}
