// Package tenant holds the rules of tenants, which all three layers share: IDs, members, grants,
// quotas and API keys. Package tenantdb stores them.
package tenant

import (
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/nameuuid"
)

// ID identifies a tenant. It is a UUID in canonical form.
type ID string

// UserID identifies a member. It is text that an identity provider or the operator chose.
type UserID string

// Tenant is a team, the unit of isolation, with the operator's settings for it.
type Tenant struct {
	ID         ID
	Name, Slug string
	Grants     Grants
	Quota      Quota
	CreatedAt  time.Time
	// Deleted tenants keep their record, so that no later tenant inherits their ID and history.
	Deleted bool
}

var (
	idPattern   = lazyregexp.New(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	slugPattern = lazyregexp.New(`^[a-z0-9][a-z0-9-]{0,62}$`)
)

// IsID reports whether text has the form of an ID.
func IsID(text string) bool { return idPattern.MatchString(text) }

// Member is a user's membership in a tenant.
type Member struct {
	Tenant          ID
	User            UserID
	Admin, Disabled bool
}

// Active reports whether m is non-nil and enabled.
func (m *Member) Active() bool { return m != nil && !m.Disabled }

// IDOf returns the ID of the tenant that a slug or an ID names. The ID is
// derived from the slug, so a credential can name a tenant before it exists.
func IDOf(name string) ID {
	if IsID(name) {
		return ID(name)
	}
	return ID(nameuuid.New(nameuuid.URL, "paddock:tenant:"+name).String())
}

// CheckSlug rejects text that cannot name a tenant.
func CheckSlug(slug string) error {
	if !slugPattern.MatchString(slug) || IsID(slug) {
		return fault.New(fault.InvalidInput, "slug %.64q must be 1 to 63 lowercase letters, digits and dashes, and must not be a UUID", slug)
	}
	return nil
}
