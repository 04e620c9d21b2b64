package runtime

import (
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Capabilities says what a driver can do with the installed runtime, and how the cubelet must treat its sandboxes.
type Capabilities struct {
	host.DriverCapabilities // reported to the master

	HostMounts bool
	WarmPools  bool // Resize works
	Grows      bool // Resize also works while programs run
	// Machine is set for virtual machines. They get Image, Disks and Guest in place of the host's mounts, their
	// memory and CPUs are fixed at the start, and their own kernel counts their Usage.
	Machine bool
	// NoticesFullDisk is set if LimitEvents reports each write that the sandbox's disk has refused.
	NoticesFullDisk bool
	// OwnCgroup is set if the runtime creates a cgroup below the sandbox's and exposes it inside.
	OwnCgroup bool
	// FasterOnOneCore is set if pinning speeds up a sandbox that was started or resized with Sandbox.OneCore.
	FasterOnOneCore bool
	// Holds is set if Restore honors Sandbox.Hold.
	Holds bool
	// StandbyVersion names, as WrittenBy does, the checkpoints that a standby can restore. It is empty
	// if the runtime cannot stand by.
	StandbyVersion string

	// Outdated, if set, explains that a newer runtime would provide a missing feature.
	Outdated func(feature string) error
}

// Refuse returns fault.Unsupported for a feature that the driver lacks.
func (c Capabilities) Refuse(feature string) error {
	if c.Outdated != nil {
		return c.Outdated(feature)
	}
	return fault.New(fault.Unsupported, "the driver does not support %s; use another driver", feature)
}
