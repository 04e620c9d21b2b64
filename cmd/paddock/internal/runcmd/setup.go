package runcmd

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// setupFlags are the flags of a run's setup.
type setupFlags struct {
	setup    workspaces.RunSetup
	allow    []string
	internet bool
	inject   cli.InjectFlag
}

func (s *setupFlags) addTo(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&s.setup.Command, "setup", "", "shell command to run in the checkout before the agent, with sudo; its files are cached (default: the repository's .paddock/setup.sh)")
	f.StringSliceVar(&s.allow, "setup-allow-out", nil, "let setup, but not the agent, connect to a domain, address or CIDR network")
	f.BoolVar(&s.internet, "setup-internet", false, "let setup, but not the agent, connect to all public addresses")
	s.inject.AddTo(c, "setup-inject", "like --inject, but the `RULE` ends before the agent starts")
	f.BoolVar(&s.setup.NoCache, "no-setup-cache", false, "run setup even if it is cached, and replace its cached files")
	f.BoolVar(&s.setup.Disabled, "no-setup", false, "run no setup, and not the repository's .paddock/start.sh")
}

// request returns the setup that the flags ask for, or nil.
func (s *setupFlags) request(c *cobra.Command) *workspaces.RunSetup {
	setup := s.setup
	if given := c.Flags().Changed("setup-internet"); given || len(s.allow)+len(s.inject.Rules) > 0 {
		if setup.Network = (&client.NetworkConfig{AllowOut: s.allow, Inject: s.inject.Rules}); given {
			setup.Network.AllowInternetAccess = &s.internet
		}
	}
	if setup == (workspaces.RunSetup{}) {
		return nil
	}
	return &setup
}

func printSetup(w io.Writer, r workspaces.Run) {
	if cli.Field(w, "Setup", r.SetupStatus); r.Setup == nil {
		return
	}
	cli.Field(w, "Setup command", cli.OneLine(r.Setup.Command))
	if n := r.Setup.Network; n != nil {
		if n.AllowInternetAccess != nil && *n.AllowInternetAccess {
			cli.Field(w, "Setup internet", "allowed")
		}
		cli.Field(w, "Setup allow out", strings.Join(n.AllowOut, ", "))
		printRules(w, "Setup inject", n.Inject)
	}
}

func printRules(w io.Writer, label string, rules []client.InjectRule) {
	for _, r := range rules {
		cli.Field(w, label, netpolicy.FormatInject(r))
	}
}
