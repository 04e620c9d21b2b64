package templatecmd

import (
	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/localimage"
)

func exportCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "export TEMPLATE DESTINATION", Short: "Write a template as an OCI image", Args: cli.Args(2, 2),
		Long: `Write a template's files and configuration, without Paddock's guest agent, as an image of one layer.

DESTINATION is oci:DIR[:TAG] for an OCI layout, docker-archive:FILE[:NAME[:TAG]] for a tar archive,
or - for that archive on standard output. It must not exist. The archive is both an OCI layout and
the output of "docker save". NAME defaults to the template's alias or ID, and TAG to latest.`,
		Example: `  paddock tpl export app oci:app-image
  paddock tpl export app - | docker load`,
		RunE: func(c *cobra.Command, args []string) error {
			return a.WithClient(func(api *client.Client) error { return localimage.Export(c.Context(), a, api, args[0], args[1]) })
		},
	}
}
