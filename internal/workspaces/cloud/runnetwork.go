package cloud

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// FieldError names the field of a request that an error is about.
type FieldError struct {
	error
	Field string
}

func (e FieldError) Unwrap() error { return e.error }

// authorizeNetworks applies the rule for sandboxes to the policies of a run and its setup, given or
// inherited. The master cannot do it alone: it sees the controller's key, not the user's.
func (c *StartRun) authorizeNetworks(ctx context.Context, t *txn) (err error) {
	if c.PrivateNetwork, err = c.authorizeNetwork(ctx, t, c.Network, "network", "--allow-internet-access=false"); err != nil {
		return err
	}
	c.Setup.PrivateNetwork, err = c.authorizeNetwork(ctx, t, c.Setup.Network, "setup.network", "--setup-internet=false")
	return err
}

// authorizeNetwork checks the policy in one field. flag is a way to avoid inheriting it.
func (c *StartRun) authorizeNetwork(ctx context.Context, t *txn, text, field, flag string) (private bool, _ error) {
	policy, err := netpolicy.Decode(text)
	if err != nil {
		return false, err
	}
	if err := c.checkInjection(ctx, t, policy, field); err != nil || !netpolicy.OpensPrivate(policy) {
		return false, err
	}
	p, err := c.principal(ctx, t)
	if err != nil {
		return true, err
	}
	approved, err := t.sharedNetwork(ctx, p.Tenant, c.Template)
	if err != nil {
		return true, err
	}
	err = netpolicy.Authorize(p, policy, approved)
	if denied, ok := errors.AsType[*fault.Error](err); ok {
		denied.Code = fault.AdminRequired // the code that this API's clients expect
		if c.Resume != "" {
			denied.Remedy += "; a resumed run inherits the setting unless it has its own, such as " + flag
		}
		err = FieldError{denied, field}
	}
	return true, err
}

// checkInjection rejects the rules that the master would reject once the run has started. It also rejects
// literal values, because a run's policy is stored unencrypted and shown to its tenant.
func (c *StartRun) checkInjection(ctx context.Context, t *txn, policy *client.NetworkConfig, field string) error {
	if policy == nil || len(policy.Inject) == 0 {
		return nil
	}
	isSealed := func(p netpolicy.ValuePart) bool { return p.Kind == netpolicy.PartSealed }
	for _, rule := range policy.Inject {
		if netpolicy.HasLiteral(rule) || slices.ContainsFunc(netpolicy.ValueParts(rule.Value), isSealed) {
			return FieldError{&fault.Error{
				Code: fault.InvalidInput, Message: "the injection rule for " + rule.Domain + " has a literal value, which a run cannot keep secret",
				Remedy: "store it with `paddock secret set NAME --value-stdin`, and write ${secrets.NAME}",
			}, field}
		}
	}
	owner := string(t.caller.Tenant)
	if c.InOperatorTenant {
		owner = tenant.OperatorOwner
	}
	bindings, err := secretdb.Bindings(ctx, t.tx, owner, netpolicy.SecretNames(policy.Inject...))
	if err != nil {
		return err
	}
	if err := netpolicy.CheckSecrets(policy.Inject, bindings); err != nil {
		return FieldError{err, field}
	}
	return nil
}

// principal returns the caller with the grants that the master gives its key.
func (c *StartRun) principal(ctx context.Context, t *txn) (auth.Principal, error) {
	if c.Operator {
		return auth.Operator(), nil
	}
	record, err := tenantdb.Get(ctx, t.tx, t.caller.Tenant)
	p := auth.Principal{Tenant: tenant.OperatorOwner, TenantName: record.Slug, Role: tenant.RoleMember}
	if !c.InOperatorTenant {
		p.Tenant, p.Grants = string(t.caller.Tenant), record.Grants
	}
	return p, err
}

// sharedNetwork returns the policy of the template that name means to owner, or nil unless that is a
// shared one. Only the controller knows the default template.
func (t *txn) sharedNetwork(ctx context.Context, owner, name string) (*client.NetworkConfig, error) {
	if name == "" {
		return nil, nil
	}
	d, err := templatedb.Resolve(ctx, t.tx, owner, name)
	if err != nil || !d.Shared {
		return nil, ignore.Error(err, fault.TemplateNotFound)
	}
	var request client.FromImageRequest
	if err := json.Unmarshal(d.Request, &request); err != nil {
		return nil, fault.Wrap(fault.Internal, err, "stored request of template %s", d.ID)
	}
	return request.Network, nil
}

// keepDenials is netpolicy.KeepDenials for the policies of a prior run and of the one that resumes it.
func keepDenials(prior, own string) (string, error) {
	replaced, err := netpolicy.Decode(prior)
	if err != nil || own == "" || replaced == nil || len(replaced.DenyOut) == 0 {
		return own, err
	}
	policy, err := netpolicy.Decode(own)
	if err != nil {
		return own, err
	}
	text, err := json.Marshal(netpolicy.KeepDenials(replaced, policy))
	return string(text), err
}
