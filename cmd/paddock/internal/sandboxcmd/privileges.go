package sandboxcmd

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// privilegeFlags are the flags for a sandbox's security context and host mounts.
type privilegeFlags struct {
	add, drop, mounts    []string
	noNewPrivs, readOnly bool
}

func (p *privilegeFlags) addTo(c *cobra.Command) {
	f := c.Flags()
	f.StringSliceVar(&p.add, "cap-add", nil, "add a capability, such as NET_ADMIN; the host's operator must allow it")
	f.StringSliceVar(&p.drop, "cap-drop", nil, "drop a capability; ALL drops all of them before --cap-add applies")
	f.BoolVar(&p.noNewPrivs, "no-new-privs", false, "prevent programs from gaining privileges through setuid bits or file capabilities")
	f.BoolVar(&p.readOnly, "read-only", false, "make everything read-only except /tmp, /run and mounts")
	f.StringSliceVar(&p.mounts, "mount", nil, "mount a host directory, as SOURCE:TARGET or SOURCE:TARGET:ro; the host's operator must allow it")
}

// apply sets the flags' values on the request's first container.
func (p *privilegeFlags) apply(r *client.SandboxCreateRequest) error {
	var c client.Container
	if len(p.add)+len(p.drop) > 0 || p.noNewPrivs || p.readOnly {
		c.Security = &client.SecurityContext{NoNewPrivs: p.noNewPrivs, ReadonlyRootfs: p.readOnly}
		if len(p.add)+len(p.drop) > 0 {
			c.Security.Capabilities = &client.Capabilities{Add: p.add, Drop: p.drop}
		}
	}
	for _, m := range p.mounts {
		parts := strings.Split(m, ":")
		if len(parts) < 2 || len(parts) > 3 || len(parts) == 3 && parts[2] != "ro" && parts[2] != "rw" {
			return fault.New(fault.InvalidInput, "--mount %.200q: write it as SOURCE:TARGET, or SOURCE:TARGET:ro", m)
		}
		c.VolumeMounts = append(c.VolumeMounts, client.VolumeMount{HostPath: parts[0], ContainerPath: parts[1], ReadOnly: len(parts) == 3 && parts[2] == "ro"})
	}
	if c.Security == nil && c.VolumeMounts == nil {
		return nil
	}
	if len(r.Containers) == 0 {
		r.Containers = []client.Container{{}}
	}
	r.Containers[0].Security, r.Containers[0].VolumeMounts = c.Security, c.VolumeMounts
	return nil
}
