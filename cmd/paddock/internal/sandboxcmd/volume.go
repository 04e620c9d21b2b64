package sandboxcmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// VolumeCommand returns `paddock volume`.
func VolumeCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "volume", Short: "Manage disks that outlive sandboxes"}
	c.AddCommand(volumeCreateCommand(a), volumeListCommand(a), volumeInfoCommand(a), volumeDownloadsCommand(a), volumeMergeCommand(a), volumePersistCommand(a), volumeRestoreCommand(a), volumeDeleteCommand(a))
	return c
}

func volumeCreateCommand(a *cli.App) *cobra.Command {
	var size string
	c := &cobra.Command{
		Use: "create NAME", Short: "Create a volume", Args: cli.Args(1, 1),
		Long: "Create a volume and print its name. It is placed on a host with the first sandbox that mounts it.\nRepeating the command with the same size changes nothing.",
		Example: `  paddock volume create data --size 10Gi
  paddock sandbox create app --volume data:/data`,
		RunE: func(c *cobra.Command, args []string) error {
			n, err := sandbox.Bytes(size, "Gi")
			if err != nil {
				return fmt.Errorf("--size: %w", err)
			}
			return a.WithClient(func(api *client.Client) error {
				v, err := api.CreateVolume(c.Context(), client.VolumeCreateRequest{Name: args[0], SizeBytes: n})
				return a.ShowResult(v, err, func(w io.Writer) { cli.Printf(w, "%s\n", v.Name) })
			})
		},
	}
	c.Flags().StringVar(&size, "size", "1Gi", "size limit, from 16Mi to 512Gi; the default unit is Gi")
	return c
}

func volumeListCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List volumes", Args: cli.Args(0, 0),
		Example: "  paddock volume list",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			list, err := api.ListVolumes(c.Context())
			created, when := a.CreatedColumn()
			header := "NAME\tSTATUS\tMIB\tHOST\tSANDBOX_ID\t" + created + "\tDURABLE"
			return a.ShowResult(list, err, tenantTable(header, list, func(v client.NamedVolume) string { return v.Tenant }, func(w io.Writer, v client.NamedVolume) {
				cli.Printf(w, "%s\t%s\t%d\t%s\t%s\t%s\t%s", v.Name, v.Status, v.SizeBytes>>20, cli.OrDash(v.HostID), cli.OrDash(v.SandboxID), when(v.CreatedAt), durableCell(v.Durable))
			}))
		}),
	}
}

func volumeInfoCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "info NAME", Short: "Show a volume's details", Args: cli.Args(1, 1),
		Example: "  paddock volume info data",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			v, err := api.GetVolume(c.Context(), args[0])
			return a.ShowResult(v, err, func(w io.Writer) {
				cli.Printf(w, "name:\t%s\nstatus:\t%s\nsize:\t%d MiB\nhost:\t%s\nvolume_id:\t%s\nsandbox_id:\t%s\ncreated_at:\t%s\n",
					v.Name, v.Status, v.SizeBytes>>20, cli.OrDash(v.HostID), cli.OrDash(v.VolumeID), cli.OrDash(v.SandboxID), v.CreatedAt)
				printDurable(w, v.Durable)
				cli.Field(w, "version", v.Version)
			})
		}),
	}
}

func volumeDeleteCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME...", Aliases: []string{"rm"}, Short: "Delete volumes and their data", Args: cli.Args(1, -1),
		Long:    "Delete volumes and their data. A volume that a sandbox or snapshot uses cannot be deleted.",
		Example: "  paddock volume delete data",
		RunE:    a.RunForEach("volume deleted", (*client.Client).DeleteVolume),
	}
}

// parseVolumeFlags parses the values of --volume.
func parseVolumeFlags(values []string) (list []client.NamedVolumeMount, err error) {
	if err := cli.RequireUTF8("--volume", values...); err != nil {
		return nil, err
	}
	for _, v := range values {
		name, path, ok := strings.Cut(v, ":")
		name, version, versioned := strings.Cut(name, "@")
		path, readOnly := strings.CutSuffix(path, ":ro")
		switch {
		case strings.Contains(name, "/") || strings.HasPrefix(name, "."):
			return nil, fault.New(fault.InvalidInput, "--volume %.200q: give a volume's name; to mount a host directory, use --mount", v)
		case !ok || strings.Contains(path, ":") || versioned && (version == "" || !readOnly):
			return nil, fault.New(fault.InvalidInput, "--volume %.200q: write it as NAME:/path or NAME[@VERSION]:/path:ro", v)
		}
		list = append(list, client.NamedVolumeMount{Name: name, Path: path, ReadOnly: readOnly, Version: version})
	}
	return list, nil
}

// formatVolume returns a mount as a value of --volume.
func formatVolume(m client.NamedVolumeMount) string {
	if m.ReadOnly {
		return m.Name + "@" + m.Version + ":" + m.Path + ":ro"
	}
	return m.Name + ":" + m.Path
}
