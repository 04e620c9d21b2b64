package runtime

import (
	"cmp"
	"context"
)

// DefaultShmBytes is the size of /dev/shm in a sandbox that sets none.
const DefaultShmBytes = 64 << 20

// Shm returns the size of /dev/shm in bytes.
func (s Sandbox) Shm() int64 { return cmp.Or(s.ShmBytes, DefaultShmBytes) }

// CPUs returns the CPU limit rounded up to whole CPUs; 0 if there is none.
func (s Sandbox) CPUs() int64 { return (s.MilliCPU + 999) / 1000 }

// Resizer is a driver whose sandboxes can be started before their size is known.
type Resizer interface {
	// Resize makes the limits of s visible in a sandbox that has run only its first program, and resizes
	// /dev/shm. The caller updates the cgroup.
	Resize(ctx context.Context, s Sandbox) error
}

// Pinnable is a driver whose sandboxes may run faster with all their threads on one core.
type Pinnable interface {
	// FasterOnOneCore reports whether pinning speeds up a sandbox that was started or resized with
	// Sandbox.OneCore.
	FasterOnOneCore() bool
}

// Supervisor is a driver that enforces lower limits itself, because reaching a cgroup limit would kill the
// whole sandbox.
type Supervisor interface {
	// Headroom returns how many bytes the cgroup must allow beyond a sandbox's memory;
	// 0 if the installed runtime enforces nothing.
	Headroom(memBytes int64) int64
	// SaveHeadroom replaces Headroom while the state of a sandbox is written or loaded.
	SaveHeadroom(memBytes int64) int64
	// LimitEvents returns the events since the sandbox was started or restored. The result is untrusted.
	LimitEvents(ctx context.Context, id string) (LimitEvents, error)
}

// LimitEvents counts a Supervisor's enforcement actions in one sandbox.
type LimitEvents struct {
	OOMKills, ForkRefusals int64
	// LastOOM is when a process was last killed or a file refused for lack of memory, and
	// LastForkRefusal when a fork was last refused. Both are Unix nanoseconds on the host's clock,
	// or 0 for never. An age would be off by the time that the reply takes.
	LastOOM, LastForkRefusal int64
	// Files is how many files had an entry in memory at LastOOM, and FileBytes the size of those
	// whose contents were in memory too.
	Files, FileBytes int64
}
