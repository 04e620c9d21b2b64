package sandboxcmd

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

func queueCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "queue", Short: "List the creates that wait for capacity or quota", Args: cli.Args(0, 0),
		Example: "  paddock sandbox queue",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			list, err := api.ListWaitingCreates(c.Context())
			return a.ShowResult(list, err, cli.Table("CALLER\tTEMPLATE_ID\tCREATES\tCPU\tMEMORY\tSINCE\tREASON", list, func(w io.Writer, g client.WaitingCreates) {
				cli.Printf(w, "%s\t%s\t%d\t%dm\t%s\t%s\t%s\n", g.Caller, g.TemplateID, g.Count, g.Resources.MilliCPU, sandbox.FormatBytes(g.Resources.MemBytes), g.Since, cli.OneLine(g.Reason))
			}))
		}),
	}
}

// noteWaiting says once where to look if a create that may wait takes long.
func noteWaiting(ctx context.Context, a *cli.App, r client.SandboxCreateRequest) (stop func()) {
	silent := r.Wait == 0
	return periodic.Start(ctx, 3*time.Second, func(context.Context) {
		if !silent {
			cli.Printf(a.Stderr, "not started yet; the host may be fetching the template, or the create may be waiting for room (see `paddock sandbox queue`)\n")
		}
		silent = true
	})
}
