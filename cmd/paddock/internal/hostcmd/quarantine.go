package hostcmd

import (
	"cmp"
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

func quarantineCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{
		Use: "quarantine", Short: "Recover or delete data that the database lacks",
		Long: `A host can have sandboxes, snapshots and volumes that the database lacks, for example after the
restore of an older database or the return of a removed host. Paddock keeps them, and pauses such a
sandbox, until you recover or delete them.`,
	}
	c.AddCommand(&cobra.Command{
		Use: "list HOST", Aliases: []string{"ls"}, Short: "List a host's quarantined sandboxes, snapshots and volumes", Args: cli.Args(1, 1),
		Example: "  paddock host quarantine list $host",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			items, err := api.ListQuarantined(c.Context(), args[0])
			return a.ShowResult(items, err, cli.Table("KIND\tID\tNAME\tTENANT\tSTATE\tSIZE_MIB", items, func(w io.Writer, i client.HostItem) {
				cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%d\n", i.Kind, i.ID, cmp.Or(i.Name, "-"), cmp.Or(i.Tenant, "-"), cmp.Or(i.State, "-"), i.SizeBytes>>20)
			}))
		}),
	},
		resolveCommand(a, "recover", "recovered", "Make quarantined items usable again", (*client.Client).RecoverQuarantined),
		resolveCommand(a, "delete", "deleted", "Delete quarantined items and their data", (*client.Client).DeleteQuarantined))
	return c
}

func resolveCommand(a *cli.App, verb, done, short string, call func(*client.Client, context.Context, string, string) ([]client.HostItem, error)) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: verb + " HOST [ID...]", Short: short, Args: cli.Args(1, -1),
		Example: "  paddock host quarantine " + verb + " $host --all",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			ids := args[1:]
			if all == (len(ids) > 0) {
				return fault.New(fault.InvalidInput, "give either IDs or --all")
			}
			if all {
				items, err := api.ListQuarantined(c.Context(), args[0])
				if err != nil {
					return err
				}
				for _, item := range items {
					ids = append(ids, item.ID)
				}
			}
			changed := []client.HostItem{}
			err := cli.ForEach(ids, func(id string) error {
				if slices.ContainsFunc(changed, func(item client.HostItem) bool { return item.ID == id }) {
					return nil // a volume that came back with its sandbox
				}
				items, err := call(api, c.Context(), args[0], id)
				reportItems(a, done, items)
				changed = append(changed, items...)
				return err
			})
			if err != nil && len(changed) == 0 {
				return err
			}
			return cmp.Or(err, a.ShowData(changed))
		}),
	}
	c.Flags().BoolVar(&all, "all", false, verb+" everything that is quarantined on the host")
	return c
}
