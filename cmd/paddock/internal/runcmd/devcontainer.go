package runcmd

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/devcontainer"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/gitrepo"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/templatecmd"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	// standardLocations is the value of a bare --devcontainer.
	standardLocations = "auto"
	// devcontainerDisk leaves space for a project's dependencies.
	devcontainerDisk = "4Gi"
)

// devcontainerLike matches a prompt that is probably the path of a configuration.
var devcontainerLike = regexp.MustCompile(`^\S*(devcontainer\.json|\.devcontainer[/\\]\S*)$`)

// configFlags are the flags that use a project's existing configuration.
type configFlags struct {
	devcontainer string
	env          []string
	rebuild      bool
	mcp          []string

	localEnv map[string]string
}

func (p *configFlags) addTo(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&p.devcontainer, "devcontainer", "", "take the template, variables and setup from the commit's devcontainer.json; --devcontainer=`PATH` names the file")
	f.Lookup("devcontainer").NoOptDefVal = standardLocations
	f.StringArrayVar(&p.env, "devcontainer-env", nil, "value of ${localEnv:NAME}, as NAME=VALUE, or NAME to take it from the environment; it is stored with the run, so pass no secret")
	f.BoolVar(&p.rebuild, "devcontainer-rebuild", false, "build the dev container's template again, without the cache, for example after its image's tag has moved")
	f.StringArrayVar(&p.mcp, "mcp-config", nil, "give the agent the MCP servers of a local `FILE`, such as .mcp.json or .vscode/mcp.json")
}

// checkPath rejects `--devcontainer PATH`, whose path would become the prompt.
func (p *configFlags) checkPath(args []string) error {
	for _, arg := range args {
		if p.devcontainer == standardLocations && devcontainerLike.MatchString(arg) {
			return &fault.Error{Code: fault.InvalidInput, Message: "the path of --devcontainer needs an equals sign", Remedy: "write --devcontainer=" + arg}
		}
	}
	return nil
}

// apply checks the flags and adds the MCP servers to r, whose network policy is set.
func (p *configFlags) apply(a *cli.App, c *cobra.Command, r *workspaces.RunRequest) (err error) {
	switch {
	case p.devcontainer == "" && c.Flags().Changed("devcontainer"):
		return fault.New(fault.InvalidInput, "--devcontainer is empty")
	case p.devcontainer == "" && (p.rebuild || len(p.env) > 0):
		return fault.New(fault.InvalidInput, "--devcontainer-env and --devcontainer-rebuild require --devcontainer")
	case p.devcontainer != "" && r.Resume != "":
		return &fault.Error{Code: fault.InvalidInput, Message: "--devcontainer cannot be combined with --resume", Remedy: "omit it: a resumed run inherits the template and the setup"}
	}
	p.localEnv = map[string]string{}
	for _, pair := range p.env {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			if value, ok = os.LookupEnv(name); !ok {
				return fault.New(fault.InvalidInput, "--devcontainer-env: the variable %.64q is not set", name)
			}
		}
		if err := cli.RequireUTF8("--devcontainer-env", value); err != nil {
			return err
		}
		p.localEnv[name] = value
	}
	r.MCP, err = readMCPConfig(a, p.mcp, r.Network)
	return err
}

// prepareSource is chooseSource, and also applies the repository's dev container if the flags ask for it.
// It checks that configuration before anything is uploaded or built.
func (s session) prepareSource(ctx context.Context, flags configFlags, r *workspaces.RunRequest) error {
	if flags.devcontainer != "" && r.Resume != "" { // --from has found a run to resume
		s.Warnf("--devcontainer is ignored, because the run resumes run %s with its template and setup", r.Resume)
	}
	if flags.devcontainer == "" || r.Resume != "" {
		return s.chooseSource(ctx, r)
	}
	setup := *cmp.Or(r.Setup, &workspaces.RunSetup{})
	o := devcontainer.Options{LocalEnv: flags.localEnv, KeepTemplate: r.Template != "", Setup: setup.Command, NoSetup: setup.Disabled}
	if flags.devcontainer != standardLocations {
		o.Path = flags.devcontainer
	}
	config, err := s.readDevcontainer(ctx, *r, o)
	if err != nil {
		return err
	}
	defer config.Build.Close()
	s.Warn(config.Warnings)
	if setup.Command = cmp.Or(config.Setup, setup.Command); setup.Command != "" {
		r.Setup = &setup
	}
	if err := s.chooseSource(ctx, r); err != nil || config.Build == nil {
		return err
	}
	if r.Template, err = config.Build.Alias(ctx); err != nil {
		return err
	}
	return s.WithClient(func(api *client.Client) error {
		return s.ensureTemplate(ctx, api, config, r.Template, setup.Network, flags.rebuild)
	})
}

// readDevcontainer reads the configuration from the commit that r starts from.
func (s session) readDevcontainer(ctx context.Context, r workspaces.RunRequest, o devcontainer.Options) (*devcontainer.Config, error) {
	if !isURL(r.Repository) {
		dir, err := localPath(r.Repository)
		if err != nil {
			return nil, err
		}
		repo, err := gitrepo.Open(ctx, dir)
		if err != nil {
			return nil, withRemedy(err, fault.InvalidInput, "pass an https:// URL or the path of a clone with --repo")
		}
		source, err := repo.Source(ctx, r.Ref)
		if err != nil {
			return nil, err
		}
		o.Name = source.Name(ctx)
		return devcontainer.Read(ctx, source.Files(), o)
	}
	if !strings.HasPrefix(r.Repository, "https://") {
		return nil, fault.New(fault.InvalidInput, "--devcontainer needs an https:// URL or the path of a clone as --repo")
	}
	if err := cmp.Or(workspace.CheckRepository(r.Repository), s.checkAgentAndModel(ctx, r)); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "paddock-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	s.screen.statusf("Reading the dev container of %s\n", r.Repository)
	files, err := gitrepo.FetchFiles(ctx, dir, r.Repository, r.Ref)
	if err != nil {
		return nil, withRemedy(err, fault.InvalidInput, "check the URL and --ref; --devcontainer reads the repository with your own git and its login, not with a stored credential")
	}
	o.Name = strings.TrimSuffix(path.Base(r.Repository), ".git")
	return devcontainer.Read(ctx, files, o)
}

// ensureTemplate builds the template with the given alias, unless it exists. The build may reach
// the internet, as any build, and the destinations of the run's setup.
func (s session) ensureTemplate(ctx context.Context, api *client.Client, config *devcontainer.Config, alias string, network *client.NetworkConfig, rebuild bool) error {
	switch t, err := api.GetTemplate(ctx, alias); {
	case err != nil && !errors.Is(err, fault.TemplateNotFound):
		return err
	case err == nil && !rebuild && (t.Status == client.StatusReady || t.Status == "PARTIALLY_READY"):
		s.screen.statusf("Using template %s for %s\n", alias, config.Path)
		return nil
	}
	s.screen.statusf("Building template %s for %s\n", alias, config.Path)
	r := client.BuildRequest{RequestID: id.New("cli-"), Alias: alias, WritableLayerSize: devcontainerDisk, Build: config.Build.Spec}
	if r.Build.NoCache = rebuild; network != nil {
		r.Build.Network = &client.NetworkConfig{AllowInternetAccess: network.AllowInternetAccess, AllowOut: network.AllowOut}
	}
	return templatecmd.Build(ctx, s.App, api, r, config.Build.Context)
}
