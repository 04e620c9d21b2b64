package hostcmd

import (
	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// cordonCommand returns `host cordon` or `host uncordon`.
func cordonCommand(a *cli.App, cordoned bool) *cobra.Command {
	c := &cobra.Command{
		Use: "cordon HOST...", Short: "Stop placing new sandboxes and templates on hosts", Args: cli.Args(1, -1),
		Long: `Stop placing new sandboxes and templates on hosts, for maintenance. Existing ones remain usable.
The cordon survives cubelet restarts and lasts until "paddock host uncordon".`,
		Example: "  paddock host cordon $host",
	}
	if !cordoned {
		c.Use, c.Short, c.Long, c.Example = "uncordon HOST...", "Allow new sandboxes and templates on hosts again", "", "  paddock host uncordon $host"
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		return a.WithClient(func(api *client.Client) error {
			return cli.ForEach(args, func(id string) error {
				set := api.UncordonHost
				if cordoned {
					set = api.CordonHost
				}
				_, err := set(c.Context(), id)
				if err == nil {
					cli.Printf(a.Stderr, "host %sed: %s\n", c.Name(), id)
				}
				return err
			})
		})
	}
	return c
}
