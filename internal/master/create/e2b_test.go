package create

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

func TestE2BDefaultKeepsARestrictedPolicy(t *testing.T) {
	allowed := []string{"192.0.2.1"}
	masked := &client.NetworkConfig{MaskRequestHost: "localhost"}
	for name, c := range map[string]struct {
		template, snapshot, request *client.NetworkConfig
		internet                    bool
		denied                      []string
	}{
		"no policy":                   {internet: true},
		"a template's allow-list":     {template: &client.NetworkConfig{AllowOut: allowed}},
		"a snapshot without internet": {snapshot: &client.NetworkConfig{AllowInternetAccess: new(false)}, request: masked},
		"a snapshot's allow-list":     {snapshot: &client.NetworkConfig{AllowOut: allowed}, request: masked},
		"a snapshot's deny-list": {
			snapshot: &client.NetworkConfig{AllowInternetAccess: new(true), DenyOut: allowed}, request: masked, internet: true, denied: allowed,
		},
		"a request for internet": {
			snapshot: &client.NetworkConfig{AllowInternetAccess: new(false)}, request: &client.NetworkConfig{AllowInternetAccess: new(true)}, internet: true,
		},
	} {
		p := plan{req: client.SandboxCreateRequest{Network: c.request, E2B: &client.E2BOptions{InternetByDefault: true}}}
		if c.snapshot != nil {
			stored, err := json.Marshal(spec.StoredSnapshot{Current: &spec.StoredNetwork{Config: c.snapshot}})
			if err != nil {
				t.Fatal(err)
			}
			p.from = sandbox.Snapshot{Request: stored}
			if err := p.inherit(); err != nil {
				t.Fatal(err)
			}
		}
		got := netpolicy.Merge(c.template, withDefaultInternet(c.template, p.req))
		if internet := got.AllowInternetAccess != nil && *got.AllowInternetAccess; internet != c.internet || !slices.Equal(got.DenyOut, c.denied) {
			t.Errorf("%s: internet %v, denied %v", name, internet, got.DenyOut)
		}
	}
}
