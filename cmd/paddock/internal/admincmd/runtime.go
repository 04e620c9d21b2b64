package admincmd

import (
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
)

// RuntimeCommand returns `paddock runtime`.
func RuntimeCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{Use: "runtime", Short: "List and retire versions of gVisor, on this host or everywhere"}
	c.AddCommand(listRuntimesCommand(a), retireCommand(a))
	return c
}

func listRuntimesCommand(a *cli.App) *cobra.Command {
	var everywhere bool
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the versions of runsc and the state that needs each", Args: cli.Args(0, 0),
		Long: `List this host's versions of runsc, with the sandboxes and snapshots whose memory needs each.
The list says whether each version is installed, kept from before an upgrade, missing, or retired
for the whole installation. Run the command as the cubelet's user, with the cubelet's configuration
and environment.

With --everywhere, ask the master about all hosts and the object store instead. That needs an operator key.`,
		Example: `  paddock runtime list
  paddock runtime list --everywhere`,
		RunE: func(c *cobra.Command, _ []string) error {
			if everywhere {
				return listRuntimesEverywhere(c.Context(), a)
			}
			l, err := a.Load()
			if err != nil {
				return err
			}
			all, err := cubelet.Runtimes(l.Config)
			return a.ShowResult(all, err, func(w io.Writer) { printRuntimes(w, all) })
		},
	}
	c.Flags().BoolVar(&everywhere, "everywhere", false, "list the whole installation, and not only this host")
	return c
}

func printRuntimes(w io.Writer, all []*cubelet.Runtime) {
	cli.Printf(w, "VERSION\tSTATE\tNEEDED_BY\tKIND\n")
	for _, r := range all {
		rows := func(kind string, ids ...string) {
			for _, id := range ids {
				cli.Printf(w, "%s\t%s\t%s\t%s\n", r.Version, r.State, id, kind)
			}
		}
		rows("running", r.Running...)
		rows("paused", r.Paused...)
		rows("snapshot", r.Snapshots...)
		if len(r.Running)+len(r.Paused)+len(r.Snapshots) == 0 {
			rows("-", "-")
		}
	}
}

func retireCommand(a *cli.App) *cobra.Command {
	var force, everywhere bool
	c := &cobra.Command{
		Use: "retire VERSION", Short: "Stop using a previous version of runsc, on this host or everywhere", Args: cli.Args(1, 1),
		Long: `Retire a previous version of runsc, so that no sandbox on this host runs on it again. This is
refused while a sandbox runs on it, or saved memory needs it. Saved files need no particular version.

With --everywhere, no present or future host restores memory with the version again. That needs an
operator key, and cannot be undone. With --force, sandboxes that run on it continue until they are
paused, and then resume only from their files.`,
		Example: `  paddock runtime retire $version
  paddock runtime list --everywhere
  paddock runtime retire --everywhere $version`,
		RunE: func(c *cobra.Command, args []string) error {
			if everywhere {
				return retireEverywhere(c.Context(), a, args[0], force)
			}
			l, err := a.Load()
			if err != nil {
				return err
			}
			r, err := cubelet.RetireRuntime(l.Config, args[0], force)
			return a.ShowResult(r, err, func(w io.Writer) {
				cli.Printf(w, "Retired %s.\n", r.Version)
				for _, id := range slices.Concat(r.Paused, r.Snapshots) {
					cli.Printf(w, "The memory of %s can no longer be restored; its files remain.\n", id)
				}
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "retire it although paused sandboxes or snapshots need it for their memory")
	c.Flags().BoolVar(&everywhere, "everywhere", false, "retire it for the whole installation, and not only on this host")
	return c
}
