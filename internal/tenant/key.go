package tenant

import (
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Role is what a key may do.
type Role string

// The roles of keys.
const (
	RoleOperator Role = "operator"  // everything, in every tenant
	RoleMember   Role = "member"    // read and change the objects of one tenant
	RoleReadOnly Role = "read-only" // read the metadata and logs of one tenant
)

// Valid reports whether r is a known role.
func (r Role) Valid() bool { return r == RoleOperator || r == RoleMember || r == RoleReadOnly }

// Key is an API key without its secret. A zero time means never.
type Key struct {
	ID     string
	Tenant string // an owner: a tenant's ID, or OperatorOwner
	Role   Role
	Name   string
	User   UserID // the key's user in the Workspace API

	CreatedAt, ExpiresAt, RevokedAt time.Time
}

// Expired reports whether the key's lifetime has ended at now.
func (k Key) Expired(now time.Time) bool { return !k.ExpiresAt.IsZero() && !now.Before(k.ExpiresAt) }

// ErrUnknownKey is the error for a secret that belongs to no key.
var ErrUnknownKey = invalidKey("is unknown")

// Check returns fault.Unauthenticated if the key is revoked or has expired.
func (k Key) Check(now time.Time) error {
	switch {
	case !k.RevokedAt.IsZero():
		return invalidKey("was revoked")
	case k.Expired(now) && k.User.IsSSO():
		return &fault.Error{Code: fault.Unauthenticated, Message: "the login has expired", Remedy: "log in again with `paddock login URL --sso`"}
	case k.Expired(now):
		return invalidKey("has expired")
	}
	return nil
}

func invalidKey(why string) error {
	return &fault.Error{Code: fault.Unauthenticated, Message: "the API key " + why, Remedy: "ask the operator for a new key from `paddock key create`"}
}
