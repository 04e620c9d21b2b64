package templatecmd

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// templateFlags are the flags that describe a template, whatever it is built from.
type templateFlags struct {
	r                               *client.FromImageRequest // receives the values
	envs, command, commandArgs, dns []string
	res                             client.ResourceSpec
	maximum                         client.ResourceLimit
	passwordIn, withCA              bool
	network                         cli.NetworkFlags
	gpu                             cli.GPUFlags
	probe                           func() (*client.Probe, error)
}

func (t *templateFlags) addTo(c *cobra.Command) {
	f, r := c.Flags(), t.r
	f.StringVar(&r.Alias, "alias", "", "stable name for the template")
	f.StringVar(&r.WritableLayerSize, "writable-layer-size", "1Gi", "writable disk space of each sandbox, such as 512Mi or 2g; the default unit is Gi")
	f.StringVar(&r.Driver, "driver", "", "runtime of the template's sandboxes: runsc, oci or microvm (default: the host's)")
	f.StringVar(&r.InstanceType, "instance-type", "", "instance type of the hosts (default cubebox)")
	f.StringSliceVar(&t.dns, "dns", nil, "DNS server of each sandbox; the network flags must allow connections to it")
	t.network.AddTo(c)
	f.IntSliceVar(&r.ExposedPorts, "expose-port", nil, "port that sandboxes expose")
	f.StringSliceVar(&r.DistributionScope, "node", nil, "host to distribute the template to (default: all healthy hosts)")
	f.StringVar(&r.Distribution, "distribution", "", "eager: copy the template to its hosts now; on_demand: hosts fetch it at first use and may evict it (default eager)")
	f.StringArrayVarP(&t.envs, "env", "e", nil, "environment variable NAME=VALUE, with the value exactly as written")
	f.StringArrayVar(&t.command, "cmd", nil, "start command that each sandbox runs")
	f.StringArrayVar(&t.commandArgs, "arg", nil, "argument of the start command")
	f.StringVar(&t.res.CPU, "cpu", "", "CPU of each sandbox, such as 2000m or 2 (default 1)")
	f.StringVar(&t.res.Mem, "memory", "", "memory of each sandbox, such as 1Gi; the default unit is Mi (default 512Mi)")
	f.StringVar(&t.maximum.CPU, "max-cpu", "", "most CPU that a create or resize may choose; --cpu is then only the default")
	f.StringVar(&t.maximum.Mem, "max-memory", "", "most memory that a create or resize may choose; --memory is then only the default")
	f.StringVar(&t.res.Shm, "shm-size", "", "size of /dev/shm in each sandbox, such as 256Mi or 1g; its files count toward the memory limit (default 64Mi)")
	t.gpu.AddTo(f, "0")
	f.StringVar(&r.RegistryUsername, "registry-username", "", "registry user name")
	f.StringVar(&r.RegistryPassword, "registry-password", "", "registry password; other users of this machine can see it, so prefer --registry-password-stdin")
	f.BoolVar(&t.passwordIn, "registry-password-stdin", false, "read the registry password from standard input")
	f.BoolVar(&t.withCA, "with-cube-ca", true, "add the egress proxy's certificates, if any, to the image")
	t.probe = probeFlags(f)
	f.IntVar(&r.Priority, "priority", 0, "queue priority, -100 to 100; higher priorities are built first")
}

// apply checks the flags and completes the request.
func (t *templateFlags) apply(a *cli.App, c *cobra.Command) error {
	r := t.r
	var err error
	if t.passwordIn {
		if r.RegistryPassword, err = a.ReadPassword(); err != nil {
			return err
		}
	}
	if err := errors.Join(cli.RequireUTF8("the registry password", r.RegistryPassword), cli.RequireUTF8("--cmd or --arg", slices.Concat(t.command, t.commandArgs)...)); err != nil {
		return err
	}
	o := client.ContainerOverride{Command: t.command, Args: t.commandArgs}
	for _, kv := range t.envs {
		k, v, err := cli.CutPair(kv)
		if err != nil {
			return fault.New(fault.InvalidInput, "--env %q: %v", kv, err)
		}
		o.Envs = append(o.Envs, client.KeyValue{Key: k, Value: v})
	}
	if t.res.GPU, err = t.gpu.Spec(); err != nil {
		return err
	}
	a.WarnUnitlessShm(t.res.Shm)
	if t.res != (client.ResourceSpec{}) {
		o.Resources = &t.res
	}
	if t.maximum != (client.ResourceLimit{}) {
		o.MaxResources = &t.maximum
	}
	if o.Probe, err = t.probe(); err != nil {
		return err
	}
	if len(t.dns) > 0 {
		o.DNS = &client.DNSConfig{Servers: t.dns}
	}
	r.Network = t.network.Config(a, c)
	if o.Resources != nil || o.MaxResources != nil || o.DNS != nil || o.Probe != nil || len(o.Envs)+len(t.command)+len(t.commandArgs) > 0 {
		r.Overrides = &o
	}
	if c.Flags().Changed("with-cube-ca") {
		r.WithCubeCA = &t.withCA
	}
	return nil
}

// probeFlags adds the flags of an HTTP readiness probe. The returned function yields the probe, or
// nil if none was given. Timing uses the server's defaults: a 30 s timeout, a 500 ms interval, one
// success.
func probeFlags(f *pflag.FlagSet) func() (*client.Probe, error) {
	port := f.Int("probe", 0, "port of an HTTP readiness probe; sandboxes and the template become ready only once it succeeds")
	path := f.String("probe-path", "/health", "path of the readiness probe; it must return a status from 200 to 399")
	return func() (*client.Probe, error) {
		switch {
		case f.Changed("probe"):
			return &client.Probe{Handler: client.ProbeHandler{HTTPGet: &client.HTTPGetProbe{Port: *port, Path: *path}}}, nil
		case f.Changed("probe-path"):
			return nil, fault.New(fault.InvalidInput, "--probe-path requires --probe")
		}
		return nil, nil
	}
}
