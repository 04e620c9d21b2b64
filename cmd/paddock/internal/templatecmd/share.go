package templatecmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func shareCommand(a *cli.App, name, short string, shared bool) *cobra.Command {
	return &cobra.Command{
		Use: name + " TEMPLATE", Short: short, Args: cli.Args(1, 1),
		Example: "  paddock tpl " + name + " app",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			t, err := api.ShareTemplate(c.Context(), args[0], shared)
			if err != nil {
				return err
			}
			return a.Show(t, func(w io.Writer) { printTemplate(w, t) })
		}),
	}
}
