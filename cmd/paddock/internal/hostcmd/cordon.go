package hostcmd

import (
	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/cubeapi"
)

// cordonCommand returns `host cordon` or `host uncordon`.
func cordonCommand(a *cli.App, cordoned bool) *cobra.Command {
	c := &cobra.Command{
		Use: "cordon HOST...", Short: "Keep new sandboxes and templates away from hosts",
		Long: "Keep new sandboxes and templates away from hosts, for maintenance. What is there stays and can be used.\nIt lasts until `paddock host uncordon`, also when the cubelet starts again.",
		Args: cli.Args(1, -1),
	}
	if !cordoned {
		c.Use, c.Short, c.Long = "uncordon HOST...", "Let hosts have new sandboxes and templates again", ""
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		return a.WithClient(func(api *cubeapi.Client) error {
			return cli.ForEach(args, func(id string) error {
				_, err := api.CordonHost(c.Context(), id, cordoned)
				if err == nil {
					cli.Printf(a.Stderr, "host %sed: %s\n", c.Name(), id)
				}
				return err
			})
		})
	}
	return c
}
