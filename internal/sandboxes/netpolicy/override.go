package netpolicy

import (
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Override is the one way in which a create's denials beat its template that Merge cannot put into the lists. A name
// is more specific than a network, and yet the template's names must not lead into a network that the create denies.
type Override struct {
	Networks outbound.Networks `json:"networks,omitempty"`
	Except   []Domain          `json:"except,omitempty"` // the allowed names that are not from the template
}

// AppliesTo reports whether the addresses of an allowed name must be checked.
func (o Override) AppliesTo(name Domain) bool { return len(o.Networks) > 0 && !name.In(o.Except) }

// OverrideOf returns what a create's policy overrides in that of its template.
func OverrideOf(template, request *client.NetworkConfig) *hostpb.EgressOverride {
	if template == nil || request == nil {
		return nil
	}
	own := func(entry string) bool { return slices.Contains(request.AllowOut, entry) }
	return &hostpb.EgressOverride{Deny: request.DenyOut, AllowNames: slices.DeleteFunc(slices.Clone(template.AllowOut), own)}
}

// WithOverrides gives e, which may be nil, those parts of the overrides that its lists still have, and returns it.
func WithOverrides(e *hostpb.Egress, overrides ...*hostpb.EgressOverride) *hostpb.Egress {
	if e == nil {
		return nil
	}
	kept := &hostpb.EgressOverride{}
	for _, entry := range e.GetDeny() {
		n, _ := parseNetwork(entry)
		overrides := slices.ContainsFunc(overrides, func(o *hostpb.EgressOverride) bool { return slices.Contains(o.GetDeny(), entry) })
		if overrides && n.Bits() > 0 && isPublic(n) {
			kept.Deny = append(kept.Deny, entry)
		}
	}
	for _, entry := range e.GetAllowNames() {
		if slices.ContainsFunc(overrides, func(o *hostpb.EgressOverride) bool { return slices.Contains(o.GetAllowNames(), entry) }) {
			kept.AllowNames = append(kept.AllowNames, entry)
		}
	}
	e.Override = nil
	if len(kept.GetDeny()) > 0 && len(kept.GetAllowNames()) > 0 {
		e.Override = kept
	}
	return e
}

func parseOverride(e *hostpb.Egress) (o Override, err error) {
	if e.GetOverride() == nil {
		return o, nil
	}
	for _, entry := range e.GetAllowNames() {
		if !slices.Contains(e.GetOverride().GetAllowNames(), entry) {
			o.Except = append(o.Except, domainOf(entry))
		}
	}
	o.Networks, err = parseNetworks(e.GetOverride().GetDeny())
	return o, err
}

// DenialWins reports whether e denies something that one of its entries allows.
func DenialWins(e *hostpb.Egress) bool {
	c := ToConfig(e)
	return c != nil && (e.GetOverride() != nil || len(e.GetDenyNames()) > 0 && len(e.GetAllow()) > 0 ||
		len(AllowFirst(c).DenyOut) < len(c.DenyOut))
}
