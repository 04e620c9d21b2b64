// Package systrap is gVisor's. scripts/runsc.sh adds this file to it.
package systrap

import "sync/atomic"

var stubCount atomic.Int64

// Stubs returns how many stub processes run an address space, and how many exist.
func (*Systrap) Stubs() (used, all int) {
	globalPool.mu.Lock()
	defer globalPool.mu.Unlock()
	all = int(stubCount.Load())
	return all - len(globalPool.available), all
}
