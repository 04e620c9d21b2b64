package netpolicy

import (
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
)

// This test only classifies addresses. It connects to nothing.
func TestSandboxesAndServersAgreeOnWhatIsPublic(t *testing.T) {
	var ips []netip.Addr
	for i := range 1 << 16 {
		ips = append(ips, netip.AddrFrom4([4]byte{byte(i >> 8), byte(i), 0, 1}))
	}
	for _, s := range []string{"168.63.129.16", "100.100.100.200", "192.0.0.255", "192.88.99.0"} {
		ip := netip.MustParseAddr(s)
		ips = append(ips, ip.Prev(), ip, ip.Next())
	}
	for _, ip := range ips {
		if public := (Policy{Internet: true}).Reaches(ip); public == outbound.Private(ip) {
			t.Errorf("%s: public for sandboxes: %t, for servers: %t", ip, public, !public)
		}
	}
}

func allow(entries ...string) *client.NetworkConfig { return &client.NetworkConfig{AllowOut: entries} }

// For every prefix length, a policy needs the grant exactly if the host lets it reach a private address.
func TestAuthorizationMatchesEnforcement(t *testing.T) {
	for _, intranet := range outbound.Intranets {
		ip := intranet.Addr().Next()
		for bits := range 33 {
			c, err := Normalize(allow(netip.PrefixFrom(ip, bits).String()))
			if err != nil {
				t.Fatal(err)
			}
			enforced, err := FromProto(ToProto(c))
			if err != nil {
				t.Fatal(err)
			}
			want := bits >= intranet.Bits()
			for claim, got := range map[string]bool{
				"reaches the address":  enforced.Reaches(ip),
				"opens private ones":   OpensPrivate(c),
				"needs the grant":      errors.Is(Authorize(auth.Principal{}, c, nil), fault.PermissionDenied),
				"approves the address": Authorize(auth.Principal{}, allow(ip.String()), c) == nil,
			} {
				if got != want {
					t.Errorf("%s %s: %t, want %t", c.AllowOut, claim, got, want)
				}
			}
		}
	}
}

func TestEncode(t *testing.T) {
	for entry, want := range map[string]string{
		"Example.COM.": "example.com", "::ffff:10.0.0.1": "10.0.0.1/32", "192.0.2.9/24": "192.0.2.0/24", "0.0.0.0/0": "0.0.0.0/0",
		"168.63.129.16": "168.63.129.16/32", // valid, although no sandbox reaches it
		"127.0.0.1":     "", "169.254.0.0/16": "", "240.0.0.1": "", "0.0.0.0": "", "2001:db8::1": "", "10.0.0.256": "",
	} {
		got, err := Encode(allow(entry))
		if (err != nil) != (want == "") || err == nil && got != `{"allowOut":["`+want+`"]}` {
			t.Errorf("%s: %s, %v; want %q", entry, got, err, want)
		}
	}
}

func TestSetupLiftsOnlyTheAgentsAllowList(t *testing.T) {
	agent := &client.NetworkConfig{AllowInternetAccess: new(true), DenyOut: []string{"0.0.0.0/0", "a.example"}}
	if got := ForSetup(agent, &client.NetworkConfig{AllowInternetAccess: new(true)}); !HasInternet(got) || !slices.Equal(got.DenyOut, []string{"a.example"}) {
		t.Errorf("a setup with internet access: %+v", got)
	}
	if got := ForSetup(agent, allow("b.example")); HasInternet(got) || !slices.Equal(got.AllowOut, []string{"b.example"}) {
		t.Errorf("a setup with one domain: %+v", got)
	}
}

func TestATemplateDoesNotApproveWhatItDenies(t *testing.T) {
	template := &client.NetworkConfig{AllowOut: []string{"10.0.0.0/8"}, DenyOut: []string{"10.1.0.0/16"}}
	for entry, approved := range map[string]bool{"10.2.0.1": true, "10.1.0.1": false, "10.1.0.0/16": false} {
		if err := Authorize(auth.Principal{}, allow(entry), template); (err == nil) != approved {
			t.Errorf("%s: %v", entry, err)
		}
	}
}
