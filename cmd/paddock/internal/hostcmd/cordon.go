package hostcmd

import (
	"context"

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
	set := (*client.Client).CordonHost
	if !cordoned {
		set = (*client.Client).UncordonHost
		c.Use, c.Short, c.Long, c.Example = "uncordon HOST...", "Allow new sandboxes and templates on hosts again", "", "  paddock host uncordon $host"
	}
	c.RunE = a.RunForEach("host "+c.Name()+"ed", func(api *client.Client, ctx context.Context, id string) error {
		_, err := set(api, ctx, id)
		return err
	})
	return c
}
