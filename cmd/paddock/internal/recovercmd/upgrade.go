package recovercmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// UpgradeCommand returns `paddock upgrade`.
func UpgradeCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "upgrade", Short: "Finish the upgrade of a cluster"}
	c.AddCommand(&cobra.Command{
		Use: "finalize", Short: "Allow formats that the previous release cannot read", Args: cli.Args(0, 0),
		Long: `Finish an upgrade, once every role has the new version. Until then, the cluster writes only data
that the previous release can read. The command fails while a role or a host of an earlier release
is known to be running. It cannot be undone, and earlier versions no longer start afterwards.`,
		Example: "  paddock upgrade finalize",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			own, err := api.FinalizeUpgrade(c.Context())
			return a.ShowResult(own, err, func(w io.Writer) { cli.Printf(w, "the installation writes format %d\n", own.Format) })
		}),
	})
	return c
}
