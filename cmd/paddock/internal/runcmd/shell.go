package runcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/sandboxcmd"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// withProfile gives a command the agent's variables. Older guests do not store them.
var withProfile = []string{"sh", "-c", `[ ! -r ` + nodelink.Profile + ` ] || . ` + nodelink.Profile + `; exec "$@"`, "sh"}

func shellCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "shell RUN [-- COMMAND [ARG...]]", Short: "Open a shell in a run's checkout", Args: cli.Args(1, -1),
		Long: `Open a shell, or run a command, in the checkout of a run in progress, as the agent's user. Changes
that you make there become part of the run's Revision. The command calls the master, so it needs
the master's address and API key.`,
		Example: `  paddock run shell $id
  paddock run shell $id -- git status --short`,
		RunE: func(c *cobra.Command, args []string) error {
			command := args[1:]
			if len(command) == 0 {
				command = sandboxcmd.DefaultShell()
			}
			if err := cli.RequireUTF8("the command or an argument", command...); err != nil {
				return err
			}
			request, err := ShellRequest(c.Context(), a, args[0], command)
			if err != nil {
				return err
			}
			return sandboxcmd.Attach(c.Context(), a, request, sandboxcmd.HasTerminal(a))
		},
	}
}

// IsID reports whether name has the form of a run's ID, or of an abbreviation of one.
func IsID(name string) bool { return idPart.MatchString(name) }

// ShellRequest waits until the named run has its checkout, and returns the request that runs a command
// there as the agent's user.
func ShellRequest(ctx context.Context, a *cli.App, name string, command []string) (request client.ExecRequest, err error) {
	err = withSession(a, func(s session) error {
		run, err := s.findRun(ctx, name)
		if err != nil {
			return err
		}
		// A resumed run's work is restored only when its session starts, and changes during setup would be cached.
		run, err = s.await(ctx, run, func(r workspaces.Run) bool {
			return r.Phase != "provisioning" && r.Phase != "starting" && r.SetupStatus != "running"
		})
		if err != nil {
			return err
		}
		if run.Phase != "running" && !repairable(run) {
			return &fault.Error{Code: fault.ExecutionClosed, Message: "run " + run.ID + " has ended", Remedy: "get its work with `paddock run fetch`, or start a run with --resume and --keep-open"}
		}
		request = client.ExecRequest{
			SandboxID: run.SandboxID, Command: slices.Concat(withProfile, command), Cwd: nodelink.CheckoutDir,
			User: fmt.Sprintf("%d:%d", nodelink.AgentUID, nodelink.AgentGID), Envs: map[string]string{"HOME": "/tmp"},
		}
		return nil
	})
	return request, err
}
