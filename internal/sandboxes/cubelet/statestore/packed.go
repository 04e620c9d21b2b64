package statestore

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/diskbudget"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/packs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Packing makes a Writer save only what has changed. Its driver must be able to export the sandbox.
type Packing struct {
	Memory, Files packs.Target // without Dir
	// Room, if set, may refuse bytes for which the disk has space.
	Room func(bytes int64) error
	// Damaged, if set, makes Save keep what is left if the sandbox has lost pages, and gets the cause.
	Damaged func(cause error)
}

// Packing chooses the bases for the next save of a box, given the directories of its latest snapshots.
func (b Boxes) Packing(box string, snapshots ...string) *Packing {
	origin := b.Origin(box)
	memory, files := []string{filepath.Join(origin, savedstate.MemoryDir)}, []string{filepath.Join(origin, savedstate.FilesDir), b.Autosave(box)}
	for _, dir := range snapshots {
		memory, files = append(memory, filepath.Join(dir, savedstate.MemoryDir)), append(files, filepath.Join(dir, savedstate.FilesDir))
	}
	return &Packing{Memory: packs.Target{Origin: memory[0], Base: newestDir(memory)}, Files: packs.Target{Origin: files[0], Base: newestDir(files)}}
}

// newestDir returns the directory that was written or linked last. A wrong choice only makes the save larger.
func newestDir(paths []string) (newest string) {
	var best os.FileInfo
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.IsDir() && (best == nil || info.ModTime().After(best.ModTime())) {
			newest, best = path, info
		}
	}
	return newest
}

// writePacks is writeFlat for a Writer with Packing.
func (w Writer) writePacks(ctx context.Context, disk, draft string, withMemory bool) (hasMemory bool, _ error) {
	p := w.Packing
	save := &packs.Save{Memory: p.Memory, Files: p.Files, Owner: w.Spec.Tenant, Limit: w.Spec.LayerLimit(), Room: func(n int64) error { return w.checkRoom(disk, n) }}
	defer save.Close()
	save.Files.Dir = filepath.Join(draft, savedstate.FilesDir)
	err := os.Mkdir(save.Files.Dir, 0o700)
	if err == nil && withMemory {
		save.Memory.Dir = filepath.Join(draft, savedstate.MemoryDir)
		err = os.Mkdir(save.Memory.Dir, 0o700)
	}
	if err != nil {
		return false, fault.Wrap(fault.DataDirUnusable, err, "saved state of sandbox %s", w.Spec.ID)
	}
	if err := w.freeze(ctx, withMemory); err != nil {
		return false, err
	}
	if err := w.RaiseMemory(); err != nil {
		return false, err
	}
	tolerated := func(err error) bool { return p.Damaged != nil && errors.Is(err, fault.MemoryImageDamaged) }
	if err := w.Driver.Export(ctx, w.Box, save.Memory.Dir, save); err != nil {
		if withMemory && tolerated(err) && errors.Join(os.RemoveAll(save.Memory.Dir), os.RemoveAll(save.Files.Dir)) == nil {
			return w.writePacks(ctx, disk, draft, false)
		}
		return false, w.driverError("saving", err)
	}
	if err := w.captured(); err != nil {
		return false, err
	}
	if err := save.Finish(ctx); tolerated(err) {
		p.Damaged(err)
	} else if err != nil {
		return false, w.driverError("saving", err)
	}
	return withMemory, nil
}

func (w Writer) checkRoom(dir string, need int64) error {
	if w.Packing.Room != nil {
		if err := w.Packing.Room(need); err != nil {
			return err
		}
	}
	free, err := diskbudget.FreeBeyondReserve(dir)
	if err == nil && free < need {
		return w.errFull(dir, need, free)
	}
	return err
}
