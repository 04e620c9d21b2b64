package spec

import (
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// checkNamedVolumes validates the volumes of a create request, which must not overlap each other
// or the sandbox's host mounts.
func checkNamedVolumes(list []client.NamedVolumeMount, hostMounts []*hostpb.HostMount) error {
	var taken []string
	for _, m := range hostMounts {
		taken = append(taken, m.GetTarget())
	}
	for i, m := range list {
		if err := sandbox.CheckVolumeName(m.Name); err != nil {
			return err
		}
		if m.Version != "" && !m.ReadOnly {
			return fault.New(fault.InvalidInput, "volume %s: a version can only be mounted with read_only", m.Name)
		}
		if m.SizeBytes != 0 && m.ReadOnly {
			return fault.New(fault.InvalidInput, "volume %s: a read-only mount cannot create its volume", m.Name)
		}
		if err := sandbox.CheckVolumeSize(m.SizeBytes); m.SizeBytes != 0 && err != nil {
			return err
		}
		if slices.ContainsFunc(list[:i], func(o client.NamedVolumeMount) bool { return o.Name == m.Name }) {
			return fault.New(fault.InvalidInput, "named_volumes lists volume %s twice", m.Name)
		}
		if m.Downloads != nil {
			if err := checkRecording(m, list[:i]); err != nil {
				return err
			}
			continue
		}
		at := sandbox.VolumeTarget(m.Path)
		if err := sandbox.CheckVolumePath(at, taken); err != nil {
			return err
		}
		taken = append(taken, at)
	}
	return nil
}

func checkRecording(m client.NamedVolumeMount, earlier []client.NamedVolumeMount) error {
	if m.Path != "" {
		return fault.New(fault.InvalidInput, "volume %s: a recording cannot have a path, because its sandbox must not see it", m.Name)
	}
	if downloadsOf(earlier) != nil {
		return fault.New(fault.InvalidInput, "volume %s: a sandbox can have only one recording", m.Name)
	}
	_, err := netpolicy.ParseDownloads(m.Downloads.Task, m.Downloads.Live)
	return err
}

// downloadsOf returns how the sandbox uses the recording among its volumes, or nil if it has none.
func downloadsOf(list []client.NamedVolumeMount) *hostpb.Downloads {
	for _, m := range list {
		if d := m.Downloads; d != nil {
			return &hostpb.Downloads{Task: d.Task, Live: d.Live}
		}
	}
	return nil
}

// NamedVolumes returns the volumes that a sandbox was created with, in the form of the API.
func NamedVolumes(s sandbox.Sandbox) (list []client.NamedVolumeMount) {
	for _, m := range s.Options.Volumes {
		list = append(list, client.NamedVolumeMount{
			Name: m.Name, Path: m.Path, ReadOnly: m.ReadOnly, Version: m.Version, Downloads: (*client.Downloads)(m.Downloads),
		})
	}
	return list
}

// Writable returns the mounts that make a sandbox the holder of their volumes.
func Writable(list []client.NamedVolumeMount) []client.NamedVolumeMount {
	return slices.DeleteFunc(slices.Clone(list), func(m client.NamedVolumeMount) bool { return m.ReadOnly })
}
