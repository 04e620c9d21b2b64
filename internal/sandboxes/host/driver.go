package host

import (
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

// MicroVMRuntimePrefix begins the microvm driver's names in Restore.Runtimes.
const MicroVMRuntimePrefix = DriverMicroVM + "-"

// UpgradeAdvice tells how a host gains the abilities that its driver lacks.
const UpgradeAdvice = "use another driver, or for microVMs install QEMU 10 or newer"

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
