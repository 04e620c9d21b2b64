package hostpolicy

import (
	"cmp"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// ParseVolumes validates the volumes of a sandbox, which must not overlap its host mounts.
func ParseVolumes(list []*hostpb.VolumeMount, hostMounts []HostMount) (parsed []volume.Mount, err error) {
	if len(list) > sandbox.MaxVolumes {
		return nil, fault.New(fault.InvalidInput, "%d volumes exceed the limit of %d", len(list), sandbox.MaxVolumes)
	}
	var taken []string
	for _, m := range hostMounts {
		taken = append(taken, m.Target)
	}
	for _, v := range list {
		m := volume.Mount{ID: v.GetVolumeId(), Target: sandbox.VolumeTarget(v.GetTarget()), Bytes: v.GetSizeBytes(), Create: v.GetCreate(), MinVersion: v.GetMinVersion()}
		if err := cmp.Or(sandbox.CheckVolumeID(m.ID), sandbox.CheckVolumeSize(m.Bytes)); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(parsed, func(o volume.Mount) bool { return o.ID == m.ID }) {
			return nil, fault.New(fault.InvalidInput, "volume %s is listed twice", m.ID)
		}
		parsed = append(parsed, m)
		if m.Target == "" { // CheckDownloads decides whether that is allowed.
			continue
		}
		if err := sandbox.CheckVolumePath(m.Target, taken); err != nil {
			return nil, err
		}
		taken = append(taken, m.Target)
	}
	return parsed, nil
}

// ParseDownloads converts and validates a sandbox's use of a recording, which may be nil.
func ParseDownloads(d *hostpb.Downloads, writable []volume.Mount, readOnly []volume.ReadOnly) (parsed *netpolicy.Downloads, err error) {
	if d != nil {
		parsed, err = netpolicy.ParseDownloads(d.GetTask(), d.GetLive())
	}
	return parsed, cmp.Or(err, CheckDownloads(parsed, writable, readOnly))
}

// CheckDownloads requires one volume without a target if the sandbox has a recording, and none otherwise.
func CheckDownloads(d *netpolicy.Downloads, writable []volume.Mount, readOnly []volume.ReadOnly) error {
	hidden := len(slices.DeleteFunc(slices.Clone(writable), func(m volume.Mount) bool { return m.Target != "" })) +
		len(slices.DeleteFunc(slices.Clone(readOnly), func(m volume.ReadOnly) bool { return m.Target != "" }))
	switch {
	case d == nil && hidden == 0:
		return nil
	case d == nil || hidden != 1:
		return fault.New(fault.InvalidInput, "%d volumes have no path: a recording must have none, and every other volume needs one", hidden)
	}
	_, err := netpolicy.ParseDownloads(d.Task, nil) // The name becomes that of a file, and may come from another host.
	return err
}

// ParseReadOnlyVolumes converts and validates the read-only volumes of a sandbox.
func ParseReadOnlyVolumes(list []*hostpb.ReadOnlyVolume, hostMounts []HostMount, writable []volume.Mount) (parsed []volume.ReadOnly, _ error) {
	for _, v := range list {
		parsed = append(parsed, volume.ReadOnly{ID: v.GetVolumeId(), Version: v.GetVersion(), Target: sandbox.VolumeTarget(v.GetTarget())})
	}
	return parsed, CheckReadOnlyVolumes(parsed, hostMounts, writable)
}

// CheckReadOnlyVolumes applies the rules of ParseVolumes to all volumes of a sandbox.
func CheckReadOnlyVolumes(list []volume.ReadOnly, hostMounts []HostMount, writable []volume.Mount) error {
	var all []*hostpb.VolumeMount
	for _, m := range writable {
		all = append(all, &hostpb.VolumeMount{VolumeId: m.ID, Target: m.Target, SizeBytes: m.Bytes})
	}
	for _, m := range list {
		if err := sandbox.CheckVolumeVersion(m.Version); err != nil {
			return err
		}
		all = append(all, &hostpb.VolumeMount{VolumeId: m.ID, Target: m.Target, SizeBytes: sandbox.MinVolumeBytes})
	}
	_, err := ParseVolumes(all, hostMounts)
	return err
}
