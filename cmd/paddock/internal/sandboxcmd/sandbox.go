// Package sandboxcmd implements `paddock sandbox` and `paddock snapshot`.
package sandboxcmd

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/templatecmd"
)

// Command returns `paddock sandbox`.
func Command(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "sandbox", Aliases: []string{"sbx"}, Short: "Create, use and manage sandboxes"}
	var q client.SandboxQuery
	list := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List sandboxes", Args: cli.Args(0, 0),
		Example: `  paddock sandbox list
  paddock sandbox list --state PAUSED -l team=ml -o json`,
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			list, err := listSandboxes(c.Context(), a, api, q)
			const header = "SANDBOX_ID\tSTATUS\tTEMPLATE_ID\tHOST\tIP\tCREATED_AT\tDURABLE\tREASON"
			return a.ShowResult(list, err, tenantTable(header, list, func(s client.Sandbox) string { return s.Tenant }, func(w io.Writer, s client.Sandbox) {
				if s.Idle {
					s.Reason = strings.TrimSuffix("idle; "+s.Reason, "; ")
				}
				if s.Unreachable {
					s.Reason = strings.TrimSuffix("unreachable; "+s.Reason, "; ")
				}
				cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s", s.SandboxID, s.Status, s.TemplateID, s.HostID, s.SandboxIP, s.CreatedAt, durableCell(s.Durable), cli.OneLine(s.Reason))
			}))
		}),
	}
	list.Flags().BoolVar(&q.All, "all", false, "include sandboxes that terminated within the last day")
	list.Flags().StringSliceVar(&q.States, "state", nil, "filter by state, such as RUNNING or PAUSED")
	list.Flags().StringVar(&q.HostID, "node", "", "filter by host ID")
	list.Flags().StringVar(&q.TemplateID, "template", "", "filter by template ID")
	a.PairFlags(list.Flags(), &q.Labels, "label", "l", "filter by label")
	info := &cobra.Command{
		Use: "info SANDBOX", Short: "Show a sandbox's details", Args: cli.Args(1, 1),
		Example: "  paddock sandbox info $id",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			s, err := api.GetSandbox(c.Context(), args[0])
			return a.ShowResult(s, err, func(w io.Writer) { printSandbox(w, *s) })
		}),
	}
	remove := &cobra.Command{
		Use: "delete SANDBOX...", Aliases: []string{"kill", "rm"}, Short: "Delete sandboxes", Args: cli.Args(1, -1),
		Example: "  paddock sandbox delete $id",
		RunE:    a.RunForEach("sandbox deleted", (*client.Client).DeleteSandbox),
	}
	c.AddCommand(createCommand(a), list, queueCommand(a), info, execCommand(a), copyCommand(a), portForwardCommand(a), remove)
	c.AddCommand(runCommand(a), shellCommand(a), urlCommand(a))
	c.AddCommand(pauseCommand(a), resumeCommand(a), timeoutCommand(a), refreshCommand(a), updateCommand(a), resizeCommand(a), rotateCommand(a))
	c.AddCommand(takeSnapshotCommand(a), rollbackCommand(a), cloneCommand(a), templatecmd.CommitCommand(a), logsCommand(a), egressCommand(a), metricsCommand(a))
	return c
}

// listSandboxes fetches all pages. It warns about hosts that did not respond, whose sandboxes are
// listed in their last known state.
func listSandboxes(ctx context.Context, a *cli.App, api *client.Client, q client.SandboxQuery) ([]client.Sandbox, error) {
	all := []client.Sandbox{}
	for {
		page, err := api.ListSandboxesPage(ctx, q)
		if err != nil {
			return nil, err
		}
		if all = append(all, page.Data...); page.Next == "" {
			if len(page.Partial) > 0 {
				cli.Printf(a.Stderr, "hosts that did not respond: %s\n", strings.Join(page.Partial, ", "))
			}
			return all, nil
		}
		q.Cursor = page.Next
	}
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
