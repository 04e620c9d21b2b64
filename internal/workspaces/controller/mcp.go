package controller

import (
	"context"
	"encoding/json"
	"net/netip"
	"net/url"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// addMCPServers gives a session its MCP servers, and marks those that the agent cannot reach.
func (n *node) addMCPServers(ctx context.Context, l *link, options *supportpb.GetSessionOptionsResponse, in *nodelink.Session) error {
	if options.GetMcpServers() == "" {
		return nil
	}
	if err := json.Unmarshal([]byte(options.GetMcpServers()), &in.MCPServers); err != nil || len(in.MCPServers) == 0 {
		return err
	}
	box := n.box.GetSubstrateSandboxId()
	if l.revision < nodelink.RevisionMCP {
		return n.substrate.OutdatedGuest(ctx, box, "pass MCP servers to an agent")
	}
	policy, err := netpolicy.Decode(options.GetSetup().GetAgentNetwork()) // set while the sandbox has the policy of its setup
	if err == nil && policy == nil {
		_, policy, err = n.substrate.Describe(ctx, box)
	}
	for i, s := range in.MCPServers {
		if u, err := url.Parse(s.URL); err == nil && s.URL != "" && !allowsURL(policy, u) {
			in.MCPServers[i].BlockedHost = u.Hostname()
		}
	}
	return err
}

func allowsURL(policy *client.NetworkConfig, u *url.URL) bool {
	if workspace.IsLoopbackHost(u.Hostname()) {
		return true
	}
	p, err := netpolicy.FromProto(netpolicy.ToProto(netpolicy.WithoutInjections(policy)))
	if err != nil || p == nil {
		return false
	}
	if address, err := netip.ParseAddr(u.Hostname()); err == nil {
		return p.Reaches(address)
	}
	domain, ok := netpolicy.ParseDomain(u.Hostname())
	return ok && (p.ListsEndpoint(proxywire.HostPort(u)) || p.AllowsByDefault() && !p.Denies(domain))
}
