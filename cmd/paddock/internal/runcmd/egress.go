package runcmd

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func egressCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "egress RUN", Short: "Show where a run's setup and agent connected, and what was blocked", Args: cli.Args(1, 1),
		Long: `Show the log of a run's outbound traffic, which is kept until the run is deleted. While the run is in
progress, the log is updated every 15 seconds. It omits the requests to the run's model and repository.`,
		Example: "  paddock run egress $id",
		RunE: onRun(a, func(ctx context.Context, s session, run workspaces.Run) error {
			log, err := s.api.RunEgress(ctx, run.ID)
			if err != nil {
				return err
			}
			return a.Show(log, func(w io.Writer) {
				cli.PrintEgress(w, log)
				cli.PrintAllowAdvice(w, "--allow-out", cli.BlockedDestinations(log))
			})
		}),
	}
}

// printBlocked names the destinations that a run could not reach, with the flag that allows them.
func printBlocked(w io.Writer, run workspaces.Run) {
	if run.Egress == nil || len(run.Egress.Blocked) == 0 {
		return
	}
	flag := "--allow-out"
	if run.Error != nil && strings.HasPrefix(run.Error.Code, "setup_") { // no agent ran
		flag = "--setup-allow-out"
	}
	cli.Printf(w, "Blocked: to allow those that you trust, pass %s %s\n", flag, strings.Join(run.Egress.Blocked, ","))
	if run.SetupStatus == "succeeded" {
		cli.Printf(w, "         For those that only setup needs, use --setup-allow-out instead.\n")
	}
}
