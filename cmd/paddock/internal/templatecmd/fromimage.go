package templatecmd

import (
	"errors"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

func fromImageCommand(a *cli.App) *cobra.Command {
	var r client.FromImageRequest
	var envs, command, commandArgs []string
	var res client.ResourceSpec
	var detach, passwordIn, withCA bool
	var dns []string
	var network cli.NetworkFlags
	var probe func() (*client.Probe, error)
	var envd string
	c := &cobra.Command{
		Use: "create-from-image", Short: "Build a template from a container image", Args: cli.Args(0, 0),
		Example: `  paddock tpl create-from-image --image registry.example/app:1 --alias app
  paddock tpl create-from-image --image registry.example/app:1 --cpu 2 --memory 1Gi --detach`,
		RunE: func(c *cobra.Command, _ []string) error {
			if r.SourceImageRef == "" {
				return fault.New(fault.InvalidInput, "--image is missing")
			}
			var err error
			if passwordIn {
				if r.RegistryPassword, err = a.ReadPassword(); err != nil {
					return err
				}
			}
			if err := errors.Join(cli.RequireUTF8("the registry password", r.RegistryPassword), cli.RequireUTF8("--cmd or --arg", slices.Concat(command, commandArgs)...)); err != nil {
				return err
			}
			o := client.ContainerOverride{Command: command, Args: commandArgs}
			for _, kv := range envs {
				k, v, err := cli.CutPair(kv)
				if err != nil {
					return fault.New(fault.InvalidInput, "--env %q: %v", kv, err)
				}
				o.Envs = append(o.Envs, client.KeyValue{Key: k, Value: v})
			}
			a.WarnUnitlessShm(res.Shm)
			if res != (client.ResourceSpec{}) {
				o.Resources = &res
			}
			if o.Probe, err = probe(); err != nil {
				return err
			}
			if len(dns) > 0 {
				o.DNS = &client.DNSConfig{Servers: dns}
			}
			r.Network = network.Config(a, c)
			if o.Resources != nil || o.DNS != nil || o.Probe != nil || len(o.Envs)+len(command)+len(commandArgs) > 0 {
				r.Overrides = &o
			}
			if c.Flags().Changed("with-cube-ca") {
				r.WithCubeCA = &withCA
			}
			if envd != "" {
				b, err := os.ReadFile(envd)
				if err != nil {
					return fault.Wrap(fault.InvalidInput, err, "--envd")
				}
				r.Envd = string(b)
			}
			r.RequestID = id.New("cli-")
			return a.WithClient(func(api *client.Client) error {
				j, err := api.CreateTemplateFromImage(c.Context(), r)
				if err != nil {
					return err
				}
				if !detach {
					return watchJob(c.Context(), a, api, j.JobID)
				}
				return a.Show(j, func(w io.Writer) { printJob(w, j) })
			})
		},
	}
	f := c.Flags()
	f.StringVar(&r.SourceImageRef, "image", "", "image reference (required)")
	f.StringVar(&r.Alias, "alias", "", "stable name for the template")
	f.StringVar(&r.DisplayName, "name", "", "same as --alias")
	f.StringVar(&r.WritableLayerSize, "writable-layer-size", "1Gi", "writable disk space of each sandbox, such as 512Mi or 2g; the default unit is Gi")
	f.StringVar(&r.Driver, "driver", "", "runtime of the template's sandboxes: runsc, oci or microvm (default: the host's)")
	f.StringVar(&r.InstanceType, "instance-type", "", "instance type of the hosts (default cubebox)")
	f.StringVar(&r.NetworkType, "network-type", "", "network type; only tap, the default, is supported")
	f.StringVar(&r.Backend, "backend", "", "storage backend of writable layers; only xfs, the default, is supported")
	f.StringSliceVar(&dns, "dns", nil, "DNS server of each sandbox; the network flags must allow connections to it")
	network.AddTo(c)
	f.IntSliceVar(&r.ExposedPorts, "expose-port", nil, "port that sandboxes expose")
	f.StringSliceVar(&r.DistributionScope, "node", nil, "host to distribute the template to (default: all healthy hosts)")
	f.StringArrayVarP(&envs, "env", "e", nil, "environment variable NAME=VALUE, with the value exactly as written")
	f.StringArrayVar(&command, "cmd", nil, "start command that each sandbox runs")
	f.StringArrayVar(&commandArgs, "arg", nil, "argument of the start command")
	f.StringVar(&res.CPU, "cpu", "", "CPU of each sandbox, such as 2000m or 2 (default 1)")
	f.StringVar(&res.Mem, "memory", "", "memory of each sandbox, such as 1Gi; the default unit is Mi (default 512Mi)")
	f.StringVar(&res.Shm, "shm-size", "", "size of /dev/shm in each sandbox, such as 256Mi or 1g; its files count toward the memory limit (default 64Mi)")
	f.StringVar(&r.RegistryUsername, "registry-username", "", "registry user name")
	f.StringVar(&r.RegistryPassword, "registry-password", "", "registry password; other users of this machine can see it, so prefer --registry-password-stdin")
	f.BoolVar(&passwordIn, "registry-password-stdin", false, "read the registry password from standard input")
	f.BoolVar(&withCA, "with-cube-ca", true, "add the egress proxy's certificates, if any, to the image")
	probe = probeFlags(f)
	f.StringVar(&envd, "envd", "", "binary to install as the guest agent instead of the default; it is not stored, so a redo cannot rebuild the image")
	f.IntVar(&r.Priority, "priority", 0, "queue priority, -100 to 100; higher priorities are built first")
	f.BoolVar(&detach, "detach", false, "return as soon as the job is accepted")
	return c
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
