package sandboxcmd

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

func egressCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "egress SANDBOX", Short: "Show where a sandbox connected, and what was blocked", Args: cli.Args(1, 1),
		Long:    "Show a sandbox's outbound traffic by destination and verdict. SENT and RECEIVED are in bytes.",
		Example: "  paddock sandbox egress $id",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, args []string) error {
			log, err := api.SandboxEgress(c.Context(), args[0])
			return a.ShowResult(log, err, func(w io.Writer) { cli.PrintEgress(w, *log) })
		}),
	}
}

// warnUnreachable reports injection rules for domains that the sandbox's policy does not allow.
func warnUnreachable(a *cli.App, s *client.Sandbox) {
	warned := map[string]bool{}
	for _, r := range netpolicy.Injections(s.Network) {
		if !warned[r.Domain] && !netpolicy.AllowsDomain(s.Network, netpolicy.Domain(r.Domain)) {
			a.Warnf("--inject allows no traffic; to reach its domain, add --allow-out '%s'", r.Domain)
			warned[r.Domain] = true
		}
	}
}
