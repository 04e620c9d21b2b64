package templatecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func gcCommand(a *cli.App) *cobra.Command {
	var r client.GCRequest
	c := &cobra.Command{
		Use: "gc", Short: "Garbage-collect unused artifacts", Args: cli.Args(0, 0),
		Long: `Remove artifacts that no template or job has used for master.artifact_gc_after from the hosts
and the artifact store. The master does this periodically; this command does it now.`,
		Example: "  paddock tpl gc --dry-run",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			resp, err := api.GC(c.Context(), r)
			return a.ShowResult(resp, err, func(w io.Writer) {
				fmt.Fprintln(w, "ARTIFACT_ID\tSTATUS\tBYTES\tUNUSED_SINCE\tHOSTS")
				for _, one := range resp.Artifacts {
					cli.Printf(w, "%s\t%s\t%d\t%s\t%s\n", one.ArtifactID, one.Status, one.SizeBytes, one.UnusedSince, cli.JoinOrDash(one.Hosts))
				}
				cli.Printf(w, "\ntotal:\t%d artifacts, %d bytes, %d rows\n", len(resp.Artifacts), resp.TotalBytes, resp.OrphanRows)
			})
		}),
	}
	c.Flags().BoolVar(&r.DryRun, "dry-run", false, "show what would be removed, without removing it")
	return c
}
