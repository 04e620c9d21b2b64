package guest

import (
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/localfs"
)

// swapSignature ends the first page of a file that mkswap has prepared.
const swapSignature = "SWAPSPACE2"

// copySparse fills the empty file f. Blocks of zeros become holes, except in a swap file.
func copySparse(f *os.File, content io.Reader) error {
	sparse := &localfs.SparseWriter{File: f}
	if _, err := io.Copy(sparse, content); err != nil {
		return err
	}
	if err := sparse.Finish(); err != nil || !sparse.Skipped() {
		return err
	}
	return allocateSwap(f)
}

// allocateSwap fills the holes of f if it is a swap file, because Linux refuses to swap to a file with holes.
func allocateSwap(f *os.File) error {
	if !isSwap(f) {
		return nil
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return reserve(f, 0, info.Size())
}

func isSwap(f *os.File) bool {
	found := make([]byte, len(swapSignature))
	_, err := f.ReadAt(found, int64(os.Getpagesize()-len(found)))
	return err == nil && string(found) == swapSignature
}

// reserve allocates disk space for a range of f. It does nothing on a file system that cannot do that.
func reserve(f *os.File, offset, length int64) error {
	if err := unix.Fallocate(int(f.Fd()), 0, offset, length); exhausted(err) {
		return err
	}
	return nil
}

// eachDataRun calls do for the first size bytes of f, without their blocks of zeros. do may change the run.
func eachDataRun(f *os.File, size int64, do func(offset int64, run []byte) error) error {
	buffer := make([]byte, min(size, 256<<10))
	for start := int64(0); start < size; start += int64(len(buffer)) {
		n, err := f.ReadAt(buffer[:min(size-start, int64(len(buffer)))], start)
		if err != nil && err != io.EOF { //nolint:errorlint // ReadAt returns it bare
			return err
		}
		for offset, run := range localfs.DataRuns(start, buffer[:n]) {
			if err := do(offset, run); err != nil {
				return err
			}
		}
	}
	return nil
}
