package hostcmd

import (
	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/cubeapi"
)

func removeCommand(a *cli.App) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "remove HOST...", Aliases: []string{"rm"}, Short: "Take hosts out of the books",
		Long: "Take hosts out of the books that are cordoned and empty (`paddock host drain`). With --force a host may be neither, but\n" +
			"it must not report any more: it will not return, its sandboxes are lost, and it holds no template. Stop its cubelet first.\n" +
			"A cubelet that still runs, or returns, registers by itself, without cordon, labels and quota.",
		Args: cli.Args(1, -1), RunE: func(c *cobra.Command, args []string) error {
			return a.WithClient(func(api *cubeapi.Client) error {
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
	c.Flags().BoolVar(&force, "force", false, "the host will not return: its sandboxes are lost")
	return c
}
