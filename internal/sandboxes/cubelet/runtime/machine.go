package runtime

import (
	"context"
	"os"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Machine is a driver of virtual machines. They get Image and Disks in place of the host's mounts, and their
// memory and CPUs are fixed when they start.
type Machine interface {
	// Overhead returns the memory that a sandbox takes on the host beyond its limit.
	Overhead(memBytes int64) int64
	// Forget drops what the driver has prepared from a Sandbox.Image.
	Forget(image string)
	// Crashed reports whether s has ended although its first program had not.
	Crashed(s Sandbox) bool
	// Unstall continues a sandbox that the host's full disk has stopped. Call it periodically.
	Unstall(ctx context.Context, id string)
	// Stalled returns fault.DiskFull if a sandbox was stopped when the driver last looked.
	Stalled(id string) error
}

// Disk is an ext4 image whose directory Dir a Machine mounts at Target. The caller may close File after the start.
type Disk struct {
	File        *os.File
	Dir, Target string
}

// Limited is a driver that cannot run every sandbox, or whose features depend on the installed runtime.
type Limited interface {
	// Check returns fault.Unsupported if the driver cannot run s.
	Check(s Sandbox) error
	// Lacks returns fault.Unsupported, naming the feature, if the runtime cannot save or prepare sandboxes.
	Lacks(feature string) error
}

// Lacks is Limited.Lacks for any driver.
func Lacks(d Driver, feature string) error {
	if limited, ok := d.(Limited); ok {
		return limited.Lacks(feature)
	}
	return nil
}

// Holder is a Checkpointer and Freezer that lets the caller configure a restored sandbox's first program before
// any other continues.
type Holder interface {
	// RestoreHeld is Restore, but the other programs stay frozen until Thaw.
	RestoreHeld(ctx context.Context, s Sandbox, dir string) (Process, error)
}

// Portable is a Checkpointer whose images other hosts can restore.
type Portable interface {
	// Versions and CPUFeatures describe what this host offers.
	Versions() []string
	CPUFeatures() []string
	// Needs returns what the image in dir requires of them.
	Needs(dir string) host.Needs
}
