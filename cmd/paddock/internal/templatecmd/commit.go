package templatecmd

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// CommitCommand returns `commit`, a subcommand of both `tpl` and `sandbox`.
func CommitCommand(a *cli.App) *cobra.Command {
	var r client.CommitRequest
	var background bool
	c := &cobra.Command{
		Use: "commit SANDBOX|SNAPSHOT", Short: "Create a template from the files of a sandbox or snapshot", Args: cli.Args(1, 1),
		Long:    "Create a template from the files of a sandbox or snapshot. If both have the name that you give, it means the sandbox.",
		Example: "  paddock sandbox commit $id --alias configured",
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithClient(func(api *client.Client) (err error) {
				if strings.HasPrefix(args[0], sandbox.SnapshotPrefix) {
					r.SnapshotID = args[0]
				} else {
					r.SandboxID, err = cli.SandboxID(c.Context(), api, args[0])
				}
				if errors.Is(err, fault.SandboxNotFound) || sandbox.CheckReference(args[0]) != nil && err != nil {
					r.SandboxID = ""
					r.SnapshotID, err = cli.SnapshotInstead(c.Context(), api, args[0], err)
				}
				if err != nil {
					return err
				}
				j, err := api.Commit(c.Context(), r)
				if err != nil {
					return err
				}
				return showOrWatch(c.Context(), a, api, j, background)
			})
		},
	}
	c.Flags().StringVar(&r.Alias, "alias", "", "stable name for the template")
	c.Flags().BoolVar(&background, "detach", false, "return as soon as the job is accepted")
	return c
}
