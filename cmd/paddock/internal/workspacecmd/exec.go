package workspacecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/sandboxcmd"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const execHelp = ` in the checkout of a Workspace that is ready, as the checkout's owner, and
exit with its status. The command calls the master, so it needs the master's address and API key.
It takes no control session: others can stop the Workspace meanwhile.`

func execCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{
		Use: "exec WORKSPACE -- COMMAND [ARG...]", Short: "Run a command in a Workspace's checkout", Args: cli.Args(2, -1),
		Long:    "Run a command" + execHelp,
		Example: "  paddock workspace exec site -- git status --short",
	}
	r := execFlags(a, c)
	cli.RefuseLateHelp(c)
	onTerminal := c.Flags().BoolP("tty", "t", false, "run the command on a terminal")
	c.RunE = withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
		r.Command = args[1:]
		if err := a.CheckTakenFlags(r.Command); err != nil {
			return err
		}
		return attach(ctx, a, api, args[0], *r, *onTerminal)
	})
	return c
}

func shellCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{
		Use: "shell WORKSPACE", Short: "Open a shell in a Workspace's checkout", Args: cli.Args(1, 1),
		Long:    "Open a shell" + execHelp,
		Example: "  paddock workspace shell site",
	}
	r := execFlags(a, c)
	c.RunE = withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
		r.Command = sandboxcmd.DefaultShell()
		return attach(ctx, a, api, args[0], *r, sandboxcmd.HasTerminal(a))
	})
	return c
}

func execFlags(a *cli.App, c *cobra.Command) *client.ExecRequest {
	r := &client.ExecRequest{Cwd: nodelink.CheckoutDir}
	var env cli.EnvFlags
	env.AddTo(c.Flags())
	c.PreRunE = func(*cobra.Command, []string) (err error) {
		r.Envs, err = env.Values(a)
		return err
	}
	c.Flags().StringVarP(&r.User, "user", "u", fmt.Sprintf("%d:%d", nodelink.AgentUID, nodelink.AgentGID), "user, as NAME, UID or UID:GID")
	return r
}

func attach(ctx context.Context, a *cli.App, api *workspaces.Client, name string, r client.ExecRequest, onTerminal bool) error {
	w, err := findWorkspace(ctx, api, name)
	if err != nil {
		return err
	}
	if w.ObservedState != string(workspace.Ready) || w.SandboxID == "" {
		remedy := "see `paddock workspace info " + w.ID + "`"
		if w.ObservedState == string(workspace.Stopped) {
			remedy = "run `paddock workspace start " + w.ID + "`"
		}
		return &fault.Error{Code: fault.ResourceUnavailable, Message: "workspace " + w.ID + " is " + w.ObservedState + " and has no usable sandbox", Remedy: remedy}
	}
	r.SandboxID = w.SandboxID
	return sandboxcmd.Attach(ctx, a, r, onTerminal)
}
