package hostcmd

import (
	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func removeCommand(a *cli.App) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "remove HOST...", Aliases: []string{"rm"}, Short: "Deregister hosts", Args: cli.Args(1, -1),
		Example: `  paddock host remove host-b
  paddock host remove host-c --force`,
		Long: `Deregister hosts. A host must be cordoned and empty (see "paddock host drain"), and must not be
the last one that can resume an evicted sandbox.

--force removes any host that has stopped reporting, so stop its cubelet first. Its durable
sandboxes, snapshots and volumes are kept for other hosts, and the rest is marked lost; the command
lists both. If you then restore a backup of the host, you can recover the rest from its quarantine.

With TLS, a removed host is also revoked (see "paddock host readmit"). Without it, a cubelet that
is still running, or restarts, registers again without its cordon, labels and quota.`,
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			type removal struct {
				cli.Change
				Kept []client.HostItem `json:"kept,omitempty"`
				Lost []client.HostItem `json:"lost,omitempty"`
			}
			return cli.ShowEach(a, args, func(id string) (removal, error) {
				kept, lost, err := api.RemoveHostWithReport(c.Context(), id, force)
				if err == nil {
					cli.Printf(a.Stderr, "host removed: %s\n", id)
					reportItems(a, "  kept", kept)
					reportItems(a, "  lost", lost)
				}
				return removal{cli.Change{Kind: "host", ID: id, Result: "removed"}, kept, lost}, err
			})
		}),
	}
	c.Flags().BoolVar(&force, "force", false, "remove a host that is permanently gone; whatever is not durable is lost")
	return c
}

func revokeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "revoke HOST...", Short: "Stop trusting hosts", Args: cli.Args(1, -1),
		Long: `Revoke the identity of hosts. Every master rejects their heartbeats and certificate renewals, and
stops calling them. Their sandboxes become unreachable; "paddock host remove --force" gives up those that are not durable.`,
		Example: "  paddock host revoke worker-3",
		RunE:    a.RunForEach("host revoked", (*client.Client).RevokeHost),
	}
}

func readmitCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "readmit HOST...", Short: "Let revoked or removed hosts join again", Args: cli.Args(1, -1),
		Long: `Let revoked or removed hosts join again under their old IDs, with any valid join token. A cubelet
that has the setting tls.join_token then joins again by itself, with a new key.

This also lets a machine that was refused as a duplicate replace a host that has stopped.`,
		Example: "  paddock host readmit worker-3",
		RunE:    a.RunForEach("host readmitted", (*client.Client).ReadmitHost),
	}
}
