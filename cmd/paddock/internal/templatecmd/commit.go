package templatecmd

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

func CommitCommand(a *cli.App) *cobra.Command {
	var r cubeapi.CommitRequest
	var background bool
	c := &cobra.Command{Use: "commit SANDBOX|SNAPSHOT", Short: "Make a template of what a sandbox or snapshot has on disk", Args: cli.Args(1, 1), RunE: func(c *cobra.Command, args []string) error {
		if strings.HasPrefix(args[0], sandbox.SnapshotPrefix) {
			r.SnapshotID = args[0]
		} else {
			r.SandboxID = args[0]
		}
		return a.WithClient(func(api *cubeapi.Client) error {
			j, err := api.Commit(c.Context(), r)
			if err != nil {
				return err
			}
			if background {
				return a.Show(j, func(w io.Writer) { printJob(w, j) })
			}
			return watchJob(c.Context(), a, api, j.JobID)
		})
	}}
	c.Flags().StringVar(&r.Alias, "alias", "", "stable name of the template")
	c.Flags().BoolVar(&background, "no-watch", false, "return once the job is there")
	return c
}
