package hostcmd

import (
	"context"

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
		Long: `Deregister hosts. A host must be cordoned and empty (see "paddock host drain").

--force removes any host that has stopped reporting, so stop its cubelet first. Its sandboxes
are marked lost and its template replicas are dropped.

With TLS, a removed host is also revoked (see "paddock host readmit"). Without it, a cubelet that
is still running, or restarts, registers again without its cordon, labels and quota.`,
		RunE: a.RunForEach("host removed", func(api *client.Client, ctx context.Context, id string) error {
			return api.RemoveHost(ctx, id, force)
		}),
	}
	c.Flags().BoolVar(&force, "force", false, "remove a host that is permanently gone; its sandboxes are lost")
	return c
}

func revokeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "revoke HOST...", Short: "Stop trusting hosts", Args: cli.Args(1, -1),
		Long: `Revoke the identity of hosts. Every master rejects their heartbeats and certificate renewals, and
stops calling them. Their sandboxes become unreachable; "paddock host remove --force" marks them as lost.`,
		Example: "  paddock host revoke worker-3",
		RunE:    a.RunForEach("host revoked", (*client.Client).RevokeHost),
	}
}

func readmitCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "readmit HOST...", Short: "Let revoked or removed hosts join again", Args: cli.Args(1, -1),
		Long: `Free the ids of revoked or removed hosts, so that any valid join token can take them. A cubelet
with tls.join_token then joins again by itself, with a new key.`,
		Example: "  paddock host readmit worker-3",
		RunE:    a.RunForEach("host readmitted", (*client.Client).ReadmitHost),
	}
}
