package cubelet

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/oci"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// driver is the interface that every runtime must implement for the cubelet.
type driver interface {
	runtime.Driver
	// Reclaim removes what an earlier process left, except the sandboxes that keep selects.
	Reclaim(ctx context.Context, keep func(id string) bool) error
	// Close releases the driver's own resources.
	Close() error
}

// driverKind is one row of driverKinds.
type driverKind struct {
	// open returns the driver. dir is for its state alone, has a short path, and
	// does not survive a reboot.
	open func(c *Cubelet, dir string) (driver, error)
	// setting is the configuration key to check when open fails.
	setting string
	// state is a glob, relative to dir, for the files that belong to sandboxes.
	state string
	// fixedSize is set if a warm sandbox must have the memory and the CPUs of the create that claims it.
	fixedSize bool
	// ownCgroup is set if the runtime creates a cgroup below the sandbox's and exposes it inside.
	ownCgroup bool
}

// driverKinds is the table of runtime drivers, by their names in package host.
var driverKinds = map[string]driverKind{
	host.DriverRunsc: {
		open:    openRunsc,
		setting: "cubelet.runsc", state: "*",
	},
	host.DriverOCI: {
		open:    func(c *Cubelet, dir string) (driver, error) { return oci.Open(c.cfg.Cubelet.Runc, dir) },
		setting: "cubelet.runc", state: "*/*", ownCgroup: true,
	},
	host.DriverMicroVM: {
		open:    openMicroVM,
		setting: "cubelet.microvm", state: "*", fixedSize: true,
	},
}

// checkPlatform returns an error if the configured gVisor platform cannot work on this machine.
func checkPlatform(cfg config.Cubelet) error {
	if cfg.RunscPlatform != "kvm" || !slices.Contains(cfg.Drivers, host.DriverRunsc) {
		return nil
	}
	if err := runsc.CheckKVM(); err != nil {
		return fault.Wrap(fault.BadConfig, err, "cubelet.runsc_platform is kvm, which this machine does not offer")
	}
	return nil
}

func openRunsc(c *Cubelet, dir string) (driver, error) {
	d, err := runsc.Open(c.cfg.Cubelet.Runsc, dir)
	if err != nil {
		return nil, err
	}
	d.Platform = c.cfg.Cubelet.RunscPlatform
	return d, nil
}

func openMicroVM(c *Cubelet, dir string) (driver, error) {
	return microvm.Open(c.cfg.Cubelet.MicroVM, dir, filepath.Join(c.dir, host.DriverMicroVM), c.log)
}

// isMachine reports whether s is a virtual machine: see runtime.Machine.
func (s *Instance) isMachine() bool {
	_, ok := s.driver.(runtime.Machine)
	return ok
}

// openDrivers opens the configured drivers and any others that journaled sandboxes use, because
// only a sandbox's own driver can remove it.
func (c *Cubelet) openDrivers() error {
	entries, _, err := c.journal.List()
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal")
	}
	neededBy := map[string]string{}
	for _, e := range entries {
		neededBy[e.Driver] = "sandbox " + e.ID
	}
	for _, name := range c.cfg.Cubelet.Drivers {
		neededBy[name] = "cubelet.drivers"
	}
	c.drivers = map[string]driver{}
	for name, who := range neededBy {
		kind, ok := driverKinds[name]
		if !ok {
			return fault.New(fault.BadConfig, "%s requires driver %q, which this version does not support", who, name)
		}
		if c.drivers[name], err = kind.open(c, filepath.Join(c.runDir, name)); errors.Is(err, fault.BadConfig) {
			return err
		} else if err != nil {
			return fault.Wrap(fault.ToolMissing, err, "%s requires driver %s: check %s", who, name, kind.setting)
		}
	}
	c.keepRuntime()
	return nil
}

// checkDriver returns fault.DriverMissing unless the operator has enabled the driver of e, and
// fault.Unsupported if that driver cannot run e.
func (c *Cubelet) checkDriver(e journal.Entry) error {
	l := c.cfg.Cubelet
	if slices.Contains(l.Drivers, e.Driver) {
		if d, ok := c.drivers[e.Driver].(runtime.Limited); ok {
			// The mounts and the layer have no paths yet, and only their presence matters.
			box := runtime.Sandbox{ID: e.ID, Mounts: make([]runtime.Mount, len(e.HostMounts)), Disks: make([]runtime.Disk, len(e.Volumes)), Layer: e.Snapshot}
			if e.Saved != nil {
				box.Layer = savedstate.LayerFile
			}
			return d.Check(box)
		}
		return nil
	}
	return fault.New(fault.DriverMissing, "sandbox %s requires driver %.64q, but host %s offers %s",
		e.ID, e.Driver, l.NodeID, strings.Join(l.Drivers, ", "))
}

// eachDriver calls do for every open driver and joins the errors.
func (c *Cubelet) eachDriver(do func(driver) error) (err error) {
	for _, d := range c.drivers {
		err = errors.Join(err, do(d))
	}
	return err
}

// DriverStateGlobs returns patterns, relative to the run directory, for the files that the drivers
// keep for sandboxes.
func DriverStateGlobs() (globs []string) {
	for name, kind := range driverKinds {
		globs = append(globs, filepath.Join(name, kind.state))
	}
	return globs
}
