// Package linux is gVisor's. scripts/runsc.sh adds this file to it: see _vfs_limits.go.
package linux

import (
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
