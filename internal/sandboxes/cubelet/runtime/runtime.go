// Package runtime defines the interface between the cubelet and its sandbox drivers.
//
// A driver only runs sandboxes; the caller manages networks, cgroups and the journal. Package runtimetest
// is the conformance suite. This package starts no processes, and never identifies one by its PID alone.
package runtime

import (
	"cmp"
	"context"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Usage is what a sandbox's own kernel has counted. An older one may report only the events.
type Usage struct {
	MemBytes, DiskBytes, Processes int64 `json:",omitempty"`
	PIDRefusals, OOMKills          int64 `json:",omitempty"`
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
	Files         []File // put over RootFS and Layer before the start; each directory precedes its entries
	TmpDir        string // with a read-only root: the directory of RootFS that /tmp leads to, if that is a link
	WorkDir       string // with a read-only root: a directory to add to RootFS, if that lacks it
	OpenFiles     uint64 // per-process limit; 0 selects the driver's default
	Privileges    Privileges

	// Throwaway says that Protect will not be called.
	Throwaway bool

	// TemporaryLayer lets the driver remove Layer as soon as it has read it.
	TemporaryLayer bool

	// Unnamed means that the hostname is set later: by Driver.Resize if the driver can, or else by
	// the first program, which is trusted to drop that right before it starts another.
	Unnamed bool

	Mounts []Mount // host directories that the operator allows
	GPU    GPU

	// Image is the ext4 file behind RootFS, shared like it, for a driver that builds a
	// virtual machine.
	Image string
	Disks []Disk // the volumes of a machine
	Guest string // a file that a machine runs in place of the image's Args[0]; optional
	// IdlePort, if set, is a TCP port of the first program, which reads nothing that is specific to the sandbox
	// until a client connects there. A driver may start that program once, and copy it.
	IdlePort int

	// The limits visible to the sandbox. Join enforces them, plus the driver's Headroom.
	MemBytes, MilliCPU, PIDs int64
	ShmBytes                 int64 // size of /dev/shm; 0: DefaultShmBytes
	// OneCore tells the driver that the caller keeps the sandbox on one core.
	OneCore bool
	// Hold keeps all programs but the first frozen after a restore, until Thaw. See Capabilities.Holds.
	Hold bool
	// Share lets the driver start or restore the sandbox copy-on-write. It then reads its checkpoint for as long
	// as it runs.
	Share bool

	// Join returns a command that starts inside the sandbox's cgroup.
	Join func(ctx context.Context, name string, args ...string) *exec.Cmd
}

// Disk is an ext4 image whose directory Dir a machine mounts at Target. The caller may close File after the start.
type Disk struct {
	File        *os.File
	Dir, Target string
	ReadOnly    bool // such disks come last, and never change
}

// Privileges restricts a sandbox's programs.
type Privileges struct {
	Capabilities []string // names such as CAP_CHOWN; nil selects the container defaults
	NoNewPrivs   bool     // disables setuid bits and file capabilities
	// ReadOnlyRoot leaves only /tmp, /run and mounts writable. Layer and Files are then ignored, so RootFS
	// must be complete.
	ReadOnlyRoot bool
	Tmpfs        []sandbox.Tmpfs
	MaxProcesses int64 // of the user's programs; 0: only Sandbox.PIDs applies
}

// ScratchDirs returns the directories of a read-only root that get a tmpfs, in the order of their mounts.
func (s Sandbox) ScratchDirs() []ScratchDir {
	return slices.DeleteFunc(s.defaultScratchDirs(), func(dir ScratchDir) bool {
		return slices.ContainsFunc(s.Privileges.Tmpfs, func(t sandbox.Tmpfs) bool { return t.Path == dir.Path })
	})
}

func (s Sandbox) defaultScratchDirs() []ScratchDir {
	run := ScratchDir{"/run", "mode=755"}
	switch tmp := (ScratchDir{cmp.Or(s.TmpDir, "/tmp"), "mode=1777"}); {
	case !s.Privileges.ReadOnlyRoot:
		return nil
	case tmp.Path == run.Path:
		return []ScratchDir{tmp}
	case s.TmpDir != "": // it may be below /run
		return []ScratchDir{run, tmp}
	default:
		return []ScratchDir{tmp, run}
	}
}

// ScratchDir is the mount point of a tmpfs, and the mount option for its mode.
type ScratchDir struct{ Path, Mode string }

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
	return name == "tmp/.paddock" || strings.HasPrefix(name, "tmp/.paddock/") // in sandboxes that 0.4.0 or earlier started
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
