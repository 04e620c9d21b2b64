package sandboxcmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func volumeMergeCommand(a *cli.App) *cobra.Command {
	var r client.VolumeMergeRequest
	c := &cobra.Command{
		Use: "merge FROM INTO TASK", Short: "Add a task's recorded downloads to another recording", Args: cli.Args(3, 3),
		Long: `Add the downloads that the volume FROM has of a task to the volume INTO, and print the name of INTO.
They replace the earlier answers to the same requests. The command can be repeated, and it leaves FROM as it is.`,
		Example: "  paddock volume merge tb2.part-3f2a tb2 fix-git",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			r.From, r.Into, r.Task = args[0], args[1], args[2]
			if err := api.MergeVolume(c.Context(), r); err != nil {
				return err
			}
			v, err := api.GetVolume(c.Context(), r.Into)
			return a.ShowResult(v, err, func(w io.Writer) { cli.Printf(w, "%s\n", v.Name) })
		}),
	}
	c.Flags().BoolVar(&r.Replace, "replace", false, "drop all earlier downloads of the task")
	return c
}
