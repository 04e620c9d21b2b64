package hostcmd

import (
	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func revokeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "revoke HOST...", Short: "Stop trusting hosts", Args: cli.Args(1, -1),
		Long: `Make every master refuse the reports and renewals of hosts, and stop calling them. Their sandboxes
become unreachable. Use "paddock host remove --force" to give those up.`,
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
