package runsc

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Versions lists the versions whose memory images the driver can restore.
func (d *Driver) Versions() []string {
	versions, _ := d.store.Versions() // what cannot be listed cannot be used
	versions = append(slices.DeleteFunc(versions, d.store.isBanned), d.InstalledVersion())
	slices.Sort(versions)
	return slices.Compact(versions)
}

// InstalledVersion returns the version on which new sandboxes start.
func (d *Driver) InstalledVersion() string { return Needs(d.build.Version) }

// CPUFeatures lists the features that gVisor records in a memory image and requires for its restore.
// It is empty if runsc does not report them.
func (d *Driver) CPUFeatures() []string {
	d.readFeatures.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if out, err := exec.CommandContext(ctx, d.binary, "cpu-features").Output(); err == nil {
			d.features = strings.Fields(strings.ReplaceAll(string(out), ",", " "))
		}
	})
	return d.features
}

// Needs implements runtime.Driver.
func (d *Driver) Needs(dir string) host.Needs {
	return host.Needs{Runtime: Needs(d.WrittenBy(dir)), CPUFeatures: d.CPUFeatures()}
}

// CheckVersion fails if memory with a recorded version is known not to load, because the version is banned or missing.
func (d *Driver) CheckVersion(recorded string) error {
	switch version := Needs(recorded); {
	case d.store.isBanned(version):
		return host.RuntimeRetired(version)
	case host.IsOwnRunsc(version) && version != d.InstalledVersion() && d.store.Path(version) == "":
		return &fault.Error{
			Code: fault.MemoryIncompatible, Message: "this host lacks runtime " + version + ", which has saved the memory",
			Remedy: "the files remain: use `paddock sandbox resume --files-only`, or commit a snapshot to a template",
		}
	}
	return nil
}
