package templatecmd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/templates/starter"
	"github.com/paddock-dev/paddock/internal/templates/starter/debian"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// starterFlags are the flags of `tpl starter`.
type starterFlags struct {
	mirror, security, alias, disk, driver string
	resources                             client.ResourceSpec
	with                                  []string
	verbose                               bool
}

func starterCommand(a *cli.App) *cobra.Command {
	var s starterFlags
	c := &cobra.Command{
		Use: "starter NAME", Short: "Build a starter template from Debian's packages", Args: cli.Args(1, 1),
		Long: `Build a starter template from Debian's packages, without a registry.

  base                 bash, git, Git LFS, curl, make, Python with pip, Node with npm, common tools, and the user "user" with sudo
  code-interpreter-v1  also Jupyter kernels, pandas and matplotlib, for E2B's code interpreter SDKs
  desktop              base with Xfce, Chromium and noVNC, for E2B's desktop SDKs and the console's screen
  docker               base with Docker, Buildx and Compose; a host must allow its capabilities in cubelet.runsc_capabilities_allowed,
                       or with --driver microvm in cubelet.microvm_capabilities_allowed

This command checks Debian's signature, and downloads and unpacks the packages. A sandbox without network access runs their scripts.`,
		Example: `  paddock tpl starter base
  paddock tpl starter base --with build
  paddock tpl starter code-interpreter-v1 --with r,java --memory 2Gi
  paddock tpl starter docker --driver microvm`,
		ValidArgs: starter.Names(),
		RunE:      func(c *cobra.Command, args []string) error { return s.run(c.Context(), a, args[0]) },
	}
	f := c.Flags()
	f.StringVar(&s.mirror, "mirror", "", "URL of a Debian mirror (default $DEBIAN_MIRROR, or "+starter.DefaultMirror+")")
	f.StringVar(&s.security, "security-mirror", "",
		"URL of a mirror of Debian's security updates, or none (default $DEBIAN_SECURITY_MIRROR, or "+starter.DefaultSecurityMirror+")")
	f.StringVar(&s.alias, "alias", "", "name of the template (default NAME)")
	f.StringVar(&s.resources.CPU, "cpu", "", "CPU of each sandbox, such as 2000m or 2 (default 1)")
	f.StringVar(&s.resources.Mem, "memory", "", "memory of each sandbox (default 512Mi; 1Gi for the code interpreter, 2Gi for desktop and docker)")
	f.StringVar(&s.disk, "writable-layer-size", "", "writable disk space of each sandbox (default 2Gi; 8Gi for docker)")
	f.StringVar(&s.driver, "driver", "", "runtime of the template's sandboxes: runsc, oci or microvm (default: the host's; runsc for docker)")
	f.StringSliceVar(&s.with, "with", nil,
		"build, for C and C++ compilers and headers; for the code interpreter also r and java, whose kernel comes from $PIP_INDEX_URL or PyPI")
	f.BoolVarP(&s.verbose, "verbose", "v", false, "print the build's log")
	return c
}

func (s *starterFlags) mirrors() (mirror, security *url.URL, err error) {
	if mirror, err = debian.ParseMirror(cmp.Or(s.mirror, os.Getenv("DEBIAN_MIRROR"), starter.DefaultMirror)); err != nil {
		return nil, nil, fault.New(fault.InvalidInput, "--mirror or DEBIAN_MIRROR: %v", err)
	}
	address := cmp.Or(s.security, os.Getenv("DEBIAN_SECURITY_MIRROR"), starter.DefaultSecurityMirror)
	if address == "none" {
		return mirror, nil, nil
	}
	if security, err = debian.ParseMirror(address); err != nil {
		return nil, nil, fault.New(fault.InvalidInput, "--security-mirror or DEBIAN_SECURITY_MIRROR: %v", err)
	}
	return mirror, security, nil
}

func (s *starterFlags) run(ctx context.Context, a *cli.App, name string) error {
	chosen, err := starter.Find(name)
	if err != nil {
		return err
	}
	chosen, wheels, err := chosen.With(s.with)
	if err != nil {
		return err
	}
	mirror, security, err := s.mirrors()
	if err = cmp.Or(err, a.UseOutbound()); err != nil {
		return err
	}
	s.resources.Mem = cmp.Or(s.resources.Mem, chosen.Memory)
	r := client.BuildRequest{
		RequestID: id.New("cli-"), Alias: cmp.Or(s.alias, name), WritableLayerSize: cmp.Or(s.disk, chosen.Disk),
		Overrides: &client.ContainerOverride{Resources: &s.resources},
		Build:     client.BuildSpec{Dockerfile: starter.Dockerfile, Target: name, Network: &client.NetworkConfig{AllowInternetAccess: new(false)}},
	}
	needed, err := s.setDriver(&r, chosen)
	if err != nil {
		return err
	}
	return a.WithClient(func(api *client.Client) error {
		if err := checkAllowed(ctx, api, r.Driver, needed); err != nil {
			return err
		}
		limits, err := api.UploadLimits(ctx)
		if err != nil {
			return err
		}
		wheelRefs, err := sendWheels(ctx, api, wheels) // fails before the large downloads
		if err != nil {
			return err
		}
		cli.Printf(a.Stderr, "reading the package index of %s\n", mirror.Redacted())
		sets, err := chosen.Resolve(ctx, strings.TrimPrefix(limits.Platform, "linux/"), mirror, security)
		if err != nil {
			return err
		}
		if r.Build.Context, err = sendStarter(ctx, a, api, sets); err != nil {
			return err
		}
		r.Build.Context = append(r.Build.Context, wheelRefs...)
		j, err := api.BuildTemplate(ctx, r)
		if err != nil {
			return err
		}
		if s.verbose {
			return followBuild(ctx, a, api, j.JobID)
		}
		if j, err = awaitJob(ctx, a, api, j.JobID, drawStarter); err != nil {
			return err
		}
		return a.Show(j, func(w io.Writer) {
			cli.Printf(w, "job_id:\t%s\ntemplate_id:\t%s\nalias:\t%s\nstatus:\t%s\n", j.JobID, j.TemplateID, j.Alias, j.Status)
		})
	})
}

// setDriver gives a build its driver and the capabilities that the starter needs there, which it returns.
func (s *starterFlags) setDriver(r *client.BuildRequest, chosen starter.Starter) ([]string, error) {
	r.Driver = s.driver
	if err := host.CheckDriver(s.driver); err != nil || len(chosen.Capabilities) == 0 {
		return nil, err
	}
	r.Driver = cmp.Or(s.driver, host.DriverRunsc)
	needed, ok := chosen.Capabilities[r.Driver]
	if !ok {
		return nil, fault.New(fault.InvalidInput, "--driver %s: the capabilities of starter %s would apply to the host's kernel; use runsc or microvm", r.Driver, chosen.Name)
	}
	r.Build.Args = map[string]string{"DRIVER": r.Driver}
	r.Overrides.Security = &client.SecurityContext{Capabilities: &client.Capabilities{
		Add: needed, RunscOnly: r.Driver == host.DriverRunsc, MicroVMOnly: r.Driver == host.DriverMicroVM,
	}}
	return needed, nil
}

// checkAllowed reports before the downloads that a starter's capabilities are not granted. Only
// operators can list hosts; others learn about those when they submit the build.
func checkAllowed(ctx context.Context, api *client.Client, driver string, needed []string) error {
	if len(needed) == 0 {
		return nil
	}
	caller, err := api.WhoAmI(ctx)
	if err != nil {
		return err
	}
	if caller.Role != string(tenant.RoleOperator) {
		if caller.Grants.Capabilities {
			return nil
		}
		return &fault.Error{
			Code: fault.PermissionDenied, Message: "the starter adds " + strings.Join(needed, ", ") + ", which needs the grant capabilities",
			Remedy: "ask the operator to run `paddock tenant set " + caller.Tenant + " --grant capabilities`",
		}
	}
	hosts, err := api.ListHosts(ctx)
	allows := func(h client.Host) bool {
		reported := host.Registration{RunscCapabilities: h.RunscCapabilities, MicroVMCapabilities: h.MicroVMCapabilities}
		return sandbox.HasCapabilities(reported.AllowedCapabilities(driver), needed)
	}
	if err != nil || slices.ContainsFunc(hosts, allows) {
		return err
	}
	return sandbox.CapabilitiesDenied(driver, "no host allows", needed)
}

// drawStarter shows the whole build as one line.
func drawStarter(p *cli.ProgressLine, j *client.Job) {
	text := "installing the packages"
	if j.QueuePosition > 0 {
		text = "waiting for a builder"
	}
	p.Draw(j.Progress, text, text)
}

// sendStarter downloads the packages, uploads the build context, and returns its references.
func sendStarter(ctx context.Context, a *cli.App, api *client.Client, sets []starter.Set) ([]string, error) {
	var (
		mu          sync.Mutex
		count       int
		done, total int64
	)
	line := cli.NewProgressLine(a.Stderr)
	defer line.End()
	downloaded := func(p *debian.Package) {
		mu.Lock()
		defer mu.Unlock()
		done += p.Size
		line.Draw(int(100*done/max(total, 1)), "download", fmt.Sprintf("downloading %d packages, %d MiB", count, total>>20))
	}
	writers := []func(io.Writer) error{starter.WriteScripts}
	for _, set := range sets {
		for _, p := range set.Packages {
			count, total = count+1, total+p.Size
		}
		writers = append(writers, func(w io.Writer) error { return set.Write(ctx, w, downloaded) })
	}
	var refs []string
	for _, write := range writers {
		ref, err := sendWritten(ctx, api, write)
		if err != nil {
			return nil, err
		}
		refs = append(refs, ref)
	}
	return refs, nil
}

// sendWheels downloads and uploads the parts of the build context that come from PyPI, and returns their references.
func sendWheels(ctx context.Context, api *client.Client, wheels []starter.Wheel) (refs []string, _ error) {
	for _, wheel := range wheels {
		index, err := debian.ParseMirror(cmp.Or(os.Getenv("PIP_INDEX_URL"), starter.DefaultIndex))
		if err != nil {
			return nil, fault.New(fault.InvalidInput, "PIP_INDEX_URL: must be an http:// or https:// URL, such as %s", starter.DefaultIndex)
		}
		ref, err := sendWritten(ctx, api, func(w io.Writer) error { return wheel.Write(ctx, w, index) })
		if err != nil {
			return nil, err
		}
		refs = append(refs, ref)
	}
	return refs, nil
}

// sendWritten calls write once, and uploads the result unless the server has it.
func sendWritten(ctx context.Context, api *client.Client, write func(io.Writer) error) (string, error) {
	f, err := starter.TempFile()
	if err != nil {
		return "", err
	}
	defer f.Close()
	sum := sha256.New()
	if err := write(io.MultiWriter(f, sum)); err != nil {
		return "", err
	}
	size, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return "", err
	}
	ref := fmt.Sprintf("sha256:%x", sum.Sum(nil))
	if _, err = api.GetUpload(ctx, ref); errors.Is(err, fault.UploadNotFound) {
		_, err = api.PutUpload(ctx, ref, io.NewSectionReader(f, 0, size), size)
	}
	return ref, err
}
