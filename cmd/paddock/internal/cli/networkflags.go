package cli

import (
	"net/netip"
	"slices"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
)

// NetworkFlags are the flags of a sandbox's network policy.
type NetworkFlags struct {
	internet    bool
	allow, deny []string
	closed      bool
	inject      InjectFlag
	// Separate variables, because the first use of a flag resets its variable.
	allowCIDR, denyCIDR []string
}

func (n *NetworkFlags) AddTo(c *cobra.Command) {
	f := c.Flags()
	f.BoolVar(&n.internet, "allow-internet-access", false, "allow connections to all public addresses; =false also drops the public destinations that the template allows")
	f.StringSliceVar(&n.allow, "allow-out", nil, "allow connections to a domain (also *.example.com, or db.example.com:5432 for one TCP port), address or CIDR network; private destinations must be given by address")
	f.BoolVar(&n.closed, "no-public-traffic", false, "require the sandbox's traffic token at the proxy and its guest token at the guest API; -o json shows both; only at creation")
	f.StringSliceVar(&n.deny, "deny-out", nil, "deny connections to a domain, address or CIDR network; the more specific of two entries wins, and a denial wins a tie")
	f.StringSliceVar(&n.allowCIDR, "allow-out-cidr", nil, "same as --allow-out")
	f.StringSliceVar(&n.denyCIDR, "deny-out-cidr", nil, "same as --deny-out")
}

// AddInjectTo adds --inject, which templates do not have.
func (n *NetworkFlags) AddInjectTo(c *cobra.Command) {
	n.inject.AddTo(c, "inject", "set a header or a query parameter on HTTPS requests, outside the sandbox; a `RULE` is '[METHOD,... ]DOMAIN[/PATH]:HEADER=VALUE' or '...?PARAMETER=VALUE', with ${secrets.NAME} in VALUE for a stored secret")
}

// Config returns the network policy, or nil if no network flag was given.
func (n *NetworkFlags) Config(a *App, c *cobra.Command) *client.NetworkConfig {
	given := c.Flags().Changed("allow-internet-access")
	allow, deny := slices.Concat(n.allow, n.allowCIDR), slices.Concat(n.deny, n.denyCIDR)
	if !given && len(allow)+len(deny)+len(n.inject.Rules) == 0 && !n.closed && !c.Flags().Changed("deny-out") {
		return nil
	}
	for _, entry := range allow {
		a.WarnHostBits("--allow-out", entry)
	}
	for _, entry := range deny {
		a.WarnHostBits("--deny-out", entry)
	}
	config := &client.NetworkConfig{AllowOut: allow, DenyOut: deny}
	if len(deny) == 0 && c.Flags().Changed("deny-out") {
		config.DenyOut = []string{} // An update then removes the denials.
	}
	config.Inject = append(config.Inject, n.inject.Rules...)
	if given {
		config.AllowInternetAccess = &n.internet
	}
	if n.closed {
		config.AllowPublicTraffic = new(false)
	}
	return config
}

// WarnHostBits reports a network such as 192.0.2.7/24, which covers more than the
// address in it.
func (a *App) WarnHostBits(where, entry string) {
	if p, err := netip.ParsePrefix(entry); err == nil && p != p.Masked() {
		a.Warnf("%s: %s means the whole network %s; for that one address write %s", where, entry, p.Masked(), p.Addr())
	}
}
