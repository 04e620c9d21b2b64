// Package vfs is gVisor's. scripts/runsc.sh adds this file to it. One read or write can
// commit a whole buffer, and a system call cannot be killed midway, so large ones are done
// in parts with the memory limit checked in between.
package vfs

import (
	"io"

	"gvisor.dev/gvisor/pkg/abi/linux"
	"gvisor.dev/gvisor/pkg/context"
	"gvisor.dev/gvisor/pkg/errors/linuxerr"
	"gvisor.dev/gvisor/pkg/usermem"
)

const (
	partBytes = 1 << 20
	// wholeAppendBytes is the largest append that stays atomic.
	wholeAppendBytes = 16 << 20
)

// memoryWaiter is a kernel.Task.
type memoryWaiter interface{ AwaitMemory() bool }

// InParts calls transfer with successive parts of buf and their offsets in it, until one is
// short or the task is killed.
func InParts(task memoryWaiter, buf usermem.IOSequence, transfer func(usermem.IOSequence, int64) (int64, error)) (done int64, err error) {
	for {
		n, err := transfer(buf.TakeFirst(partBytes), done)
		done += n
		if buf = buf.DropFirst64(n); err != nil || n < partBytes || buf.NumBytes() == 0 || !task.AwaitMemory() {
			return done, err
		}
	}
}

// splits returns the task to wait on if a transfer is to be done in parts. Pipes and sockets
// are bounded by their buffers, and must keep their message boundaries.
func (fd *FileDescription) splits(ctx context.Context, size int64) (memoryWaiter, bool) {
	if size <= partBytes || size <= wholeAppendBytes && fd.StatusFlags()&linux.O_APPEND != 0 {
		return nil, false
	}
	task, ok := ctx.(memoryWaiter)
	if !ok {
		return nil, false
	}
	stat, err := fd.Stat(ctx, StatOptions{Mask: linux.STATX_TYPE})
	kind := stat.Mode & linux.S_IFMT
	return task, err == nil && (kind == linux.S_IFREG || kind == linux.S_IFCHR)
}

// readResult drops an error that only says that a later part found no more data.
func readResult(n int64, err error) (int64, error) {
	if n > 0 && (err == io.EOF || linuxerr.Equals(linuxerr.ErrWouldBlock, err)) {
		return n, nil
	}
	return n, err
}

func (fd *FileDescription) partedRead(ctx context.Context, dst usermem.IOSequence, opts ReadOptions) (int64, error) {
	if task, ok := fd.splits(ctx, dst.NumBytes()); ok {
		return readResult(InParts(task, dst, func(part usermem.IOSequence, _ int64) (int64, error) { return fd.impl.Read(ctx, part, opts) }))
	}
	return fd.impl.Read(ctx, dst, opts)
}

func (fd *FileDescription) partedPRead(ctx context.Context, dst usermem.IOSequence, offset int64, opts ReadOptions) (int64, error) {
	if task, ok := fd.splits(ctx, dst.NumBytes()); ok {
		return readResult(InParts(task, dst, func(part usermem.IOSequence, at int64) (int64, error) {
			return fd.impl.PRead(ctx, part, offset+at, opts)
		}))
	}
	return fd.impl.PRead(ctx, dst, offset, opts)
}

func (fd *FileDescription) partedWrite(ctx context.Context, src usermem.IOSequence, opts WriteOptions) (int64, error) {
	if task, ok := fd.splits(ctx, src.NumBytes()); ok {
		return InParts(task, src, func(part usermem.IOSequence, _ int64) (int64, error) { return fd.impl.Write(ctx, part, opts) })
	}
	return fd.impl.Write(ctx, src, opts)
}

func (fd *FileDescription) partedPWrite(ctx context.Context, src usermem.IOSequence, offset int64, opts WriteOptions) (int64, error) {
	if task, ok := fd.splits(ctx, src.NumBytes()); ok {
		return InParts(task, src, func(part usermem.IOSequence, at int64) (int64, error) {
			return fd.impl.PWrite(ctx, part, offset+at, opts)
		})
	}
	return fd.impl.PWrite(ctx, src, offset, opts)
}
