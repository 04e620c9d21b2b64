package create

import (
	"cmp"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// networkSource is the network of a snapshot's sandbox, and how a copy uses it.
type networkSource struct {
	current *spec.StoredNetwork // nil without a snapshot, and for the oldest ones

	ownRules bool                  // The request's destinations replace the snapshot's.
	amended  *client.NetworkConfig // Without ownRules, it is the snapshot's policy with the request's changes, if any.

	keepsDenials bool // The snapshot's denials still apply to the request's destinations.

	ownPorts bool
	ports    []int32 // those that the request names
}

// inheritPorts gives the request the snapshot's ports, unless it has its own.
func (p *plan) inheritPorts(was spec.StoredSnapshot) (err error) {
	r, n := &p.req, &p.networkFrom
	_, annotated := r.Annotations[client.AnnotationPorts]
	n.ownPorts = annotated || len(r.Ports) > 0
	if !n.ownPorts {
		r.Ports = was.Ports
		return nil
	}
	n.ports, err = spec.MergePorts(spec.StoredTemplate{}, r.Annotations, r.Ports)
	return err
}

// inheritPolicy fills in the request's network policy. Internet access and the two lists only make
// sense together, so a request that sets one replaces what the snapshot allows, and the injection rules
// that depend on that. So does an empty policy.
func (p *plan) inheritPolicy(was spec.StoredSnapshot) {
	r, n := &p.req, &p.networkFrom
	cleared := slices.Contains(r.NoInherit, client.SettingAllowOut) || slices.Contains(r.NoInherit, client.SettingDenyOut)
	if r.Network == nil && !cleared {
		r.Network = was.Network
		return
	}
	own := cmp.Or(r.Network, &client.NetworkConfig{})
	from := *cmp.Or(was.Policy(), &client.NetworkConfig{})
	amends := cleared || len(own.Inject) > 0 || own.AllowPublicTraffic != nil || own.MaskRequestHost != ""
	n.ownRules = !amends || own.AllowInternetAccess != nil || len(own.AllowOut)+len(own.DenyOut) > 0
	if n.ownRules {
		n.keepsDenials = r.E2B == nil && !slices.Contains(r.NoInherit, client.SettingDenyOut)
		if r.E2B != nil { // E2B's default would otherwise open the internet to the copy of a restricted sandbox.
			own = netpolicy.InheritEgress(&from, own)
		}
		r.Network = new(*own)
		r.Network.AllowPublicTraffic = cmp.Or(own.AllowPublicTraffic, from.AllowPublicTraffic)
		r.Network.MaskRequestHost = cmp.Or(own.MaskRequestHost, from.MaskRequestHost)
		return
	}
	if len(own.Inject) > 0 {
		from.Inject = nil
	}
	if r.E2B != nil {
		from.AllowInternetAccess = cmp.Or(from.AllowInternetAccess, new(false))
	}
	r.Network = netpolicy.Merge(&from, own)
	n.amended = r.Network
}

// restrict returns a template's policy without the access that the snapshot's sandbox had given up.
func (n networkSource) restrict(template *client.NetworkConfig) *client.NetworkConfig {
	if !n.ownRules || n.current == nil || n.current.Config == nil {
		return template
	}
	now := n.current.Config
	if template == nil && (!n.keepsDenials || len(now.DenyOut) == 0) {
		return nil
	}
	policy := *cmp.Or(template, &client.NetworkConfig{})
	if n.keepsDenials {
		policy.DenyOut = netpolicy.KeepDenials(now, &client.NetworkConfig{}).DenyOut
	}
	policy.AllowOut = slices.DeleteFunc(slices.Clone(policy.AllowOut), func(entry string) bool {
		return !slices.Contains(now.AllowOut, entry)
	})
	policy.MaskRequestHost = now.MaskRequestHost
	if !netpolicy.HasInternet(now) {
		policy.AllowInternetAccess = new(false)
	}
	return &policy
}

// apply puts the inherited policy and ports in place of the template's, as an update does.
func (n networkSource) apply(r *spec.Resolved) error {
	if n.current == nil {
		return nil
	}
	if n.ownPorts {
		r.Ports = slices.DeleteFunc(r.Ports, func(port int32) bool {
			return !slices.Contains(n.ports, port) && !slices.Contains(n.current.Ports, port)
		})
	} else {
		r.Ports = n.current.Ports
	}
	was, err := n.current.DecodeEgress()
	switch {
	case n.amended != nil:
		r.Network = n.amended
		r.Egress = netpolicy.WithOverrides(netpolicy.ToProto(n.amended), was.GetOverride())
	case n.ownRules:
		r.Egress = netpolicy.WithOverrides(r.Egress, r.Egress.GetOverride(), was.GetOverride())
	default:
		r.Network = n.current.Config
		r.Egress = was
		// The policy no longer injects anything, so the host's form of it must not either.
		if r.Egress != nil && len(netpolicy.Injections(r.Network)) == 0 {
			r.Egress.Inject = nil
		}
	}
	return err
}
