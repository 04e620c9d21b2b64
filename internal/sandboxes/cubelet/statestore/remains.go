package statestore

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Salvage makes the newest files of a sandbox that has crashed its autosave, and returns their time. That is zero if it
// has none. After an error, a later call may still succeed. disk is as for Writer.Save.
func (b Boxes) Salvage(ctx context.Context, e journal.Entry, driver runtime.Driver, box runtime.Sandbox, disk string) (time.Time, error) {
	save := func(r *runtime.Remains) error {
		w := Writer{Spec: e.Spec, Driver: remains{driver, r}, RaiseMemory: func() error { return nil }}
		w.FileBytes = func() int64 {
			n, _ := savedstate.DiskUsage(box.Dir) // too little only makes a full disk show later
			return n
		}
		w.MemoryBytes = func() int64 { return 0 }
		if r.Export != nil {
			w.Packing = b.Packing(e.BoxID())
			w.Packing.Damaged = func(error) {} // the resume names the files
		}
		return b.ReplaceAutosave(e.BoxID(), func(dir string) error {
			_, err := w.Save(ctx, disk, dir, false)
			return err
		}, func() error { return nil })
	}
	if e.Protected {
		r, err := driver.Remains(ctx, box)
		// The time of a disk's image can be too early after a power loss, and only a journal's is exact.
		if err == nil && r != nil && (r.Export == nil || !b.AutosavedAt(e.BoxID()).After(r.At)) {
			if err = save(r); err == nil {
				return r.At, nil
			}
		}
		if !errors.Is(err, fault.DiskFull) && (errors.Is(err, fault.MemoryImageDamaged) || errors.Is(err, fault.ArchiveRefused)) {
			b.Log.ErrorContext(ctx, "the writable layer of a crashed sandbox is unusable", slog.String("sandbox_id", e.ID), slog.String("error", err.Error()))
		} else if err != nil {
			return time.Time{}, err
		}
	}
	origin, at := savedstate.Files(b.Origin(e.BoxID())), b.AutosavedAt(e.BoxID())
	switch started := savedstate.LayerTime(origin); {
	case started.After(at):
		return started, b.linkAutosave(e.BoxID(), origin)
	case at.IsZero() && e.Protected && (e.Snapshot == "" && e.Generation <= 1 || box.Privileges.ReadOnlyRoot):
		return e.CreatedAt, save(&runtime.Remains{Diff: func(_ context.Context, path string, _ int64) error { return layer.WriteEmpty(path) }})
	}
	return at, nil
}

// remains lets a Writer save a sandbox that has ended.
type remains struct {
	runtime.Driver
	left *runtime.Remains
}

func (remains) Freeze(context.Context, string) error { return nil }

func (r remains) Export(ctx context.Context, _, _ string, to runtime.Sink) error {
	return r.left.Export(ctx, to)
}

func (r remains) Diff(ctx context.Context, _, path string, limit int64) error {
	return r.left.Diff(ctx, path, limit)
}
