package hostpolicy

import (
	"cmp"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Recheck applies the rules of a create to a sandbox that another host has admitted.
func Recheck(cfg config.Cubelet, driver string, p *Privileges, mounts []HostMount, volumes []volume.Mount) error {
	var r hostpb.CreateSandboxRequest
	if p != nil {
		r.Privileges = &hostpb.Privileges{SetCapabilities: p.Set, Capabilities: p.Capabilities}
	}
	for _, m := range mounts {
		r.Mounts = append(r.Mounts, &hostpb.HostMount{Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly})
	}
	for _, v := range volumes {
		r.Volumes = append(r.Volumes, &hostpb.VolumeMount{VolumeId: v.ID, Target: v.Target, SizeBytes: v.Bytes})
	}
	_, privilegesErr := ParsePrivileges(cfg, driver, r.GetPrivileges())
	_, mountsErr := ParseHostMounts(cfg, r.GetMounts())
	_, volumesErr := ParseVolumes(r.GetVolumes(), mounts)
	return cmp.Or(privilegesErr, mountsErr, volumesErr)
}
