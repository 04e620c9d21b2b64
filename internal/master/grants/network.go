package grants

import (
	"context"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// CheckNetwork returns fault.PermissionDenied unless the caller may give s the policy that it has.
func CheckNetwork(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) error {
	p := auth.PrincipalOf(ctx)
	if p.Grants.PrivateNetworks {
		return nil
	}
	d, err := templatedb.GetDefinition(ctx, tx, s.TemplateID)
	if err != nil {
		return err
	}
	return checkStoredEgress(p, s, d)
}

func checkStoredEgress(p auth.Principal, s sandbox.Sandbox, d template.Definition) error {
	n, err := spec.DecodeNetwork(s)
	if err != nil {
		return err
	}
	e, err := n.DecodeEgress()
	if err != nil {
		return err
	}
	return checkEgress(p, e, d)
}

// checkEgress checks the policy of a sandbox of template d. The networks of a template that the
// tenant cannot change were approved by the operator, and need no grant.
func checkEgress(p auth.Principal, e *hostpb.Egress, d template.Definition) error {
	var approved *client.NetworkConfig
	if len(e.GetAllow()) > 0 && (d.Shared || d.Tenant != p.Tenant) {
		t, err := spec.DecodeTemplate(d.Request)
		if err != nil {
			return err
		}
		approved = t.Network
	}
	return netpolicy.Authorize(p, netpolicy.ToConfig(e), approved)
}
