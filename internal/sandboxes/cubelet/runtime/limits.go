package runtime

import "cmp"

// DefaultShmBytes is the size of /dev/shm in a sandbox that sets none.
const DefaultShmBytes = 64 << 20

// Shm returns the size of /dev/shm in bytes.
func (s Sandbox) Shm() int64 { return cmp.Or(s.ShmBytes, DefaultShmBytes) }

// CPUs returns the CPU limit rounded up to whole CPUs; 0 if there is none.
func (s Sandbox) CPUs() int64 { return (s.MilliCPU + 999) / 1000 }

// LimitEvents counts a runtime's enforcement actions in one sandbox.
type LimitEvents struct {
	OOMKills, ForkRefusals int64
	// LastOOM is when a process was last killed or a file refused for lack of memory, and
	// LastForkRefusal when a fork was last refused. Both are Unix nanoseconds on the host's clock,
	// or 0 for never. An age would be off by the time that the reply takes.
	LastOOM, LastForkRefusal int64
	// LastDiskFull is when the writable layer last refused a write at its size, in the same form.
	LastDiskFull int64
	// Files is how many files had an entry in memory at LastOOM, and FileBytes the size of those
	// whose contents were in memory too.
	Files, FileBytes int64
}
