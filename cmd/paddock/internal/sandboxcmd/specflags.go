package sandboxcmd

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// specFlags describe a new sandbox, apart from its lifetime. `sandbox create` and `sandbox run` share them.
type specFlags struct {
	r   *client.SandboxCreateRequest // these two receive the values
	res *client.ResourceSpec

	env          cli.EnvFlags
	network      cli.NetworkFlags
	downloads    cli.DownloadFlags
	gpu          cli.GPUFlags
	privileges   privilegeFlags
	source       sourceFlags
	wait         time.Duration
	secure       bool
	volumes, dns []string
}

func (s *specFlags) addTo(a *cli.App, c *cobra.Command, r *client.SandboxCreateRequest, res *client.ResourceSpec) {
	s.r, s.res = r, res
	f := c.Flags()
	s.env.AddTo(f)
	cli.PairFlag(f, &r.Labels, "label", "l", "label")
	f.Int32SliceVar(&r.Ports, "port", nil, "port that the proxy serves to anyone who knows the sandbox's ID, in addition to the template's")
	f.StringVar(&res.Shm, "shm-size", "", "size of /dev/shm, such as 256Mi or 1g; its files count toward the memory limit (default: the template's, else 64Mi)")
	f.StringVar(&res.CPU, "cpu", "", "CPU, such as 500m, unless the template sets it without a maximum")
	f.StringVar(&res.Mem, "memory", "", "memory, such as 1Gi or 512m, unless the template sets it without a maximum; the default unit is Mi")
	f.StringVar(&r.WritableLayerSize, "disk", "", "writable disk space, such as 10Gi or 512m; the default unit is Gi (default: the template's)")
	f.StringSliceVar(&r.Scope, "node", nil, "restrict placement to these hosts")
	f.DurationVar(&s.wait, "wait", 0, "how long to wait for capacity, quota or the build of --image, such as 10m")
	f.StringVar(&r.Driver, "driver", "", "runtime: runsc, oci or microvm (default: the template's, else the host's)")
	f.BoolVar(&s.secure, "secure", true, "require the sandbox's token (shown by -o json) for its guest API; --secure=false lets anyone who knows the id use it")
	f.StringArrayVarP(&s.volumes, "volume", "v", nil, "mount a volume, as NAME:/path, or read-only and shared as NAME[@VERSION]:/path:ro; may be repeated")
	f.StringSliceVar(&s.dns, "dns", nil, "DNS server, in place of the template's; the network policy must allow connections to it")
	s.network.AddTo(c)
	s.network.AddInjectTo(c)
	s.downloads.AddTo(c)
	s.gpu.AddTo(f, "the template's, else 0")
	s.privileges.addTo(c)
	s.source.addTo(c, r)
}

// send calls create, which sends the request. The argument TEMPLATE|SNAPSHOT means a template if there is one, and must not
// mean both. If there is no template, send changes the request to start from the snapshot of that name, and calls create again.
func (s *specFlags) send(c *cobra.Command, api *client.Client, create func() error) error {
	if err := s.downloads.CreateVolume(c.Context(), api); err != nil {
		return err
	}
	name := s.r.TemplateID
	if err := checkUnambiguous(c.Context(), api, name); err != nil {
		return err
	}
	err := create()
	switch {
	case name == "":
		return err
	case errors.Is(err, fault.TemplateNotFound):
		if _, err := cli.SnapshotInstead(c.Context(), api, name, err); err != nil {
			return err
		}
	case errors.Is(err, fault.SubmissionConflict):
		// The first request with this --request-id may have started from a snapshot, which need not have the name any more.
	default:
		return err
	}
	s.r.TemplateID, s.r.SnapshotID = "", name
	overrideSnapshot(c, s.r)
	again := create()
	if errors.Is(err, fault.SubmissionConflict) && (errors.Is(again, fault.InvalidInput) || errors.Is(again, fault.Unsupported)) {
		return err // the request is not even valid for a snapshot, so the conflict is real
	}
	return again
}

// checkUnambiguous rejects a name that both a template and a snapshot have. It leaves all other errors to the create.
func checkUnambiguous(ctx context.Context, api *client.Client, name string) error {
	if name == "" {
		return nil
	}
	if s, _ := api.GetSnapshot(ctx, name); s != nil {
		if t, err := api.GetTemplate(ctx, name); err == nil {
			return fault.New(fault.InvalidInput, "%q names both template %s and snapshot %s; pass one of these IDs", name, t.TemplateID, s.SnapshotID)
		}
	}
	return nil
}

// apply checks the flags and completes the request. args has the template or snapshot, if any.
func (s *specFlags) apply(a *cli.App, c *cobra.Command, args []string) (err error) {
	r := s.r
	if r.Envs, err = s.env.Values(a); err != nil {
		return err
	}
	r.Network = s.network.Config(a, c)
	if err := s.source.apply(a, r, args); err != nil {
		return err
	}
	if c.Flags().Changed("secure") {
		r.Secure = &s.secure
	}
	if r.SnapshotID != "" {
		overrideSnapshot(c, r)
	}
	if s.wait < 0 || s.wait > client.MaxWait*time.Second {
		return fault.New(fault.InvalidInput, "--wait %s: must be 0 to 24h", s.wait)
	} else if s.wait > 0 {
		r.Wait = a.Seconds(s.wait)
	}
	if s.res.GPU, err = s.gpu.Spec(); err != nil {
		return err
	}
	a.WarnUnitlessShm(s.res.Shm)
	if *s.res != (client.ResourceSpec{}) {
		r.Containers = []client.Container{{Resources: s.res}}
	}
	if len(s.dns) > 0 {
		if r.Containers == nil {
			r.Containers = []client.Container{{}}
		}
		r.Containers[0].DNS = &client.DNSConfig{Servers: s.dns}
	} else if c.Flags().Changed("dns") {
		return fault.New(fault.InvalidInput, "--dns: must name a server")
	}
	if err := s.privileges.apply(r); err != nil {
		return err
	}
	if r.NamedVolumes, err = parseVolumeFlags(s.volumes); err != nil {
		return err
	}
	return s.downloads.Apply(c, r)
}
