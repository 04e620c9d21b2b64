// Package systrap is gVisor's. scripts/runsc.sh adds this file to it, for sandboxes whose threads
// the cubelet keeps on one core.
package systrap

import (
	"runtime"
	"sync/atomic"
	"syscall"

	"gvisor.dev/gvisor/pkg/gomaxprocs"
)

// oneCore turns off polling, which would only keep the awaited thread from running.
var oneCore atomic.Bool

// UseOneCore switches between one core and as many as the Sentry started with.
func (*Systrap) UseOneCore(on bool) {
	if oneCore.Swap(on) == on {
		return
	}
	if on {
		gomaxprocs.SetBase(1)
	} else {
		gomaxprocs.SetBase(maxSysmsgThreads)
	}
}

// trapCPUID makes the CPUID instruction fault in the Sentry, as it does in the stubs. Linux writes
// a register at each switch between threads that differ in this, and a hypervisor traps the write.
// The Sentry executes CPUID only while its packages are initialized.
func trapCPUID() {
	const archPrctl, setCPUID = 158, 0x1012
	if runtime.GOARCH == "amd64" {
		syscall.AllThreadsSyscall(archPrctl, setCPUID, 0, 0) // fails on all threads where the machine lacks it
	}
}
