package sandboxdb

import (
	"context"

	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/store"
)

// Owners narrows a list to one tenant. The zero value lists what the caller in the context may see:
// everything for an operator, and its own tenant's rows for anyone else.
type Owners struct {
	only   bool
	tenant string
	all    bool
}

// OwnedBy lists the rows of one tenant, if the caller may see them.
func OwnedBy(tenant string) Owners { return Owners{only: true, tenant: tenant} }

// AllOwners lists the rows of every tenant, regardless of the caller. It is for integrity checks, whose
// results must not be shown to the caller.
func AllOwners() Owners { return Owners{all: true} }

// allOf lists the rows of one tenant, regardless of the caller.
func allOf(tenant string) Owners { return Owners{only: true, all: true, tenant: tenant} }

// resolve returns the tenant whose rows are listed, or nil for all. visible is false if none are.
func (o Owners) resolve(ctx context.Context) (tenant *string, visible bool) {
	switch p := auth.PrincipalOf(ctx); {
	case o.only:
		return &o.tenant, o.all || p.Sees(o.tenant)
	case !o.all && !p.IsOperator():
		return &p.Tenant, true
	}
	return nil, true
}

// where returns the conditions on a tenant column; there are none if all rows are listed.
func (o Owners) where(ctx context.Context, column string) (w store.Where) {
	if tenant, visible := o.resolve(ctx); !visible {
		w.And("1 = 0")
	} else if tenant != nil {
		w.And(column+" = ?", []byte(*tenant))
	}
	return w
}

// visible reports whether the caller in ctx may see a tenant's rows.
func visible(ctx context.Context, tenant string) bool { return auth.PrincipalOf(ctx).Sees(tenant) }
