package sandboxcmd

import (
	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// DefaultShell returns the command that starts bash, or sh in an image without it.
func DefaultShell() []string {
	return []string{"sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"}
}

// HasTerminal reports whether a shell should run on a terminal.
func HasTerminal(a *cli.App) bool { return cli.IsTerminal(a.Stdin) && cli.IsTerminal(a.Stdout) }

func shellCommand(a *cli.App) *cobra.Command {
	r := client.ExecRequest{Command: DefaultShell()}
	var env cli.EnvFlags
	c := &cobra.Command{
		Use: "shell SANDBOX", Short: "Open a shell in a sandbox",
		Long: `Open bash, or else sh, in a sandbox, and exit with its status. The sandbox keeps running. Without a
terminal, the shell reads its commands from standard input.`,
		Example: `  paddock sandbox shell $id
  paddock sandbox shell $id --user root --cwd /work`,
		Args: func(c *cobra.Command, args []string) error {
			err := cli.Args(1, 1)(c, args)
			if len(args) > 1 {
				return cli.WithRemedy(err, "to run a command, use `paddock sandbox exec SANDBOX -- COMMAND`")
			}
			return err
		},
		RunE: func(c *cobra.Command, args []string) (err error) {
			if r.Envs, err = env.Values(a); err != nil {
				return err
			}
			if err := cli.RequireUTF8("--cwd", r.Cwd); err != nil {
				return err
			}
			return a.WithSandbox(c.Context(), args[0], func(_ *client.Client, id string) error {
				r.SandboxID = id
				return Attach(c.Context(), a, r, HasTerminal(a))
			})
		},
	}
	env.AddTo(c.Flags())
	addProcessFlags(c.Flags(), &r)
	return c
}
