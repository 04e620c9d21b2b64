package runsc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// CheckGPUDriver implements runtime.Driver.
func (d *Driver) CheckGPUDriver(ctx context.Context, version string) error {
	return CheckGPUDriver(ctx, d.binary, version)
}

// CheckGPUDriver returns an error unless a runsc program supports a version of NVIDIA's driver. The layout of the
// driver's calls changes between versions, so gVisor accepts only those that it knows.
func CheckGPUDriver(ctx context.Context, binary, version string) error {
	out, err := child.Command(ctx, binary, "nvproxy", "list-supported-drivers").Output()
	if err != nil {
		return fmt.Errorf("runsc nvproxy list-supported-drivers: %w", err)
	}
	if !slices.Contains(strings.Fields(string(out)), version) {
		return fmt.Errorf("gVisor does not support version %s of NVIDIA's driver", version)
	}
	return nil
}

// gpuDevices returns the nodes that gVisor's own kernel creates. It opens the host's by their paths.
func gpuDevices(s runtime.Sandbox) (nodes []specs.LinuxDevice) {
	for _, d := range s.GPU.Devices {
		nodes = append(nodes, d.Node(d.Declared))
	}
	return nodes
}

// HoldsGPU implements runtime.Driver. The sandbox's kernel keeps a descriptor of the host's device for as long as
// anything inside has that device open or mapped.
func (d *Driver) HoldsGPU(_ context.Context, id string) (bool, error) {
	s, ok, err := d.read(id)
	if !ok {
		return false, errors.Join(err, fmt.Errorf("sandbox %s has no runtime state", id))
	}
	dir := fmt.Sprintf("/proc/%d/fd", s.Sandbox.PID)
	descriptors, err := os.ReadDir(dir)
	return slices.ContainsFunc(descriptors, func(fd os.DirEntry) bool {
		link := filepath.Join(dir, fd.Name())
		if target, _ := os.Readlink(link); !strings.HasPrefix(filepath.Base(target), "nvidia") {
			return false // This includes a descriptor that was closed meanwhile.
		}
		info, err := os.Stat(link)
		return err == nil && info.Mode()&os.ModeCharDevice != 0
	}), err
}
