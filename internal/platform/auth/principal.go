// Package auth checks users' API keys and the tokens that roles share. It fails closed: if a secret is
// unset, it rejects every request, unless the operator has disabled authentication. It must never log a
// secret.
package auth

import (
	"context"

	"github.com/paddock-dev/paddock/internal/tenant"
)

// Principal is the caller of a request. Its grants and quota were read when the request arrived.
type Principal struct {
	Tenant     string // the owner of what the caller creates: a tenant's ID, or tenant.OperatorOwner
	TenantName string // the tenant's slug, for messages
	Role       tenant.Role
	KeyID      string // empty for auth.api_key
	Person     string // who got the key by single sign-on, or empty
	Grants     tenant.Grants
	Quota      tenant.Quota

	// OperatorTemplates lets the caller create sandboxes from templates of the operator's tenant
	// that are not shared. Only an operator key that acts for a tenant has it.
	OperatorTemplates bool
}

// Operator returns the principal of auth.api_key and of the server's own work.
func Operator() Principal {
	return Principal{Tenant: tenant.OperatorOwner, Role: tenant.RoleOperator, Grants: tenant.AllGrants()}
}

// IsOperator reports whether p manages the whole installation.
func (p Principal) IsOperator() bool { return p.Role == tenant.RoleOperator }

// CanWrite reports whether p may change objects and receive the tokens that give access to them.
func (p Principal) CanWrite() bool {
	return p.Role == tenant.RoleOperator || p.Role == tenant.RoleMember
}

// Sees reports whether an object with the given owner is visible to p.
func (p Principal) Sees(owner string) bool { return p.IsOperator() || p.Tenant == owner }

type principalKey struct{}

// WithPrincipal returns a copy of ctx with p as the caller.
func WithPrincipal(ctx context.Context, p Principal) context.Context {
	return context.WithValue(ctx, principalKey{}, p)
}

// PrincipalOf returns the caller. Every route that takes an API key sets one. A context without
// one belongs to a background task or to another role, and is the operator's, so work that is done
// for a caller must keep the values of the request's context.
func PrincipalOf(ctx context.Context) Principal {
	if p, ok := ctx.Value(principalKey{}).(Principal); ok {
		return p
	}
	return Operator()
}
