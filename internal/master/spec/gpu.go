package spec

import (
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// GPU returns the cards that a sandbox asks for: the request's, else the template's, else none.
func GPU(t *client.ContainerOverride, requested []client.Container) (gpu client.GPUSpec) {
	if t != nil && t.Resources != nil && t.Resources.GPU != nil {
		gpu = *t.Resources.GPU
	}
	for _, c := range requested {
		if c.Resources != nil && c.Resources.GPU != nil {
			gpu = *c.Resources.GPU
		}
	}
	return gpu
}

// CheckTemplateGPU refuses a template whose own settings exclude its cards.
func CheckTemplateGPU(t *client.ContainerOverride, driver string) error {
	privileges, _ := Privileges(TemplateSecurity(t)) // CheckSecurity reports invalid ones.
	return checkGPUUse(GPU(t, nil), driver, privileges)
}

// checkGPUUse refuses cards for a sandbox whose driver or privileges exclude them.
func checkGPUUse(gpu client.GPUSpec, driver string, privileges *hostpb.Privileges) error {
	switch {
	case gpu.Count == 0:
	case driver == host.DriverMicroVM:
		return host.RefuseGPU("a microVM cannot have a GPU", "use the driver runsc or oci")
	case slices.Contains(privileges.GetCapabilities(), "CAP_SYS_ADMIN"):
		return host.RefuseGPU("a sandbox with a GPU cannot have CAP_SYS_ADMIN, so it cannot run Docker",
			"run the program that needs the GPU in the sandbox itself, and not in a nested container")
	}
	return nil
}
