package templatecmd

import (
	"cmp"
	"context"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/buildcontext"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
)

// logWait is the length of a long poll for a build's log.
const logWait = 10 * time.Second

// buildFlags are the flags of `tpl build`.
type buildFlags struct {
	templateFlags
	spec             client.BuildSpec
	file             string
	args, secrets    []string
	allow, deny      []string
	internet, detach bool
	debug            time.Duration
}

func buildCommand(a *cli.App) *cobra.Command {
	b := buildFlags{templateFlags: templateFlags{r: &client.FromImageRequest{}}}
	c := &cobra.Command{
		Use: "build DIR", Short: "Build a template from a Dockerfile", Args: cli.Args(1, 1),
		Long: `Build a template from a Dockerfile. DIR is the build context; the files that the build reads are
sent to the server, which runs each RUN in a sandbox. FROM takes an image or a template's alias.
The --build-* flags apply to the build, and the other resource and network flags to the template.`,
		Example: `  paddock tpl build --alias app .
  paddock tpl build -f ci/Dockerfile --target test --build-arg VERSION=2 --secret id=npmrc,src=.npmrc --alias app-test .`,
		RunE: func(c *cobra.Command, args []string) error { return b.run(a, c, args[0]) },
	}
	b.addTo(c)
	f := c.Flags()
	disk := f.Lookup("writable-layer-size")
	b.r.WritableLayerSize, disk.DefValue, disk.Usage = "", "", disk.Usage+" (default: that of the template after FROM, else 1Gi)"
	f.StringVarP(&b.file, "file", "f", "", "path of the Dockerfile, or - for standard input (default DIR/Dockerfile)")
	f.StringVar(&b.spec.Target, "target", "", "stage to build (default: the last)")
	f.StringArrayVar(&b.args, "build-arg", nil, "value of an ARG, as NAME=VALUE, or NAME to take it from the environment")
	f.StringArrayVar(&b.secrets, "secret", nil, "secret for RUN --mount=type=secret, as id=ID,src=FILE or id=ID,env=VARIABLE")
	f.BoolVar(&b.spec.NoCache, "no-cache", false, "run every step, even if its result is cached")
	f.BoolVar(&b.spec.WholeContext, "whole-context", false, "send every file that .dockerignore allows, for the ONBUILD triggers of a base image")
	f.DurationVar(&b.debug, "debug", 0, "keep the sandbox of a failed RUN until it has been idle for this long")
	f.Lookup("debug").NoOptDefVal = "10m"
	f.StringVar(&b.spec.CPU, "build-cpu", "", "CPU of the sandboxes that execute RUN, such as 2")
	f.StringVar(&b.spec.Memory, "build-memory", "", "memory of the sandboxes that execute RUN, such as 4Gi")
	f.StringVar(&b.spec.Disk, "build-disk", "", "disk space that the RUN steps of a stage may use, such as 20Gi")
	f.BoolVar(&b.internet, "build-internet-access", true, "allow RUN to connect to all public addresses")
	f.StringSliceVar(&b.allow, "build-allow-out", nil, "allow RUN to connect to a domain, address or CIDR network, such as a private mirror")
	f.StringSliceVar(&b.deny, "build-deny-out", nil, "deny RUN connections to a domain, address or CIDR network")
	f.StringVar(&b.spec.StartCommand, "start-cmd", "", "shell command that replaces ENTRYPOINT and CMD")
	f.StringVar(&b.spec.ReadyCommand, "ready-cmd", "", "shell command that replaces HEALTHCHECK; a create returns once it has succeeded")
	f.StringVar(&b.spec.Registry, "registry", "", "registry that the credentials are for (required unless all FROM lines name one registry)")
	f.BoolVar(&b.detach, "detach", false, "return as soon as the job is accepted")
	return c
}

func (b *buildFlags) run(a *cli.App, c *cobra.Command, dir string) error {
	ctx := c.Context()
	r, err := b.request(a, c)
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return fault.Wrap(fault.InvalidInput, err, "the build context must be a directory")
	}
	defer root.Close()
	var ignore []string
	if r.Build.Dockerfile, err = cli.Interruptibly(ctx, func() (text string, err error) {
		text, ignore, err = buildcontext.ReadDockerfile(dir, b.file, a.Stdin)
		return text, err
	}); err != nil {
		return err
	}
	needs, err := buildplan.Needs(r.Build)
	if err != nil {
		return err
	}
	if r.Build.WholeContext {
		needs = append(needs, buildplan.Need{Where: "--whole-context", Path: "."})
	}
	files, err := buildcontext.Select(ctx, root, ignore, needs)
	if err != nil {
		return err
	}
	a.Warn(files.Warnings)
	return a.WithClient(func(api *client.Client) error {
		if r.Build.Context, err = sendContext(ctx, a, api, files); err != nil {
			return err
		}
		j, err := api.BuildTemplate(ctx, r)
		if err != nil {
			return err
		}
		if b.detach {
			return showJob(a, j)
		}
		return followBuild(ctx, a, api, j.JobID)
	})
}

// request returns the build without its Dockerfile and context.
func (b *buildFlags) request(a *cli.App, c *cobra.Command) (client.BuildRequest, error) {
	if b.file == "-" && b.passwordIn {
		return client.BuildRequest{}, fault.New(fault.InvalidInput, "-f - and --registry-password-stdin cannot both read standard input")
	}
	if b.debug < 0 {
		return client.BuildRequest{}, fault.New(fault.InvalidInput, "--debug must not be negative")
	}
	if err := cmp.Or(b.apply(a, c), cli.RequireUTF8("--start-cmd or --ready-cmd", b.spec.StartCommand, b.spec.ReadyCommand)); err != nil {
		return client.BuildRequest{}, err
	}
	t := b.r
	r := client.BuildRequest{
		RequestID: id.New("cli-"), Build: b.spec, RegistryUsername: t.RegistryUsername, RegistryPassword: t.RegistryPassword,
		Alias: t.Alias, InstanceType: t.InstanceType, Driver: t.Driver, WritableLayerSize: t.WritableLayerSize, ExposedPorts: t.ExposedPorts,
		DistributionScope: t.DistributionScope, Distribution: t.Distribution, Overrides: t.Overrides, Priority: t.Priority, WithCubeCA: t.WithCubeCA, Network: t.Network,
	}
	r.Build.DebugSeconds = a.Seconds(b.debug)
	if !b.internet || len(b.allow)+len(b.deny) > 0 {
		r.Build.Network = &client.NetworkConfig{AllowInternetAccess: &b.internet, AllowOut: b.allow, DenyOut: b.deny}
	}
	var err error
	if r.Build.Args, err = buildArgs(b.args); err == nil {
		r.Secrets, err = readSecrets(b.secrets)
	}
	return r, err
}

// buildArgs parses --build-arg. As in Docker, a name that is not in the environment is left out.
func buildArgs(given []string) (map[string]string, error) {
	args := map[string]string{}
	for _, pair := range given {
		if !strings.Contains(pair, "=") {
			value, ok := os.LookupEnv(pair)
			if !ok {
				continue
			}
			pair += "=" + value
		}
		name, value, err := cli.CutPair(pair)
		if err != nil {
			return nil, fault.New(fault.InvalidInput, "--build-arg: %v", err)
		}
		args[name] = value
	}
	return args, nil
}

// followBuild prints a job's log on standard error until the job ends, and then its result.
func followBuild(ctx context.Context, a *cli.App, api *client.Client, jobID string) error {
	if err := printBuildLog(ctx, a, api, jobID); err != nil {
		return err
	}
	return watchJob(ctx, a, api, jobID)
}

func printBuildLog(ctx context.Context, a *cli.App, api *client.Client, jobID string) error {
	reconnect := reconnector{w: a.Stderr, known: true}
	for after := int64(0); ; {
		log, err := api.JobLogs(ctx, jobID, after, logWait)
		if reconnect.wait(ctx, err) {
			continue
		}
		if ctx.Err() != nil {
			cli.Printf(a.Stderr, "The build continues; follow it with `paddock tpl logs -f %s`, or stop it with `paddock tpl cancel %s`\n", jobID, jobID)
			return cli.ExitStatus(130)
		}
		if err != nil {
			return err
		}
		for _, l := range log.Lines {
			if isFailureLine(l) {
				continue // watchJob returns it as the error
			}
			_, _ = io.WriteString(a.Stderr, cli.Escape(l.Line, "\t")+"\n") // the build does not depend on its log
		}
		if after = log.Next; log.Ended {
			return nil
		}
	}
}

// isFailureLine reports whether l is the line in which the master logs a job's error.
func isFailureLine(l client.JobLogLine) bool {
	return l.Source == "master" && (strings.HasPrefix(l.Line, "failed in phase ") || strings.HasPrefix(l.Line, "failed: "))
}
