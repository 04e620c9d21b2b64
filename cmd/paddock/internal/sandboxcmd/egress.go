package sandboxcmd

import (
	"context"
	"io"
	"net/netip"
	"slices"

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
		RunE: a.RunWithSandbox(func(c *cobra.Command, api *client.Client, args []string) error {
			log, err := api.SandboxEgress(c.Context(), args[0])
			return a.ShowResult(log, err, func(w io.Writer) {
				cli.PrintEgress(w, *log)
				blocked := cli.BlockedDestinations(*log)
				if s, err := api.GetSandbox(c.Context(), args[0]); err == nil { // otherwise the advice is only longer
					blocked = withoutAllowed(blocked, s.Network)
				}
				cli.PrintAllowAdvice(w, "paddock sandbox update "+args[0]+" --add-allow-out", blocked)
			})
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

// withoutAllowed removes the destinations that a policy's allow list covers.
func withoutAllowed(destinations []string, c *client.NetworkConfig) []string {
	p, err := netpolicy.FromProto(netpolicy.ToProto(c))
	if err != nil || p == nil {
		return destinations
	}
	return slices.DeleteFunc(destinations, func(s string) bool {
		if ip, err := netip.ParseAddr(s); err == nil {
			return p.ListsAddress(ip) && p.Reaches(ip)
		}
		if e, ok := netpolicy.ParseEndpoint(s); ok {
			return slices.Contains(p.PortsOf(e.Name), e.Port)
		}
		return p.ListsName(netpolicy.Domain(s))
	})
}

// updateSandbox sends an update, and reports the injection rules that it removed. With add, the new
// policy is the current one with those destinations allowed too.
func updateSandbox(ctx context.Context, a *cli.App, api *client.Client, r client.SandboxUpdateRequest, add []string) (*client.Sandbox, error) {
	if r.Network == nil && len(add) == 0 {
		return api.UpdateSandbox(ctx, r)
	}
	before, err := api.GetSandbox(ctx, r.SandboxID)
	if err != nil {
		return nil, err
	}
	r.Network = netpolicy.KeepDenials(before.Network, r.Network)
	if len(add) > 0 {
		for _, entry := range add {
			a.WarnHostBits("--add-allow-out", entry)
		}
		r.Network = netpolicy.Merge(before.Network, &client.NetworkConfig{AllowOut: withoutAllowed(add, before.Network)})
		r.Network.AllowPublicTraffic = nil // fixed at creation
	}
	s, err := api.UpdateSandbox(ctx, r)
	if err != nil {
		return nil, err
	}
	for _, old := range netpolicy.Injections(before.Network) {
		replaces := func(rule client.InjectRule) bool { return netpolicy.Rule(rule).Scope() == netpolicy.Rule(old).Scope() }
		if !slices.ContainsFunc(r.Network.Inject, replaces) {
			a.Warnf("the new policy drops --inject '%s'; to keep a rule, repeat it or use --add-allow-out", netpolicy.FormatInject(old))
		}
	}
	warnUnreachable(a, s)
	return s, nil
}
