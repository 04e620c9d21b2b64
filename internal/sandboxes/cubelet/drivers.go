package cubelet

import (
	"errors"
	"log/slog"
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
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// driverKind is one row of driverKinds.
type driverKind struct {
	// open returns the driver. dir is for its state alone, has a short path, and
	// does not survive a reboot.
	open func(env *environment, dir string) (runtime.Driver, error)
	// setting is the configuration key to check when open fails.
	setting string
	// state is a glob, relative to dir, for the files that belong to sandboxes.
	state string
}

// driverKinds is the table of runtime drivers, by their names in package host.
var driverKinds = map[string]driverKind{
	host.DriverRunsc: {
		open:    openRunsc,
		setting: "cubelet.runsc", state: "*",
	},
	host.DriverOCI: {
		open:    func(env *environment, dir string) (runtime.Driver, error) { return oci.Open(env.cfg.Cubelet.Runc, dir) },
		setting: "cubelet.runc", state: "*/*",
	},
	host.DriverMicroVM: {
		open:    openMicroVM,
		setting: "cubelet.microvm", state: "*",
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

func openRunsc(env *environment, dir string) (runtime.Driver, error) {
	d, err := runsc.Open(env.cfg.Cubelet.Runsc, dir)
	if err != nil {
		return nil, err
	}
	d.Platform = env.cfg.Cubelet.RunscPlatform
	if err := d.UseStore(runtimeStore(env.dir), room.MinFree); err != nil {
		env.log.Warn("failed to keep a copy of runsc, which saved memory needs after an upgrade; the next start retries",
			slog.String("error", err.Error()))
	}
	return d, nil
}

func openMicroVM(env *environment, dir string) (runtime.Driver, error) {
	return microvm.Open(env.cfg.Cubelet.MicroVM, dir, filepath.Join(env.dir, host.DriverMicroVM), env.prepared, env.log)
}

// capabilities returns none for a driver that is not open.
func (env *environment) capabilities(driver string) runtime.Capabilities {
	if d, ok := env.drivers[driver]; ok {
		return d.Capabilities()
	}
	return runtime.Capabilities{}
}

// openDrivers opens the configured drivers and any others that journaled sandboxes use, because
// only a sandbox's own driver can remove it.
func (env *environment) openDrivers() error {
	entries, _, err := env.journal.List()
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal")
	}
	neededBy := map[string]string{}
	for _, e := range entries {
		neededBy[e.Driver] = "sandbox " + e.ID
	}
	for _, name := range env.cfg.Cubelet.Drivers {
		neededBy[name] = "cubelet.drivers"
	}
	env.drivers = map[string]runtime.Driver{}
	for name, who := range neededBy {
		kind, ok := driverKinds[name]
		if !ok {
			return fault.New(fault.BadConfig, "%s requires driver %q, which this version does not support", who, name)
		}
		env.drivers[name], err = kind.open(env, filepath.Join(env.runDir, name))
		if errors.Is(err, fault.BadConfig) || errors.Is(err, fault.ToolMissing) {
			return err // it already names its cause and its remedy
		} else if err != nil {
			return fault.Wrap(fault.ToolMissing, err, "%s requires driver %s: check %s", who, name, kind.setting)
		}
	}
	return nil
}

// checkDriver returns fault.DriverMissing unless the operator has enabled the driver of e, and
// fault.Unsupported if that driver cannot run e.
func (env *environment) checkDriver(e journal.Entry) error {
	l := env.cfg.Cubelet
	switch can := env.capabilities(e.Driver); {
	case !slices.Contains(l.Drivers, e.Driver):
		return fault.New(fault.DriverMissing, "sandbox %s requires driver %.64q, but host %s offers %s",
			e.ID, e.Driver, l.NodeID, strings.Join(l.Drivers, ", "))
	case len(e.HostMounts) > 0 && !can.HostMounts:
		return fault.New(fault.Unsupported,
			"sandbox %s: driver %s cannot mount host directories: copy the files into the sandbox, or use another driver", e.ID, e.Driver)
	case e.IdlePause > 0 && !can.IdlePause:
		return can.Refuse("idle pauses")
	case len(e.Volumes) > 0 && !can.Volumes:
		return can.Refuse("volumes")
	case len(e.ReadOnlyVolumes) > 0 && !can.ReadOnlyVolumes:
		return can.Refuse("read-only volumes")
	case (e.Snapshot != "" || e.Saved != nil) && !can.SavesFiles:
		return can.Refuse("starts from saved state")
	case e.Resources.GPUs > 0:
		return env.gpus.check(e.Driver)
	}
	return nil
}

// eachDriver calls do for every open driver and joins the errors.
func (env *environment) eachDriver(do func(runtime.Driver) error) (err error) {
	for _, d := range env.drivers {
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
