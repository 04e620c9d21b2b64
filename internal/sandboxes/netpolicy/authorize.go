package netpolicy

import (
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/auth"
)

// Authorize returns fault.PermissionDenied if c opens private addresses and p lacks the grant for
// them. Those that approved opens need no grant: it is nil, or the policy of a template that only
// the operator can change.
func Authorize(p auth.Principal, c, approved *client.NetworkConfig) error {
	if p.Grants.PrivateNetworks {
		return nil
	}
	exempt, _ := addressRules(approved).Listed()
	opened, _ := addressRules(c).Listed()
	for _, n := range opened {
		if len(subtract(n, exempt)) > 0 {
			return p.MissingGrant("allowing the private network "+n.String(), "private_networks")
		}
	}
	return nil
}

// OpensPrivate reports whether c opens private addresses. If not, everyone may use it.
func OpensPrivate(c *client.NetworkConfig) bool { return len(addressRules(c).Private()) > 0 }
