// Package workspacecmd implements `paddock workspace`.
package workspacecmd

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// Command returns `paddock workspace`.
func Command(a *cli.App) *cobra.Command {
	c := &cobra.Command{
		Use: "workspace", Aliases: []string{"ws"}, Short: "Manage Workspaces, Projects, plugins and members",
		Long: `A Project is a Git repository. A Workspace is a checkout of it that outlives its sandboxes; every
Project has a main one.

PROJECT is an ID or a name. WORKSPACE is an ID, PROJECT/TITLE, or PROJECT for its main Workspace.
Commands that start an operation wait for it, and fail if it fails or is blocked.`,
		Example: `  paddock workspace project create site --repo https://git.example/site.git
  paddock workspace exec site -- git status
  paddock workspace stop site`,
	}
	a.AddWorkspaceFlags(c)
	c.AddCommand(
		createCommand(a), listCommand(a), infoCommand(a), startCommand(a), stopCommand(a), restartCommand(a), deleteCommand(a), forceStopCommand(a),
		execCommand(a), shellCommand(a), projectCommand(a), operationCommand(a), pluginCommand(a), memberCommand(a), tenantCommand(a),
	)
	return c
}

// withAPI makes a command's function of one that needs the Workspace API.
func withAPI(a *cli.App, run func(ctx context.Context, api *workspaces.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		if err := cli.RequireUTF8("an argument", args...); err != nil {
			return err
		}
		return a.WithWorkspaces(func(api *workspaces.Client) error { return run(c.Context(), api, args) })
	}
}

// field prints one line of an info command, unless the value is empty.
func field(w io.Writer, name, value string) {
	if value != "" {
		cli.Printf(w, "%s:\t%s\n", name, cli.OneLine(value))
	}
}

func listCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "list [PROJECT]", Aliases: []string{"ls"}, Short: "List the Workspaces of a Project, or of all Projects", Args: cli.Args(0, 1),
		Example: "  paddock workspace list",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
			all, names, err := listByProject(ctx, api, args, api.ListWorkspaces)
			return a.ShowResult(all, err, cli.Table("ID\tPROJECT\tTITLE\tKIND\tBRANCH\tSTATE\tSANDBOX\tCREATED", all, func(w io.Writer, v workspaces.Workspace) {
				cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", v.ID, names[v.ProjectID], v.Title, v.Kind, v.BaseRef, v.ObservedState, cli.OrDash(v.SandboxID), v.CreatedAt)
			}))
		}),
	}
}

func infoCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "info WORKSPACE", Short: "Show a Workspace's details", Args: cli.Args(1, 1),
		Example: "  paddock workspace info site/experiment",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
			v, err := findWorkspace(ctx, api, args[0])
			return a.ShowResult(v, err, func(w io.Writer) { printWorkspace(w, v) })
		}),
	}
}

func printWorkspace(w io.Writer, v workspaces.Workspace) {
	field(w, "id", v.ID)
	field(w, "project", v.ProjectID)
	field(w, "title", v.Title)
	field(w, "kind", v.Kind)
	field(w, "branch", v.BaseRef)
	field(w, "base_commit", v.BaseCommitID)
	field(w, "state", v.ObservedState)
	field(w, "desired_state", v.DesiredState)
	field(w, "sandbox", v.SandboxID)
	field(w, "operation", v.OperationID)
	field(w, "control", v.Control.State)
	field(w, "controlled_by", v.Control.HolderUserID)
	for _, p := range v.Plugins {
		if p.ErrorCode != "" {
			p.PluginVersion += ", failed: " + p.ErrorCode
		}
		field(w, "plugin", p.Identifier+" "+p.PluginVersion)
	}
	printFailure(w, v.Error)
	field(w, "created_by", v.CreatorUserID)
	field(w, "created_at", v.CreatedAt)
}

func printFailure(w io.Writer, e *workspaces.RunError) {
	if e != nil {
		field(w, "error", e.Message)
		field(w, "error_code", e.Code)
		field(w, "remedy", e.Remedy)
	}
}
