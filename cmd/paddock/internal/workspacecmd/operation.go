package workspacecmd

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func operationCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "operation", Aliases: []string{"op"}, Short: "Inspect and retry operations"}
	list := &cobra.Command{
		Use: "list [PROJECT]", Aliases: []string{"ls"}, Short: "List the operations of a Project, or of all Projects", Args: cli.Args(0, 1),
		Example: "  paddock workspace operation list site",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
			all, names, err := listByProject(ctx, api, args, api.ListOperations)
			return a.ShowResult(all, err, cli.Table("ID\tPROJECT\tWORKSPACE\tKIND\tSTATE\tSTEP\tREASON\tUPDATED", all, func(w io.Writer, o workspaces.Operation) {
				cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", o.ID, names[o.ProjectID], cli.OrDash(o.WorkspaceID), o.Kind, o.State, o.Step, cli.OrDash(o.ErrorCode), o.UpdatedAt)
			}))
		}),
	}
	info := &cobra.Command{
		Use: "info OPERATION", Short: "Show an operation, and the failure that holds it up", Args: cli.Args(1, 1),
		Example: "  paddock workspace operation info $operation",
		RunE: withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
			o, err := api.GetOperation(ctx, args[0])
			return a.ShowResult(o, err, func(w io.Writer) {
				printOperation(w, o)
				printFailure(w, reportedFailure(ctx, api, o))
			})
		}),
	}
	retry := awaitCommand(a, &cobra.Command{
		Use: "retry OPERATION", Short: "Retry an operation that is blocked or waiting", Example: "  paddock workspace operation retry $operation",
	}, (*workspaces.Client).RetryOperation)
	wait := awaitCommand(a, &cobra.Command{
		Use: "wait OPERATION", Short: "Wait for an operation, and fail unless it succeeds", Example: "  paddock workspace operation wait $operation",
	}, (*workspaces.Client).GetOperation)
	wait.Flags().Lookup("detach").Hidden = true
	c.AddCommand(list, info, retry, wait)
	return c
}

// awaitCommand completes a command that waits for the operation that get returns.
func awaitCommand(a *cli.App, c *cobra.Command, get func(*workspaces.Client, context.Context, string) (workspaces.Operation, error)) *cobra.Command {
	wait := newWaiter(a, c)
	c.Args = cli.Args(1, 1)
	c.RunE = withAPI(a, func(ctx context.Context, api *workspaces.Client, args []string) error {
		o, err := get(api, ctx, args[0])
		if err == nil {
			o, err = wait.wait(ctx, api, o)
		}
		return a.ShowResult(o, err, func(w io.Writer) { cli.Printf(w, "%s %s\n", o.ID, o.State) })
	})
	return c
}

func printOperation(w io.Writer, o workspaces.Operation) {
	field(w, "id", o.ID)
	field(w, "kind", o.Kind)
	field(w, "project", o.ProjectID)
	field(w, "workspace", o.WorkspaceID)
	field(w, "requested_by", o.ActorUserID)
	field(w, "created_at", o.CreatedAt)
	field(w, "updated_at", o.UpdatedAt)
	field(w, "state", o.State)
	field(w, "step", o.Step)
	field(w, "reason", o.ErrorCode)
	field(w, "retry_at", o.RetryAt)
}
