// Package sandboxcmd implements `paddock sandbox` and `paddock snapshot`.
package sandboxcmd

import (
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/templatecmd"
)

// Command returns `paddock sandbox`.
func Command(a *cli.App) *cobra.Command {
	c := &cobra.Command{
		Use: "sandbox", Aliases: []string{"sbx"}, Short: "Create, use and manage sandboxes",
		Long: "Create, use and manage sandboxes. SANDBOX is a sandbox's name, its ID, or at least the last 8 digits of its ID.",
	}
	info := &cobra.Command{
		Use: "info SANDBOX", Short: "Show a sandbox's details and incidents", Args: cli.Args(1, 1),
		Example: "  paddock sandbox info $id",
		RunE: a.RunWithSandbox(func(c *cobra.Command, api *client.Client, args []string) error {
			d, err := inspect(c.Context(), api, args[0])
			return a.ShowResult(d, err, d.print)
		}),
	}
	c.AddCommand(createCommand(a), listCommand(a), queueCommand(a), info, execCommand(a), copyCommand(a), portForwardCommand(a), deleteCommand(a))
	c.AddCommand(runCommand(a), shellCommand(a), urlCommand(a))
	c.AddCommand(pauseCommand(a), resumeCommand(a), timeoutCommand(a), refreshCommand(a), updateCommand(a), resizeCommand(a), rotateCommand(a))
	c.AddCommand(takeSnapshotCommand(a), rollbackCommand(a), cloneCommand(a), templatecmd.CommitCommand(a), logsCommand(a), egressCommand(a), metricsCommand(a))
	return c
}

// tenantTable is cli.Table for rows without a line break. If the rows belong to several tenants, it
// adds a column for the tenant.
func tenantTable[T any](header string, rows []T, tenantOf func(T) string, cells func(io.Writer, T)) func(io.Writer) {
	mixed := slices.ContainsFunc(rows, func(row T) bool { return tenantOf(row) != tenantOf(rows[0]) })
	if mixed {
		header += "\tTENANT"
	}
	return cli.Table(header, rows, func(w io.Writer, row T) {
		if cells(w, row); mixed {
			cli.Printf(w, "\t%s", tenantOf(row))
		}
		cli.Printf(w, "\n")
	})
}
