package host

import (
	"cmp"
	"slices"
	"strings"
)

// DriverCapabilities is what a driver can do on one host, as far as that affects placement.
type DriverCapabilities struct {
	SavesFiles  bool `json:"saves_files,omitempty"`  // it can save files, for pauses, snapshots and commits
	SavesMemory bool `json:"saves_memory,omitempty"` // it can save memory too
	Volumes     bool `json:"volumes,omitempty"`      // it can mount volumes

	ReadOnlyVolumes bool `json:"read_only_volumes,omitempty"` // it can mount stored versions of volumes
	IdlePause       bool `json:"idle_pause,omitempty"`        // it supports idle pauses
}

// CapabilitiesOf returns the capabilities of a driver; empty: of the host's default.
func (r *Registration) CapabilitiesOf(driver string) DriverCapabilities {
	driver = cmp.Or(driver, r.DefaultDriver, DriverRunsc)
	if reported, ok := r.DriverCapabilities[driver]; ok {
		return reported
	}
	// Cubelets up to 0.3.0 report none.
	memory := driver == DriverRunsc || len(r.releasedRuntimes(driver)) > 0
	return DriverCapabilities{SavesFiles: memory || driver != DriverMicroVM, SavesMemory: memory, Volumes: slices.Contains(r.VolumeDrivers, driver)}
}

// MemoryNeeds returns what memory that a driver saves on the host requires of others. r.Restore must be set.
func (r *Registration) MemoryNeeds(driver string) Needs {
	if reported, ok := r.Restore.Saves[driver]; ok {
		return reported
	}
	// Cubelets up to 0.3.0 report only the lists for all drivers.
	n := Needs{Arch: r.Restore.Arch}
	if runtimes := r.releasedRuntimes(driver); len(runtimes) == 1 {
		n.Runtime = runtimes[0]
	}
	for _, name := range r.Restore.CPUFeatures {
		if strings.Contains(name, ":") == (driver == DriverMicroVM) { // such as kvm:avx2
			n.CPUFeatures = append(n.CPUFeatures, name)
		}
	}
	return n
}

// releasedRuntimes picks a driver's names from Restore.Runtimes.
func (r *Registration) releasedRuntimes(driver string) (names []string) {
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
