package main

import (
	"errors"
	"io"
	"net/netip"
	"slices"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

// networkFlags are what sandboxes may reach.
type networkFlags struct {
	internet    bool
	allow, deny []string
	closed      bool
	// Apart, because the first use of a flag empties its variable.
	allowCIDR, denyCIDR []string
}

func (n *networkFlags) add(c *cobra.Command) {
	f := c.Flags()
	f.BoolVar(&n.internet, "allow-internet-access", false, "let sandboxes reach every public address")
	f.StringSliceVar(&n.allow, "allow-out", nil, "domain (also *.example.com), address or network that sandboxes may reach; private ones only by address")
	f.BoolVar(&n.closed, "no-public-traffic", false, "the proxy asks for the traffic token of a sandbox, and its guest for its own; -o json shows both")
	f.StringSliceVar(&n.deny, "deny-out", nil, "domain, address or network that they may not reach, unless --allow-out has it")
	f.StringSliceVar(&n.allowCIDR, "allow-out-cidr", nil, "the same as --allow-out")
	f.StringSliceVar(&n.denyCIDR, "deny-out-cidr", nil, "the same as --deny-out")
}

// config returns what the flags say; nil when none was given.
func (n *networkFlags) config(a *app, c *cobra.Command) *cubeapi.NetworkConfig {
	given := c.Flags().Changed("allow-internet-access")
	allow, deny := slices.Concat(n.allow, n.allowCIDR), slices.Concat(n.deny, n.denyCIDR)
	if !given && len(allow)+len(deny) == 0 && !n.closed {
		return nil
	}
	for _, entry := range allow {
		a.warnHostBits("--allow-out", entry)
	}
	for _, entry := range deny {
		a.warnHostBits("--deny-out", entry)
	}
	config := &cubeapi.NetworkConfig{AllowOut: allow, DenyOut: deny}
	if given {
		config.AllowInternetAccess = &n.internet
	}
	if n.closed {
		public := false
		config.AllowPublicTraffic = &public
	}
	return config
}

// warnHostBits reports a network such as 192.0.2.7/24, which covers more than the
// address in it.
func (a *app) warnHostBits(where, entry string) {
	if p, err := netip.ParsePrefix(entry); err == nil && p != p.Masked() {
		a.warnf("%s: %s means the whole network %s; for that one address write %s", where, entry, p.Masked(), p.Addr())
	}
}

func (a *app) templateCreateCommand() *cobra.Command {
	var file, alias, instanceType string
	var nodes []string
	var network networkFlags
	c := &cobra.Command{Use: "create", Short: "Make a template of an artifact that is there, from a whole create request", Args: args(0, 0), RunE: func(c *cobra.Command, _ []string) error {
		if file == "" {
			return fault.New(fault.InvalidInput, "--file is missing")
		}
		written, err := readRequestFile[cubeapi.TemplateCreateRequest](a, file)
		if err != nil {
			return err
		}
		request := written.fields
		for field, flag := range map[string]string{"alias": alias, "instance_type": instanceType} {
			if flag != "" {
				request[field] = flag
			}
		}
		if len(nodes) > 0 {
			request["distribution_scope"] = nodes
		}
		if config := network.config(a, c); config != nil {
			if request["cube_network_config"] != nil || request["cubevs_context"] != nil {
				a.warnf("the network flags replace the whole network policy of %s", written.name)
			}
			delete(request, "cubevs_context")
			request["cube_network_config"] = config
		}
		if _, said := request["requestID"]; !said {
			request["requestID"] = id.New("cli-")
		}
		return a.with(func(api *cubeapi.Client) error {
			t, err := api.CreateTemplate(c.Context(), request)
			if err != nil {
				return written.locate(err)
			}
			return a.show(t.Template, func(w io.Writer) { printTemplate(w, t.Template) })
		})
	}}
	f := c.Flags()
	f.StringVarP(&file, "file", "f", "", "request in YAML or JSON; - reads standard input (required)")
	f.StringVar(&alias, "alias", "", "stable name of the template")
	f.StringVar(&instanceType, "instance-type", "", "kind of host")
	f.StringSliceVar(&nodes, "node", nil, "host to distribute to (default: all healthy ones)")
	network.add(c)
	return c
}

func (a *app) renderCommand() *cobra.Command {
	var file, name string
	c := &cobra.Command{Use: "render [TEMPLATE]", Short: "Show what a create of a sandbox would do, without making one", Args: args(0, 1), RunE: func(c *cobra.Command, given []string) error {
		written, err := readRequestFile[cubeapi.SandboxCreateRequest](a, file)
		if err != nil {
			return err
		}
		request := written.fields
		if name == "" && len(given) > 0 {
			name = given[0]
		}
		if name != "" {
			request["template_id"] = name
		}
		if len(request) == 0 {
			return fault.New(fault.InvalidInput, "--file or --template-id is missing")
		}
		return a.with(func(api *cubeapi.Client) error {
			p, err := api.Preview(c.Context(), request)
			if err != nil {
				return written.locate(err)
			}
			var failed error
			err = a.show(p, func(w io.Writer) {
				for _, part := range []struct {
					name string
					v    any
				}{{"api_request", p.APIRequest}, {"merged_request", p.MergedRequest}, {"cubelet_request", p.CubeletRequest}} {
					printf(w, "%s:\n", part.name)
					failed = errors.Join(failed, writeJSON(w, part.v, "  "))
				}
			})
			return errors.Join(err, failed)
		})
	}}
	c.Flags().StringVarP(&file, "file", "f", "", "request of a sandbox in YAML or JSON; - reads standard input")
	c.Flags().StringVar(&name, "template-id", "", "template, by id or alias, as the argument")
	return c
}
