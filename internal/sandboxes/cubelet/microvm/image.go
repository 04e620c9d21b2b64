package microvm

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vmimage"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// The files of a memory image. It needs nothing else but the template and the volumes.
const (
	memoryFile   = "memory.img"     // what QEMU saved
	devicesFile  = "checkpoint.img" // the same without the machine's memory, for a restore that maps memoryFile
	diskFile     = "disk.img"       // the writable disk
	manifestFile = "machine.json"
)

var imageFiles = []string{manifestFile, devicesFile, memoryFile, diskFile}

// image is a saved machine. Its exported fields are in manifestFile.
type image struct {
	dir     string
	Runtime string `json:"runtime"`
	processor
	Shape       shape `json:"shape"`
	PagesOffset int64 `json:"pages_offset"` // in memoryFile
	// Disks has the fingerprints of the template and the volumes, parts of which are cached in the memory.
	Disks []string `json:"disks"`
}

func (i *image) path(name string) string { return filepath.Join(i.dir, name) }

// worthMapping is false for memory that is nearly empty. Sharing it would save little, and the next save would fill
// the host's cache with a page of zeros for each hole.
func (i *image) worthMapping() bool {
	return 16*vmimage.Allocated(i.path(memoryFile)) > i.Shape.RAMBytes
}

// writeImage saves the machine in dir, and leaves it stopped.
func (m *machine) writeImage(ctx context.Context, r record, dir string) error {
	i := image{dir: dir, Runtime: r.Runtime, processor: r.processor, Shape: r.Shape}
	f, err := os.OpenFile(i.path(memoryFile), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(m.withMonitor(ctx, func(q *monitor) error { return q.save(ctx, f) }), f.Close()); err != nil {
		return err
	}
	if i.PagesOffset, err = vmimage.WithoutRAM(i.path(devicesFile), i.path(memoryFile), r.Shape.RAMBytes); err != nil {
		return err
	}
	if i.Disks, err = r.fingerprints(); err != nil {
		return err
	}
	if r.Backing == "" {
		err = vmimage.Copy(ctx, i.path(diskFile), r.Disk)
	} else {
		err = vmimage.Flatten(ctx, i.path(diskFile), r.Disk, r.Backing)
	}
	return cmp.Or(err, writeJSON(i.path(manifestFile), i))
}

// Seal implements runtime.Driver.
func (d *Driver) Seal(ctx context.Context, dir string) error {
	return d.verifier.Seal(ctx, dir, imageFiles)
}

// Verify implements runtime.Driver.
func (d *Driver) Verify(ctx context.Context, dir string, quick bool) error {
	return d.verifier.Verify(ctx, dir, imageFiles, quick)
}

// fingerprints hashes the superblocks of the template and the volumes. That of a frozen file system
// changes before anything else does.
func (r record) fingerprints() (list []string, _ error) {
	for _, path := range append([]string{r.Template}, r.Volumes...) {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		superblock := make([]byte, 1024)
		_, err = f.ReadAt(superblock, 1024)
		if err := errors.Join(err, f.Close()); err != nil {
			return nil, fmt.Errorf("superblock of %s: %w", path, err)
		}
		list = append(list, fmt.Sprintf("%x", sha256.Sum256(superblock)))
	}
	return list, nil
}

// openImage verifies the image in dir. One that will be shared is read only if it may have changed.
func (d *Driver) openImage(ctx context.Context, dir string, shared bool) (*image, error) {
	i := &image{dir: dir}
	if err := d.verifier.Verify(ctx, dir, imageFiles, shared); err != nil {
		return nil, err
	}
	return i, readJSON(i.path(manifestFile), i)
}

// checkFits returns why the machine that r describes cannot continue from i.
func (i *image) checkFits(r record) error {
	here := host.Restore{Runtimes: []string{r.Runtime}, CPUFeatures: r.Features}
	if why := here.Lacks(host.Needs{Runtime: i.Runtime, CPUFeatures: i.Features}); why != "" {
		return fault.New(fault.MemoryIncompatible, "this host cannot restore the memory: %s", why)
	}
	if err := i.checkAddresses(r.processor); err != nil {
		return err
	}
	if has, want := i.Shape, r.Shape; want.MemBytes != has.MemBytes || want.WritableBytes != has.WritableBytes || want.CPULimit > has.CPULimit {
		return &fault.Error{
			Code: fault.Unsupported,
			Message: fmt.Sprintf("a virtual machine keeps the size that it was saved with: %d MiB of memory, a writable layer of %d MiB and a CPU limit of at most %d",
				has.MemBytes>>20, has.WritableBytes>>20, has.CPULimit),
			Remedy: "request that size, or start from a snapshot without memory",
		}
	}
	disks, err := r.fingerprints()
	if err == nil && !slices.Equal(disks, i.Disks) {
		return fault.New(fault.MemoryIncompatible, "a volume or the template has changed since the memory was saved")
	}
	return err
}

// WrittenBy implements runtime.Driver.
func (d *Driver) WrittenBy(dir string) string { return d.Needs(dir).Runtime }

// Needs implements runtime.Driver.
func (d *Driver) Needs(dir string) host.Needs {
	var i image
	_ = readJSON(filepath.Join(dir, manifestFile), &i) // a restore reports the damage
	return host.Needs{Runtime: i.Runtime, CPUFeatures: i.placementFeatures()}
}
