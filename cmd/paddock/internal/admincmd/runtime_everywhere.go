package admincmd

import (
	"cmp"
	"context"
	"io"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func listRuntimesEverywhere(ctx context.Context, a *cli.App) error {
	return a.WithClient(func(api *client.Client) error {
		list, err := api.ListRuntimes(ctx)
		for _, h := range list.UncheckedHosts {
			a.Warnf("the list lacks what only host %s has: %s", h.HostID, h.Reason)
		}
		return a.ShowResult(list, err, func(w io.Writer) {
			cli.Printf(w, "VERSION\tSTATE\tNEEDED_BY\tKIND\tHOST\n")
			for _, r := range list.Runtimes {
				printUses(w, r)
			}
		})
	})
}

func printUses(w io.Writer, r client.Runtime) {
	state := "previous"
	if r.Retired {
		state = "retired"
	} else if len(r.InstalledOn) > 0 {
		state = "installed"
	}
	for _, use := range r.NeededBy {
		cli.Printf(w, "%s\t%s\t%s\t%s\t%s\n", r.Version, state, use.ID, use.Kind, cmp.Or(use.HostID, "-"))
	}
	if r.Omitted > 0 {
		cli.Printf(w, "%s\t%s\t(%d more)\t-\t-\n", r.Version, state, r.Omitted)
	}
	if len(r.NeededBy) == 0 {
		cli.Printf(w, "%s\t%s\t-\t-\t-\n", r.Version, state)
	}
}

func retireEverywhere(ctx context.Context, a *cli.App, version string, force bool) error {
	return a.WithClient(func(api *client.Client) error {
		result, err := api.RetireRuntime(ctx, version, client.RuntimeRetireRequest{Force: force})
		for _, h := range result.UncheckedHosts {
			a.Warnf("host %s has not confirmed the retirement: %s", h.HostID, h.Reason)
		}
		return a.ShowResult(result, err, func(w io.Writer) {
			cli.Printf(w, "Retired %s for the whole installation.\n", version)
			for _, use := range result.Runtime.NeededBy {
				if use.Kind == client.RuntimeUseRunning {
					cli.Printf(w, "%s still runs on it, and can no longer save its memory. Pause it with --memory=false, and resume it.\n", use.ID)
				} else {
					cli.Printf(w, "The memory of %s can no longer be restored; its files remain.\n", use.ID)
				}
			}
			if result.Runtime.Omitted > 0 {
				cli.Printf(w, "%d more sandboxes or snapshots needed it.\n", result.Runtime.Omitted)
			}
		})
	})
}
