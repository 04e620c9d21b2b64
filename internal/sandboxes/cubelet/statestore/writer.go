package statestore

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/diskbudget"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Writer saves the state of one running sandbox.
type Writer struct {
	Spec   journal.Spec
	Box    string
	Token  string // the guest's access token
	Driver runtime.Driver
	// Guest and GuestPath are the digest and the file of a guest that the host has put into the root.
	Guest, GuestPath string
	GPU              string // see savedstate.State.GPU
	// SkipLayer makes a save with memory leave out the layer, a second copy of the files.
	SkipLayer bool
	// Packing, if set, selects the packed format, which has the files once.
	Packing *Packing
	// Captured, if set, is called as soon as the sandbox's state has been read, and may thaw it. Checks,
	// checksums and syncs follow.
	Captured func() error
	// MemoryLost, if set, is asked after a failed checkpoint. If it reports true, Save keeps the files alone.
	MemoryLost func() bool

	FileBytes, MemoryBytes func() int64 // current usage
	RaiseMemory            func() error // makes room in the sandbox's cgroup for the save
}

// Save atomically writes the saved state to the directory path, if the directory disk has space.
// It freezes the sandbox, and the caller must thaw it.
func (w Writer) Save(ctx context.Context, disk, path string, withMemory bool) (saved savedstate.State, err error) {
	saved = savedstate.State{Dir: filepath.Base(path), WithMemory: withMemory, Token: w.Token}
	can := w.Driver.Capabilities()
	if !can.SavesFiles {
		return saved, can.Refuse("pauses, snapshots and clones")
	}
	if withMemory && !can.SavesMemory {
		return saved, fault.New(fault.Unsupported, "sandbox %s: driver %s cannot save memory; retry without memory", w.Spec.ID, w.Spec.Driver)
	}
	if withMemory {
		// No host would restore this memory. With fault.Unsupported, the master would give it up without asking.
		if version, retired := w.Driver.RunsOnRetired(w.Box); retired {
			return saved, fault.New(fault.RuntimeRetired, "sandbox %s runs on runtime %s, which was retired for the whole installation",
				w.Spec.ID, version)
		}
	}
	draft := path + savedstate.DraftSuffix
	if err := errors.Join(os.RemoveAll(draft), os.RemoveAll(path), os.Mkdir(draft, 0o700)); err != nil {
		return saved, fault.Wrap(fault.DataDirUnusable, err, "saved state of sandbox %s", w.Spec.ID)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(draft))
		}
	}()
	write := w.writeFlat
	if w.Packing != nil {
		write = w.writePacks
	}
	if saved.WithMemory, err = write(ctx, disk, draft, withMemory); err != nil {
		return saved, err
	}
	if saved.WithMemory {
		dir := filepath.Join(draft, savedstate.MemoryDir)
		if err := w.Driver.Seal(ctx, dir); err != nil {
			return saved, w.driverError("memory of", err)
		}
		if err := errors.Join(writeTenant(dir, w.Spec.Tenant), w.linkGuest(draft)); err != nil {
			return saved, fault.Wrap(fault.DataDirUnusable, err, "memory of sandbox %s", w.Spec.ID)
		}
		saved.Runtime, saved.Guest, saved.GPU = w.Driver.WrittenBy(dir), w.Guest, w.GPU
	}
	err = savedstate.Commit(&saved, draft, path, &saved) // sets saved.Bytes
	return saved, err
}

// writeFlat writes a layer and a complete memory image to draft.
func (w Writer) writeFlat(ctx context.Context, disk, draft string, withMemory bool) (hasMemory bool, _ error) {
	limit, err := w.CheckSpace(disk, withMemory)
	if err == nil {
		hasMemory, err = w.capture(ctx, draft, withMemory, limit)
	}
	if err == nil {
		err = w.captured()
	}
	if err != nil || withMemory && w.SkipLayer {
		return hasMemory, err
	}
	if err := w.CheckLayer(ctx, filepath.Join(draft, savedstate.LayerFile), limit); err != nil {
		return false, fault.Wrap(fault.RuntimeFailed, err, "layer of sandbox %s", w.Spec.ID)
	}
	return hasMemory, savedstate.AddChecksum(ctx, filepath.Join(draft, savedstate.LayerFile))
}

func (w Writer) freeze(ctx context.Context, withMemory bool) error {
	if err := w.Driver.Freeze(ctx, w.Box); err != nil {
		return w.driverError("freezing", err)
	}
	if withMemory && w.Driver.HasNestedNetworks(ctx, w.Box) {
		// Not fault.Unsupported: the master would then save only the files, which ends the containers.
		return fault.New(fault.NestedNetworks, "sandbox %s runs containers with networks of their own, which gVisor cannot save", w.Spec.ID)
	}
	if !withMemory || w.Spec.Resources.GPUs == 0 {
		return nil
	}
	// The sandbox is frozen, so no process can open the device between this check and the checkpoint.
	holds, err := w.Driver.HoldsGPU(ctx, w.Box)
	if err != nil {
		return w.driverError("inspecting", err)
	}
	if holds {
		return fault.New(fault.GPUInUse, "a process of sandbox %s has its GPU open", w.Spec.ID)
	}
	return nil
}

func (w Writer) captured() error {
	if w.Captured != nil {
		if err := w.Captured(); err != nil {
			return err
		}
	}
	return fail.Point("cubelet.save.captured")
}

// capture freezes the sandbox and copies its state to draft. It does only what needs the sandbox frozen.
func (w Writer) capture(ctx context.Context, draft string, withMemory bool, limit int64) (hasMemory bool, _ error) {
	if err := w.freeze(ctx, withMemory); err != nil {
		return false, err
	}
	if withMemory && w.SkipLayer {
		if err := w.RaiseMemory(); err != nil {
			return false, err
		}
	} else if err := w.WriteLayer(ctx, filepath.Join(draft, savedstate.LayerFile), limit); err != nil {
		return false, fault.Wrap(fault.RuntimeFailed, err, "layer of sandbox %s", w.Spec.ID)
	}
	if !withMemory {
		return false, nil
	}
	dir := filepath.Join(draft, savedstate.MemoryDir)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return false, fault.Wrap(fault.DataDirUnusable, err, "memory of sandbox %s", w.Spec.ID)
	}
	if err := w.Driver.Checkpoint(ctx, w.Box, dir, true); err != nil {
		if w.MemoryLost != nil && w.MemoryLost() && os.RemoveAll(dir) == nil {
			return false, nil
		}
		return false, w.driverError("memory of", err)
	}
	return true, nil
}

func (w Writer) linkGuest(draft string) error {
	if w.Guest == "" {
		return nil
	}
	return guestfile.Link(w.GuestPath, filepath.Join(draft, savedstate.GuestFile))
}

// driverError makes fault.RuntimeFailed of a driver's error, unless that has a more specific code.
func (w Writer) driverError(step string, err error) error {
	if errors.Is(err, fault.Unsupported) || errors.Is(err, fault.DiskFull) || errors.Is(err, fault.MemoryImageDamaged) {
		return err
	}
	return fault.Wrap(fault.RuntimeFailed, err, "%s sandbox %s", step, w.Spec.ID)
}

// CheckSpace returns fault.DiskFull unless the disk of dir can hold the sandbox's written data
// and, if requested, its current memory. It returns the size limit for the layer, which headers can
// make larger than the written data.
func (w Writer) CheckSpace(dir string, withMemory bool) (limit int64, err error) {
	written, memory := w.FileBytes(), int64(0)
	if withMemory {
		memory = written + w.MemoryBytes()
		if w.SkipLayer {
			written = 0
		}
	}
	free, err := diskbudget.FreeBeyondReserve(dir)
	if err != nil {
		return 0, err
	}
	if need := written + memory; free < need {
		return 0, w.errFull(dir, need, free)
	}
	return min(w.Spec.LayerLimit(), free-memory), nil
}

func (w Writer) errFull(dir string, need, free int64) error {
	return fault.New(fault.DiskFull, "sandbox %s: its saved state may need %d MiB, but %s has only %d MiB free beyond its reserve",
		w.Spec.ID, need>>20+1, dir, max(0, free)>>20)
}

// WriteLayer writes the file changes to path, within the limit from CheckSpace. Exceeding
// the limit is fault.DiskFull if the host's free space determined it. The memory limit stays
// raised until the sandbox is thawed.
func (w Writer) WriteLayer(ctx context.Context, path string, limit int64) error {
	if err := w.RaiseMemory(); err != nil {
		return err
	}
	return w.layerError(w.Driver.Diff(ctx, w.Box, path, limit), path, limit)
}

// CheckLayer must follow WriteLayer, with the same arguments. It verifies a layer that a machine has
// written itself, and does not use the sandbox.
func (w Writer) CheckLayer(ctx context.Context, path string, limit int64) error {
	if !w.Driver.Capabilities().Machine {
		return nil
	}
	return w.layerError(layer.Check(ctx, path, limit), path, limit)
}

func (w Writer) layerError(err error, path string, limit int64) error {
	if errors.Is(err, layer.ErrTooLarge) && limit < w.Spec.LayerLimit() {
		return fault.Wrap(fault.DiskFull, err, "%s has no free space beyond its reserve", filepath.Dir(path))
	}
	return err
}
