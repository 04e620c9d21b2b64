package cubelet

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/cubelet/microvm"
	"github.com/paddock-dev/paddock/internal/cubelet/oci"
	"github.com/paddock-dev/paddock/internal/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

// driver is what the cubelet needs of every runtime.
type driver interface {
	runtime.Driver
	// Reclaim removes what an earlier process left, but for sandboxes to keep.
	Reclaim(ctx context.Context, keep func(id string) bool) error
	// Close gives back what the driver itself has.
	Close() error
}

// driverKind is one row of driverKinds.
type driverKind struct {
	// open returns the driver. dir is for its state alone, has a short path, and
	// does not survive a reboot.
	open func(cfg config.Cubelet, dir string) (driver, error)
	// setting is the configuration key to check when open fails.
	setting string
	// state matches, below dir, the files that belong to sandboxes: see Leftovers.
	state string
	// warm: a sandbox can be started ahead, and be given its hostname and memory
	// limit afterwards.
	warm bool
	// ownCgroup: the runtime makes a cgroup below the sandbox's, and shows it inside.
	ownCgroup bool
	// check, if set, refuses what the driver cannot run, before anything is made.
	check func(entry) error
}

// driverKinds is the table of runtime drivers, by their names in package host.
var driverKinds = map[string]driverKind{
	host.DriverRunsc: {
		open:    func(cfg config.Cubelet, dir string) (driver, error) { return runsc.Open(cfg.Runsc, dir) },
		setting: "cubelet.runsc", state: "*", warm: true,
	},
	host.DriverOCI: {
		open:    func(cfg config.Cubelet, dir string) (driver, error) { return oci.Open(cfg.Runc, dir) },
		setting: "cubelet.runc", state: "*/*", warm: true, ownCgroup: true,
	},
	host.DriverMicroVM: {
		open:    func(cfg config.Cubelet, dir string) (driver, error) { return microvm.Open(cfg.MicroVM, dir) },
		setting: "cubelet.microvm", state: "*", check: checkMicroVM,
	},
}

// checkMicroVM describes e before its mounts and layer have paths: only their
// presence matters.
func checkMicroVM(e entry) error {
	may, _ := e.Privileges.runtimePrivileges()
	return microvm.Check(runtime.Sandbox{
		ID: e.ID, MemBytes: e.Resources.MemBytes, Privileges: may, Mounts: make([]runtime.Mount, len(e.HostMounts)), Layer: e.Snapshot,
	})
}

// recordedDriver is the driver of a journal entry or snapshot on disk. Records
// older than the field have none, and were all made by runsc.
func recordedDriver(name string) string { return cmp.Or(name, host.DriverRunsc) }

// openDrivers opens the drivers that the host offers, and those that it no
// longer offers but still has sandboxes of: only its driver can remove one.
func (c *Cubelet) openDrivers() error {
	entries, _, err := c.journal.list()
	if err != nil {
		return fault.Wrap(fault.DataDir, err, "journal")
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
			return fault.New(fault.BadConfig, "%s names driver %q, which this version does not have", who, name)
		}
		if c.drivers[name], err = kind.open(c.cfg.Cubelet, filepath.Join(c.run, name)); err != nil {
			return fault.Wrap(fault.ToolMissing, err, "%s names driver %s: %s", who, name, kind.setting)
		}
	}
	return nil
}

// offers returns fault.DriverMissing unless the operator allows e's driver to
// start sandboxes, and fault.Unsupported if that driver cannot run e.
func (c *Cubelet) offers(e entry) error {
	l := c.cfg.Cubelet
	if slices.Contains(l.Drivers, e.Driver) {
		if check := driverKinds[e.Driver].check; check != nil {
			return check(e)
		}
		return nil
	}
	return fault.New(fault.DriverMissing, "sandbox %s needs driver %.64q, and host %s offers %s",
		e.ID, e.Driver, l.NodeID, strings.Join(l.Drivers, ", "))
}

// eachDriver calls do for every open driver and joins the errors.
func (c *Cubelet) eachDriver(do func(driver) error) (err error) {
	for _, d := range c.drivers {
		err = errors.Join(err, do(d))
	}
	return err
}
