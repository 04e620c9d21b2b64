package workspace

import (
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Tenant is a team: the border of visibility, with its one selection of plugins.
type Tenant struct {
	ID         TenantID
	Name, Slug string
	Plugins    []Plugin // selected, by id; copied from the catalog when they were
	Version    int64    // of the selection
	Created    time.Time
}

// Member is a user's standing in a tenant.
type Member struct {
	Tenant          TenantID
	User            UserID
	Admin, Disabled bool
}

// Active reports whether m, which may be nil, may act.
func (m *Member) Active() bool { return m != nil && !m.Disabled }

// NewTenant adds a tenant whose administrator is its founder.
func NewTenant(c *Change, id TenantID, name, slug string, founder UserID) (*Tenant, error) {
	if !slugForm.MatchString(slug) || IsUUID(slug) {
		return nil, fault.New(fault.InvalidInput, "slug %.64q must be 1 to 63 lowercase letters, digits and dashes, and must not be a UUID", slug)
	}
	if err := checkName("name", name); err != nil {
		return nil, err
	}
	t := add(c, &Tenant{ID: id, Name: name, Slug: slug, Version: 1, Created: c.Now})
	add(c, &Member{Tenant: id, User: founder, Admin: true})
	return t, nil
}
