package workspacecmd

import (
	"context"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

func pluginCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "plugin", Short: "Publish plugins, and select those that Workspaces install"}
	selected := func(s workspaces.PluginSelection, err error) error {
		return a.ShowResult(s, err, func(w io.Writer) { printPlugins(w, s.Items, s) })
	}
	c.AddCommand(listPluginsCommand(a), publishCommand(a), &cobra.Command{
		Use: "select PLUGIN VERSION", Short: "Install a plugin in the tenant's Workspaces, in the background (administrators)", Args: cli.Args(2, 2),
		Example: "  paddock workspace plugin select acme/tools 1.0.0",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
			return selected(api.SelectPlugin(ctx, args[0], args[1]))
		}),
	}, &cobra.Command{
		Use: "deselect PLUGIN", Short: "Remove a plugin from the tenant's Workspaces, in the background (administrators)", Args: cli.Args(1, 1),
		Example: "  paddock workspace plugin deselect acme/tools",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
			return selected(api.DeselectPlugin(ctx, args[0]))
		}),
	})
	return c
}

// catalogEntry is a line of `plugin list`.
type catalogEntry struct {
	workspaces.Plugin
	Selected bool `json:"selected"`
}

func listPluginsCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the catalog, and mark the selected versions", Args: cli.Args(0, 0),
		Example: "  paddock workspace plugin list",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, _ []string) error {
			all, err := api.ListPlugins(ctx)
			if err != nil {
				return err
			}
			s, err := api.GetPluginSelection(ctx)
			if err != nil {
				return err
			}
			entries := make([]catalogEntry, len(all))
			for i, p := range all {
				entries[i] = catalogEntry{p, isSelected(s, p)}
			}
			return a.Show(entries, func(w io.Writer) { printPlugins(w, all, s) })
		}),
	}
}

func isSelected(s workspaces.PluginSelection, p workspaces.Plugin) bool {
	return slices.ContainsFunc(s.Items, func(q workspaces.Plugin) bool {
		return q.Identifier == p.Identifier && q.PluginVersion == p.PluginVersion
	})
}

func printPlugins(w io.Writer, all []workspaces.Plugin, s workspaces.PluginSelection) {
	cli.Printf(w, "PLUGIN\tVERSION\tSELECTED\tTARGETS\n")
	for _, p := range all {
		var targets []string
		if p.Universal != nil {
			targets = append(targets, "universal")
		}
		for _, d := range p.Targets {
			targets = append(targets, d.Target)
		}
		cli.Printf(w, "%s\t%s\t%v\t%s\n", p.Identifier, p.PluginVersion, isSelected(s, p), cli.JoinOrDash(targets))
	}
}

// packageFlags say where a plugin's packages are.
type packageFlags struct {
	file                   string
	urls, digests, targets []string
}

func publishCommand(a *cli.App) *cobra.Command {
	var packages packageFlags
	var agent workspaces.PluginAgent
	c := &cobra.Command{
		Use: "publish PLUGIN VERSION", Short: "Add a plugin version to the catalog (administrators)", Args: cli.Args(2, 2),
		Long: `Add a plugin version to the catalog. PLUGIN is namespace/name. A published version cannot change.

Give either --package, or --url and --sha256. For a package per platform, repeat --target, --url
and --sha256.`,
		Example: `  paddock workspace plugin publish acme/tools 1.0.0 --package tools.tar
  paddock workspace plugin publish acme/tools 1.0.1 --url https://plugins.example/tools.tar --sha256 $sum`,
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
			p := workspaces.Plugin{Identifier: args[0], PluginVersion: args[1]}
			if agent != (workspaces.PluginAgent{}) {
				p.Agent = &agent
			}
			err := packages.apply(ctx, api, &p)
			if err == nil {
				p, err = api.PublishPlugin(ctx, p)
			}
			return a.ShowResult(p, err, func(w io.Writer) { cli.Printf(w, "%s %s\n", p.Identifier, p.PluginVersion) })
		}),
	}
	f := c.Flags()
	f.StringVar(&packages.file, "package", "", "package file to upload")
	f.StringArrayVar(&packages.urls, "url", nil, "URL of the package")
	f.StringArrayVar(&packages.digests, "sha256", nil, "SHA-256 of the package, in hex")
	f.StringArrayVar(&packages.targets, "target", nil, "target triple of the package (default: any)")
	f.StringVar(&agent.AgentID, "agent-id", "", "ID of the agent that the plugin declares; requires --agent-digest")
	f.StringVar(&agent.DeclarationDigest, "agent-digest", "", "digest of the agent's declaration")
	return c
}

// apply sets the downloads of p. It uploads the package file, if there is one.
func (f packageFlags) apply(ctx context.Context, api *workspaces.Client, p *workspaces.Plugin) error {
	switch n := max(1, len(f.targets)); {
	case f.file != "" && len(f.urls)+len(f.digests)+len(f.targets) > 0:
		return fault.New(fault.InvalidInput, "--package cannot be combined with --url, --sha256 or --target")
	case f.file != "":
		u, err := uploadFile(ctx, api, f.file)
		p.Universal = &workspaces.PluginDownload{URL: u.URL, SHA256: u.SHA256}
		return err
	case len(f.urls) != n || len(f.digests) != n:
		return fault.New(fault.InvalidInput, "give --package, or one --url and one --sha256 for each package")
	case len(f.targets) == 0:
		p.Universal = &workspaces.PluginDownload{URL: f.urls[0], SHA256: f.digests[0]}
	}
	for i, target := range f.targets {
		p.Targets = append(p.Targets, workspaces.PluginDownload{Target: target, URL: f.urls[i], SHA256: f.digests[i]})
	}
	return nil
}

func uploadFile(ctx context.Context, api *workspaces.Client, name string) (workspaces.Upload, error) {
	info, err := os.Stat(name)
	if err == nil && !info.Mode().IsRegular() {
		return workspaces.Upload{}, fault.New(fault.InvalidInput, "--package %s: not a regular file", name)
	}
	var f *os.File
	if err == nil {
		f, err = os.Open(name)
	}
	if err != nil {
		return workspaces.Upload{}, fault.Wrap(fault.InvalidInput, err, "--package")
	}
	defer f.Close()
	return api.Upload(ctx, f, info.Size())
}
