package host

import (
	"cmp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Names of the runtime drivers, as requests and the configuration spell them.
const (
	DriverRunsc   = "runsc"
	DriverOCI     = "oci"
	DriverMicroVM = "microvm"
)

// Drivers returns the name of every runtime driver.
func Drivers() []string { return []string{DriverRunsc, DriverOCI, DriverMicroVM} }

// CheckDriver returns fault.InvalidInput unless name is a driver or empty,
// which leaves the choice to the host.
func CheckDriver(name string) error {
	if name == "" || slices.Contains(Drivers(), name) {
		return nil
	}
	return fault.New(fault.InvalidInput, "driver %.64q: must be one of %s", name, strings.Join(Drivers(), ", "))
}

// OfferedDrivers returns the host's drivers. A cubelet that reports none predates driver selection and
// offers runsc.
func (r *Registration) OfferedDrivers() []string {
	if len(r.Drivers) == 0 {
		return []string{DriverRunsc}
	}
	return r.Drivers
}

// Offers reports whether the host can serve a request for driver; empty: any.
func (r *Registration) Offers(driver string) bool {
	return driver == "" || slices.Contains(r.OfferedDrivers(), driver)
}

// MicroVMRuntimePrefix begins the microvm driver's names in Restore.Runtimes. A host lists one only if
// that driver can save state, which an older cubelet or QEMU cannot.
const MicroVMRuntimePrefix = DriverMicroVM + "-"

// Runtimes returns the runtimes of a driver whose memory images the host can restore.
func (r *Registration) Runtimes(driver string) (names []string) {
	if r.Restore == nil {
		return nil
	}
	for _, name := range r.Restore.Runtimes {
		owner := DriverRunsc
		if strings.HasPrefix(name, MicroVMRuntimePrefix) {
			owner = DriverMicroVM
		}
		if owner == driver {
			names = append(names, name)
		}
	}
	return names
}

// MemoryNeeds returns what memory that a driver saves on the host requires of others. r.Restore must be set.
func (r *Registration) MemoryNeeds(driver string) Needs {
	n := Needs{Arch: r.Restore.Arch}
	if runtimes := r.Runtimes(driver); len(runtimes) == 1 {
		n.Runtime = runtimes[0]
	}
	for _, name := range r.Restore.CPUFeatures {
		if strings.Contains(name, ":") == (driver == DriverMicroVM) { // such as kvm:avx2
			n.CPUFeatures = append(n.CPUFeatures, name)
		}
	}
	return n
}

// SavesMemory reports whether a driver can save a sandbox's memory on the host.
func (r *Registration) SavesMemory(driver string) bool {
	return driver == DriverRunsc || len(r.Runtimes(driver)) > 0
}

// CanPause reports whether a driver can save and restore at least a sandbox's files on the host; empty:
// its default driver.
func (r *Registration) CanPause(driver string) bool {
	driver = cmp.Or(driver, r.DefaultDriver)
	return driver != DriverMicroVM || r.SavesMemory(driver)
}

// UpgradeAdvice tells how a host gains the abilities that its driver lacks.
const UpgradeAdvice = "upgrade older cubelets, and for microVMs install QEMU 10 or newer"

// AllowedCapabilities returns the capabilities that sandboxes may add under a driver with a kernel of
// its own. Hosts do not report those of other drivers.
func (r *Registration) AllowedCapabilities(driver string) []string {
	switch driver {
	case DriverRunsc:
		return r.RunscCapabilities
	case DriverMicroVM:
		return r.MicroVMCapabilities
	}
	return nil
}
