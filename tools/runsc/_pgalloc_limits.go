// Package pgalloc is gVisor's. scripts/runsc.sh adds this file to it, for the OOM killer.
package pgalloc

import (
	"gvisor.dev/gvisor/pkg/hostarch"
	"gvisor.dev/gvisor/pkg/sentry/memmap"
)

// Releasing reports whether freed pages are still on their way back to the host.
func (f *MemoryFile) Releasing() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.haveWaste
}

// CommittedBytes asks the host how much of an allocated range is in memory.
func (f *MemoryFile) CommittedBytes(fr memmap.FileRange) (n uint64) {
	f.forEachMappingSlice(fr, func(mapping []byte) {
		pages := make([]byte, len(mapping)/hostarch.PageSize)
		if mincore(mapping, pages) != nil {
			n += uint64(len(mapping))
			return
		}
		for _, resident := range pages {
			n += uint64(resident&1) * hostarch.PageSize
		}
	})
	return n
}
