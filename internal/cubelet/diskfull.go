package cubelet

import (
	"context"
	"errors"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/fault"
)

// orDiskFault makes fault.DiskFull or fault.DiskFailed the outermost code of an error
// that the host's disk caused. Only that code reaches the master, which deletes a
// timed-out sandbox whose pauses keep failing with any other.
func orDiskFault(err error) error {
	switch {
	case fault.Of(err) == fault.DiskFull:
	case errors.Is(err, fault.DiskFull), errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return fault.Wrap(fault.DiskFull, err, "data_dir or /run of the host")
	case errors.Is(err, unix.EROFS), errors.Is(err, unix.EIO):
		return fault.Wrap(fault.DiskFailed, err, "data_dir or /run of the host")
	}
	return err
}

// writeLayer writes what s changed to path, within the limit that roomToKeep gave.
// Exceeding it is fault.DiskFull if the host's free space set it. The memory limit of s
// stays raised until s is thawed.
func (s *instance) writeLayer(ctx context.Context, differ runtime.Differ, path string, limit int64) error {
	if err := s.raiseMemory(); err != nil {
		return err
	}
	err := differ.Diff(ctx, s.box.ID, path, limit)
	if errors.Is(err, layer.ErrTooLarge) && limit < s.entry.layerLimit() {
		return fault.Wrap(fault.DiskFull, err, "%s has no more room beside its reserve", filepath.Dir(path))
	}
	return err
}
