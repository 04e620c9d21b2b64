package runtime

import (
	"context"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Driver runs sandboxes. Its methods honor their context and are safe for concurrent use with different
// IDs. A driver embeds Defaults for the methods that it does not need.
type Driver interface {
	// Capabilities is cheap, and its result does not change once a sandbox has started.
	Capabilities() Capabilities

	// Start starts s and returns its kernel process. The first program may not be ready yet. After a
	// failure, call Delete to clean up.
	Start(ctx context.Context, s Sandbox) (Process, error)
	// Exec runs a program in a sandbox through the runtime, bypassing the guest, and returns its exit
	// status.
	Exec(ctx context.Context, id string, c Command) (status int, err error)
	// Status returns a sandbox's status; ok is false if the sandbox is unknown.
	Status(ctx context.Context, id string) (s Status, ok bool, err error)
	// List returns the status of every sandbox for which the runtime has any state.
	List(ctx context.Context) ([]Status, error)
	// Kill precedes SIGKILL, for sandboxes that would outlast that or lose writes. An unknown sandbox is not an error.
	Kill(ctx context.Context, id string) error
	// Delete kills a sandbox and removes its runtime state. An unknown sandbox is not an error.
	Delete(ctx context.Context, id string) error
	// Reclaim removes what an earlier process left, except the sandboxes that keep selects.
	Reclaim(ctx context.Context, keep func(id string) bool) error
	// Close releases the driver's own resources.
	Close() error

	fileSaver
	memorySaver
	protector
	limiter
	gpuUser
}

// fileSaver is the part of a Driver that needs Capabilities.SavesFiles.
type fileSaver interface {
	// Freeze and Thaw suspend and continue a sandbox's processes in memory. Both are idempotent.
	Freeze(ctx context.Context, id string) error
	Thaw(ctx context.Context, id string) error
	// Diff writes a sandbox's changes to its RootFS to path, as an OCI layer with whiteouts that is
	// suitable for Sandbox.Layer. It omits the paths that IsGenerated selects. The sandbox may be running
	// or frozen. Diff fails with layer.ErrTooLarge rather than write more than limit bytes. A machine writes
	// the layer itself, so the caller must pass that to layer.Check.
	Diff(ctx context.Context, id, path string, limit int64) error
}

// memorySaver is the part of a Driver that needs Capabilities.SavesMemory.
type memorySaver interface {
	// Checkpoint writes a sandbox's memory and file changes to the existing empty directory dir. With
	// leaveRunning, the sandbox stays running or frozen as before. Otherwise its processes have exited on
	// return, and Delete removes the rest.
	//
	// A failed checkpoint leaves the sandbox running or exited, never suspended, and dir unusable. If the
	// disk is full, the error matches ENOSPC or EDQUOT.
	Checkpoint(ctx context.Context, id, dir string, leaveRunning bool) error
	// CanExport reports whether Export works for a sandbox.
	CanExport(ctx context.Context, id string) bool
	// Export replaces Diff and Checkpoint for a frozen sandbox, which stays frozen. It passes the files and pages to a sink,
	// and writes the rest of the checkpoint to dir. Without dir, it leaves out the memory.
	Export(ctx context.Context, id, dir string, to Sink) error
	// Seal completes the checkpoint in dir with checksums. It does not use the sandbox, which may run again.
	Seal(ctx context.Context, dir string) error
	// Verify returns fault.MemoryImageDamaged unless the files that Seal covers are intact. With quick, it may skip
	// those that were neither modified nor found damaged.
	Verify(ctx context.Context, dir string, quick bool) error
	// HasNestedNetworks reports whether a sandbox has networks of containers that a checkpoint would damage.
	HasNestedNetworks(ctx context.Context, id string) bool
	// RunsOnRetired reports whether a sandbox runs on a version that was retired for the whole installation.
	RunsOnRetired(id string) (version string, retired bool)
	// Restore is like Start, but starts s from the checkpoint in dir. It does not modify dir, so many
	// sandboxes can be restored from it. Memory may still be loading when Restore returns; dir may then be
	// removed, but not changed.
	Restore(ctx context.Context, s Sandbox, dir string) (Process, error)
	// WrittenBy returns the version of the runtime that wrote dir; empty if unknown.
	WrittenBy(dir string) string
	// Needs returns what the checkpoint in dir requires of a host, and Versions and CPUFeatures what this host offers.
	Needs(dir string) host.Needs
	Versions() []string
	CPUFeatures() []string

	// CreateStandby is like Start, but runs no program. It needs Capabilities.StandbyVersion.
	CreateStandby(ctx context.Context, s Sandbox) (Process, error)
	// Assign gives a standby runtime the hostname and the limits of s, which is otherwise what
	// CreateStandby got. Restore then uses that runtime. The caller updates the cgroup.
	Assign(ctx context.Context, s Sandbox) error

	// Shared returns how much of the memory and of the files of s is only in its image, and so counts
	// neither in its cgroup nor in its directory. Once ctx is done, the results are upper bounds.
	Shared(ctx context.Context, s Sandbox) (memory, files int64)
	// EndedOnDamage reports whether s, which has exited, claims to have found its image damaged. If
	// so, the next restore verifies all of that image.
	EndedOnDamage(s Sandbox) bool
}

// limiter is the part of a Driver that concerns a sandbox's size, and what happens at its limits.
type limiter interface {
	// Resize makes the limits of s visible in a sandbox that has run only its first program, and resizes
	// /dev/shm. With Capabilities.Grows, it can raise them at any time. The caller updates the cgroup.
	Resize(ctx context.Context, s Sandbox) error
	// Overhead returns the memory that admission counts for a sandbox beyond its limit.
	Overhead(memBytes int64) int64
	// Headroom returns how many bytes the cgroup must allow beyond a sandbox's memory. It is positive if
	// the runtime enforces the limit itself, because reaching the cgroup's would kill the whole sandbox.
	Headroom(memBytes int64) int64
	// SaveHeadroom replaces Headroom while the state of a sandbox is written or loaded.
	SaveHeadroom(memBytes int64) int64
	// LimitEvents returns the events since the sandbox was started or restored. The result is untrusted.
	LimitEvents(ctx context.Context, id string) (LimitEvents, error)
	// Usage asks the kernel of a machine. The result is untrusted.
	Usage(ctx context.Context, id string) (Usage, error)

	// Crashed reports whether s has ended although its first program had not.
	Crashed(s Sandbox) bool
	// Unstall continues a sandbox that the host's full disk has stopped. Call it periodically.
	Unstall(ctx context.Context, id string)
	// Stalled returns fault.DiskFull if a sandbox was stopped when the driver last looked.
	Stalled(id string) error
}

// DemandReporter is a Driver that knows whether the programs of a sandbox would run at the same time.
type DemandReporter interface {
	// AwaitDemand returns when a pinned sandbox needs more cores, or when one that is not pinned needs only one.
	// It fails when the sandbox stops. The result is untrusted.
	AwaitDemand(ctx context.Context, id string, pinned bool) error
}
