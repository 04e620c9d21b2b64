package oci

import (
	"context"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// CheckGPUDriver implements runtime.Driver. A container calls NVIDIA's driver itself, so every version works.
func (*Driver) CheckGPUDriver(context.Context, string) error { return nil }

// addDevices creates the devices in the container, and lets its cgroup open them and no others.
func addDevices(l *specs.Linux, devices []runtime.Device) {
	for _, d := range devices {
		node := d.Node(d.OnHost)
		l.Devices = append(l.Devices, node)
		l.Resources.Devices = append(l.Resources.Devices,
			specs.LinuxDeviceCgroup{Allow: true, Type: node.Type, Major: &node.Major, Minor: &node.Minor, Access: "rw"})
	}
}
