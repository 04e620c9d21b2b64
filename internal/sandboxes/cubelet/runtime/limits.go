package runtime

import "cmp"

// DefaultShmBytes is the size of /dev/shm in a sandbox that sets none.
const DefaultShmBytes = 64 << 20

// Shm returns the size of /dev/shm in bytes.
func (s Sandbox) Shm() int64 { return cmp.Or(s.ShmBytes, DefaultShmBytes) }

// guestThreads is room for the guest, whose threads share a Linux kernel's limit with the programs that it starts.
const guestThreads = 32

// Tasks returns the limit on processes and threads for a driver whose sandboxes run on Linux.
func (s Sandbox) Tasks() int64 {
	if n := s.Privileges.MaxProcesses; n > 0 && n < s.PIDs-guestThreads {
		return n + guestThreads
	}
	return s.PIDs
}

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
