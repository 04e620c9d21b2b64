package e2b

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// Egress holds the network fields that a create and an update share. It is exported so that its
// fields are decoded where it is embedded.
type Egress struct {
	AllowOut []string `json:"allowOut,omitempty" max:"256"`
	DenyOut  []string `json:"denyOut,omitempty" max:"256"`

	Rules       json.RawMessage `json:"rules,omitempty"`
	EgressProxy any             `json:"egressProxy,omitempty"`
	DNSServers  []string        `json:"dnsServers,omitempty"`
}

func (e Egress) check() error {
	switch {
	case e.EgressProxy != nil:
		return unsupported("network.egressProxy")
	case e.DNSServers != nil:
		return unsupported("network.dnsServers")
	}
	return nil
}

type createNetwork struct {
	Egress
	AllowPublicTraffic *bool   `json:"allowPublicTraffic,omitempty"`
	ExposeLocalhost    *bool   `json:"exposeLocalhostPorts,omitempty"`
	MaskRequestHost    string  `json:"maskRequestHost,omitempty"`
	HTTPSPorts         []int32 `json:"httpsPorts,omitempty" max:"64"`
}

// native returns nil if nothing is set, so that a snapshot's policy carries over.
func (n createNetwork) native(internet *bool) (*client.NetworkConfig, error) {
	policy := &client.NetworkConfig{AllowInternetAccess: internet, AllowOut: n.AllowOut, DenyOut: n.DenyOut, AllowPublicTraffic: n.AllowPublicTraffic, MaskRequestHost: n.MaskRequestHost}
	err := addRules(policy, n.Rules)
	if internet == nil && n.AllowOut == nil && n.DenyOut == nil && n.AllowPublicTraffic == nil && n.MaskRequestHost == "" && len(policy.Inject)+len(policy.Rules) == 0 {
		return nil, err
	}
	return policy, err
}

func policyOf(s *client.Sandbox) *client.NetworkConfig {
	return cmp.Or(s.Network, &client.NetworkConfig{})
}

func networkOf(s *client.Sandbox) createNetwork {
	p := policyOf(s)
	n := createNetwork{
		Egress:             Egress{AllowOut: bareAddresses(p.AllowOut), DenyOut: bareAddresses(p.DenyOut), Rules: rulesOf(p)},
		AllowPublicTraffic: new(!isFalse(p.AllowPublicTraffic)), MaskRequestHost: p.MaskRequestHost,
	}
	if s.E2B != nil {
		n.HTTPSPorts, n.ExposeLocalhost = s.E2B.HTTPSPorts, new(true)
	}
	return n
}

// bareAddresses drops the /32 that the master appends to a single address.
func bareAddresses(list []string) (bare []string) {
	for _, entry := range list {
		bare = append(bare, strings.TrimSuffix(entry, "/32"))
	}
	return bare
}

// harborLabel is in the metadata of every sandbox that the Harbor harness creates.
const harborLabel = "harbor.trial_name"

// updateNetwork replaces a sandbox's egress policy.
func (c *call) updateNetwork() error {
	var in struct {
		Egress
		Internet *bool `json:"allow_internet_access"`
		// Only CubeSandbox has these.
		CubeInternet       *bool  `json:"allowInternetAccess"`
		AllowPublicTraffic *bool  `json:"allowPublicTraffic"`
		MaskRequestHost    string `json:"maskRequestHost"`
	}
	if err := c.read(&in); err != nil {
		return err
	}
	if err := in.check(); err != nil {
		return err
	}
	s, err := c.sandbox(c.api.GetSandbox)
	if err != nil {
		return err
	}
	was := policyOf(s)
	if in.AllowPublicTraffic != nil && isFalse(in.AllowPublicTraffic) != isFalse(was.AllowPublicTraffic) {
		return unsupported("changing allowPublicTraffic")
	}
	in.Internet = cmp.Or(in.Internet, in.CubeInternet)
	// An omitted value is kept, so that a program can revoke an allow-list with an empty update.
	// Harbor and CubeSandbox's SDK send an empty update to ask for the internet.
	resets := s.Labels[harborLabel] != "" || c.cube && in.Rules == nil && in.AllowPublicTraffic == nil && in.MaskRequestHost == ""
	if resets && in.Internet == nil && in.AllowOut == nil && in.DenyOut == nil && c.cfg.InternetAccess {
		in.Internet = new(true)
	}
	policy := &client.NetworkConfig{AllowInternetAccess: cmp.Or(in.Internet, was.AllowInternetAccess), AllowOut: in.AllowOut, DenyOut: in.DenyOut, MaskRequestHost: was.MaskRequestHost}
	if c.cube || in.MaskRequestHost != "" {
		policy.MaskRequestHost = in.MaskRequestHost
	}
	if err := addRules(policy, in.Rules); err != nil {
		return err
	}
	c.allowRuleHosts(policy)
	var warnings []string
	api := c.api.With(client.WithWarningHandler(func(w []string) { warnings = w }))
	if _, err := api.UpdateSandbox(c.ctx, client.SandboxUpdateRequest{SandboxID: s.SandboxID, Network: netpolicy.AllowFirst(policy)}); err != nil {
		return ruleError(err)
	}
	if len(warnings) > 0 { // success must mean that the policy is in force
		return withStatus(http.StatusServiceUnavailable, fault.New(fault.HostUnreachable, "%s", strings.Join(warnings, "; ")))
	}
	return c.done(nil)
}
