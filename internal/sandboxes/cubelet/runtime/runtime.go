// Package runtime defines the interface between the cubelet and its sandbox drivers.
//
// A driver only runs sandboxes; the caller manages networks, cgroups and the journal. Package runtimetest
// is the conformance suite. This package starts no processes, and never identifies one by its PID alone.
package runtime

import (
	"context"
	"io"
	"os/exec"
	"strings"
)

// Driver runs sandboxes. Its methods honor their context and are safe for concurrent use with different
// IDs.
type Driver interface {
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
	// Delete kills a sandbox and removes its runtime state. An unknown sandbox is not an error.
	Delete(ctx context.Context, id string) error
}

// Freezer is a driver that can suspend and resume a sandbox's processes in memory. Both methods are
// idempotent.
type Freezer interface {
	Freeze(ctx context.Context, id string) error
	Thaw(ctx context.Context, id string) error
}

// Killer is a driver whose sandboxes may outlast SIGKILL, as processes in the
// cgroup v1 freezer do.
type Killer interface {
	// Kill kills a sandbox, frozen or not, and waits for it to exit. An unknown sandbox is not an error.
	Kill(ctx context.Context, id string) error
}

// Enforcer is a driver whose sandboxes enforce their limits in their own kernel, invisibly to the host's
// cgroup.
type Enforcer interface {
	// Usage asks that kernel. The result is untrusted.
	Usage(ctx context.Context, id string) (Usage, error)
}

// Usage is what a sandbox's own kernel has counted. An older one may report only the events.
type Usage struct {
	MemBytes, DiskBytes, Processes int64 `json:",omitempty"`
	PIDRefusals, OOMKills          int64 `json:",omitempty"`
}

// Checkpointer is a driver that can save and restore sandboxes with their memory.
type Checkpointer interface {
	// Checkpoint writes a sandbox's memory and file changes to the existing empty directory dir. With
	// leaveRunning, the sandbox stays running or frozen as before. Otherwise its processes have exited on
	// return, and Delete removes the rest.
	//
	// A failed checkpoint leaves the sandbox running or exited, never suspended, and dir unusable. If the
	// disk is full, the error matches ENOSPC or EDQUOT.
	Checkpoint(ctx context.Context, id, dir string, leaveRunning bool) error
	// Restore is like Start, but starts s from the checkpoint in dir. It does not modify dir, so many
	// sandboxes can be restored from it. Memory may still be loading when Restore returns; dir may then be
	// removed, but not changed.
	Restore(ctx context.Context, s Sandbox, dir string) (Process, error)
	// WrittenBy returns the version of the runtime that wrote dir; empty if unknown.
	WrittenBy(dir string) string
}

// Preparer is a Checkpointer that can create a runtime before its checkpoint is known.
type Preparer interface {
	// StandbyVersion returns the version whose checkpoints a standby runtime can restore, as WrittenBy
	// names it. It is empty if the installed runtime cannot stand by.
	StandbyVersion() string
	// CreateStandby is like Start, but runs no program.
	CreateStandby(ctx context.Context, s Sandbox) (Process, error)
	// Assign gives a standby runtime the hostname and the limits of s, which is otherwise what
	// CreateStandby got. Restore then uses that runtime. The caller updates the cgroup.
	Assign(ctx context.Context, s Sandbox) error
}

// NetworkInspector is a Checkpointer that cannot save the networks of containers inside a sandbox.
type NetworkInspector interface {
	// HasNestedNetworks reports whether a sandbox has any. A checkpoint would damage them.
	HasNestedNetworks(ctx context.Context, id string) bool
}

// Differ is a driver that can export a sandbox's file changes.
type Differ interface {
	// Diff writes a sandbox's changes to its RootFS to path, as an OCI layer with whiteouts that is
	// suitable for Sandbox.Layer. It omits the paths that IsGenerated selects. The sandbox may be running
	// or frozen. Diff fails with layer.ErrTooLarge rather than write more than limit bytes.
	Diff(ctx context.Context, id, path string, limit int64) error
}

// Sandbox describes a sandbox to run. RootFS and Image are shared and read-only; all other paths are
// private to the sandbox.
type Sandbox struct {
	ID            string
	Dir           string // for the bundle and the writable layer
	RootFS        string
	NetNS         string // path of the network namespace
	ExecDir       string // another mount of Dir, if Dir is noexec: gVisor maps programs from its writable layer
	WritableBytes int64  // size limit of the writable layer
	Args          []string
	Env           []string
	Hostname      string
	Log           string // file that the runtime and the first program append to
	Layer         string // optional tar of an earlier generation's changes, applied over RootFS
	Files         []File // put over RootFS and Layer before the start
	OpenFiles     uint64 // per-process limit; 0 selects the driver's default
	Privileges    Privileges

	// Unnamed means that the hostname is set later: by Resizer.Resize if the driver can, or else by
	// the first program, which is trusted to drop that right before it starts another.
	Unnamed bool

	Mounts []Mount // host directories that the operator allows

	// Image is the ext4 file behind RootFS, shared like it, for a driver that builds a
	// virtual machine.
	Image string
	Disks []Disk // the volumes of a Machine
	// IdlePort, if set, is a TCP port of the first program, which reads nothing that is specific to the sandbox
	// until a client connects there. A driver may start that program once, and copy it.
	IdlePort int

	// The limits visible to the sandbox. Join enforces them, plus a Supervisor's headroom.
	MemBytes, MilliCPU, PIDs int64
	ShmBytes                 int64 // size of /dev/shm; 0: DefaultShmBytes
	// OneCore tells a Pinnable driver that the caller keeps the sandbox on one core.
	OneCore bool
	// Share lets a Sharer start or restore the sandbox copy-on-write. It then reads its checkpoint for as long
	// as it runs.
	Share bool

	// Join returns a command that starts inside the sandbox's cgroup.
	Join func(ctx context.Context, name string, args ...string) *exec.Cmd
}

// Privileges restricts a sandbox's programs.
type Privileges struct {
	Capabilities []string // names such as CAP_CHOWN; nil selects the container defaults
	NoNewPrivs   bool     // disables setuid bits and file capabilities
	// ReadOnlyRoot leaves only /tmp, /run and mounts writable. Layer and Files are then ignored, so RootFS
	// must be complete.
	ReadOnlyRoot bool
}

// Mount is a host directory mounted into a sandbox.
type Mount struct {
	Source   string // a directory of the host, without links in its path
	Target   string // a directory of RootFS
	ReadOnly bool
	NoExec   bool
}

// Options returns the mount's options for an OCI runtime configuration.
func (m Mount) Options() []string {
	options := []string{"bind", "private", "nosuid", "nodev"}
	if m.NoExec {
		options = append(options, "noexec")
	}
	if m.ReadOnly {
		return append(options, "ro")
	}
	return append(options, "rw")
}

// File is a small file or a directory that is added to a sandbox before it starts.
type File struct {
	Path string // without the leading slash
	Mode int64
	Data []byte
	Dir  bool
}

// IsGenerated reports whether the platform generates the path name, given without the leading slash, at
// every start. Such paths are not part of a sandbox's saved state.
func IsGenerated(name string) bool {
	switch name {
	case "etc/hostname", "etc/hosts", "etc/resolv.conf":
		return true
	}
	return name == "tmp/.paddock" || strings.HasPrefix(name, "tmp/.paddock/")
}

// Command is a program to execute in a running sandbox.
type Command struct {
	Args   []string
	Stdout io.Writer // nil discards the output
	Stderr io.Writer
}

// Status is the runtime's view of a sandbox.
type Status struct {
	ID      string
	Process Process // the kernel process; zero if there is none yet
	Running bool
}
