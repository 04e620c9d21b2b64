package admincmd

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/gpu"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// checkGPUs reports the cards that the cubelet would offer. A machine without NVIDIA's driver has no finding. Paddock runs
// without cards, so a check fails only if the operator has named their specification.
func checkGPUs(ctx context.Context, c config.Cubelet) (list []finding) {
	const (
		check    = "GPUs"
		generate = "install the NVIDIA Container Toolkit, and run `nvidia-ctk cdi generate --output /etc/cdi/nvidia.yaml`"
	)
	found, err := gpu.Discover(ctx, c.GPUSpec)
	_, noDriver := os.Stat(gpu.VersionFile)
	switch {
	case err != nil:
		return []finding{{Check: check, Needed: c.GPUSpec != "", Detail: err.Error(), Remedy: generate}}
	case len(found.Cards) > 0:
		list = append(list, newFinding(check, true, fmt.Sprintf("%d x %s", len(found.Cards), found.GPU), ""))
	case len(found.Skipped) == 0 && noDriver == nil && c.GPUSpec != gpu.Off:
		return []finding{{Check: check, Detail: "NVIDIA's driver is loaded, but no CDI specification lists a card", Remedy: generate}}
	}
	for _, why := range found.Skipped {
		list = append(list, finding{Check: check, Detail: "not offered: " + why})
	}
	if len(found.Cards) > 0 && slices.Contains(c.Drivers, host.DriverRunsc) {
		f := findingFromError("GPUs under gVisor", runsc.CheckGPUDriver(ctx, c.Runsc, found.Driver),
			"gVisor supports version "+found.Driver+" of NVIDIA's driver",
			"install a version that `"+c.Runsc+" nvproxy list-supported-drivers` prints")
		f.Needed = f.OK
		list = append(list, f)
	}
	return list
}
