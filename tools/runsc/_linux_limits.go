// Package linux is gVisor's. scripts/runsc.sh adds this file to it: see _vfs_limits.go.
package linux

import (
	"bytes"

	"gvisor.dev/gvisor/pkg/errors/linuxerr"
	"gvisor.dev/gvisor/pkg/hostarch"
	"gvisor.dev/gvisor/pkg/safemem"
	"gvisor.dev/gvisor/pkg/sentry/kernel"
	"gvisor.dev/gvisor/pkg/sentry/vfs"
	"gvisor.dev/gvisor/pkg/usermem"
)

// randomInParts fills a buffer for getrandom.
func randomInParts(t *kernel.Task, ar hostarch.AddrRange, source safemem.Reader) (int64, error) {
	buf := usermem.IOSequence{IO: t.MemoryManager(), Addrs: hostarch.AddrRangeSeqOf(ar)}
	return vfs.InParts(t, buf, func(part usermem.IOSequence, _ int64) (int64, error) { return part.CopyOutFrom(t, source) })
}

// onesInParts writes the answer of mincore.
func onesInParts(t *kernel.Task, at hostarch.Addr, size uint64) (int64, error) {
	ar, ok := at.ToRange(size)
	if !ok {
		return 0, linuxerr.EFAULT
	}
	buf := usermem.IOSequence{IO: t.MemoryManager(), Addrs: hostarch.AddrRangeSeqOf(ar)}
	return vfs.InParts(t, buf, func(part usermem.IOSequence, _ int64) (int64, error) {
		n, err := part.CopyOut(t, bytes.Repeat([]byte{1}, int(part.NumBytes())))
		return int64(n), err
	})
}
