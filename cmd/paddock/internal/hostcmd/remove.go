package hostcmd

import (
	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func removeCommand(a *cli.App) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "remove HOST...", Aliases: []string{"rm"}, Short: "Deregister hosts", Args: cli.Args(1, -1),
		Example: `  paddock host remove host-b
  paddock host remove host-c --force`,
		Long: `Deregister hosts. A host must be cordoned and empty (see "paddock host drain").

--force removes any host that has stopped reporting, so stop its cubelet first. Its sandboxes
are marked lost and its template replicas are dropped.

With TLS, a removed host is also revoked (see "paddock host readmit"). Without it, a cubelet that
is still running, or restarts, registers again without its cordon, labels and quota.`,
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithClient(func(api *client.Client) error {
				return cli.ForEach(args, func(id string) error {
					err := api.RemoveHost(c.Context(), id, force)
					if err == nil {
						cli.Printf(a.Stderr, "host removed: %s\n", id)
					}
					return err
				})
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "remove a host that is permanently gone; its sandboxes are lost")
	return c
}
