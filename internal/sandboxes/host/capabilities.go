package host

import (
	"cmp"
)

// DriverCapabilities is what a driver can do on one host, as far as that affects placement.
type DriverCapabilities struct {
	SavesFiles  bool `json:"saves_files,omitempty"`  // it can save files, for pauses, snapshots and commits
	SavesMemory bool `json:"saves_memory,omitempty"` // it can save memory too
	Volumes     bool `json:"volumes,omitempty"`      // it can mount volumes

	ReadOnlyVolumes bool `json:"read_only_volumes,omitempty"` // it can mount stored versions of volumes
	IdlePause       bool `json:"idle_pause,omitempty"`        // it supports idle pauses
	Downloads       bool `json:"downloads,omitempty"`         // the host can record and replay its sandboxes' downloads
	GPUs            bool `json:"gpus,omitempty"`              // it can give sandboxes the host's cards
}

// CapabilitiesOf returns the capabilities of a driver; empty: of the host's default.
func (r *Registration) CapabilitiesOf(driver string) DriverCapabilities {
	return r.DriverCapabilities[cmp.Or(driver, r.DefaultDriver, DriverRunsc)]
}

// MemoryNeeds returns what memory that a driver saves on the host requires of others. r.Restore must be set.
func (r *Registration) MemoryNeeds(driver string) Needs {
	if reported, ok := r.Restore.Saves[driver]; ok {
		return reported
	}
	return Needs{Arch: r.Restore.Arch}
}
