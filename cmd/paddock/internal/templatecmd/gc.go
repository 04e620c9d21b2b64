package templatecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/cubeapi"
)

func gcCommand(a *cli.App) *cobra.Command {
	var r cubeapi.GCRequest
	c := &cobra.Command{
		Use: "gc", Short: "Remove artifacts that nothing has needed for long", Args: cli.Args(0, 0),
		Long: "Remove from hosts and store the artifacts that no template and no job has needed for master.artifact_gc_after.\n" +
			"The master does so by itself; this does it now, and with --dry-run says what would go.",
		RunE: func(c *cobra.Command, _ []string) error {
			return a.WithClient(func(api *cubeapi.Client) error {
				resp, err := api.GC(c.Context(), r)
				if err != nil {
					return err
				}
				return a.Show(resp, func(w io.Writer) {
					fmt.Fprintln(w, "ARTIFACT_ID\tSTATUS\tBYTES\tUNUSED_SINCE\tHOSTS")
					for _, one := range resp.Artifacts {
						cli.Printf(w, "%s\t%s\t%d\t%s\t%s\n", one.ArtifactID, one.Status, one.SizeBytes, one.UnusedSince, cli.JoinOrDash(one.Hosts))
					}
					cli.Printf(w, "\ntotal:\t%d artifacts, %d bytes, %d rows\n", len(resp.Artifacts), resp.TotalBytes, resp.OrphanRows)
				})
			})
		},
	}
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "only print what would be removed")
	return c
}
