package tenant

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

var ssoUserPattern = lazyregexp.New(`^sso-[0-9a-f]{32}$`)

// SSOUser returns the user that an identity provider knows as subject. Unlike an email address, a
// subject never changes and never passes to another person.
func SSOUser(issuer, subject string) UserID {
	sum := sha256.Sum256([]byte(issuer + "\x00" + subject))
	return UserID("sso-" + hex.EncodeToString(sum[:16]))
}

// IsSSO reports whether u has the form of a result of SSOUser.
func (u UserID) IsSSO() bool { return ssoUserPattern.MatchString(string(u)) }

// GroupRule gives a role to the members of an identity provider's group.
type GroupRule struct {
	Group  string
	Tenant string // a slug; empty for RoleOperator
	Role   Role
}

// ParseGroupRule parses GROUP=operator or GROUP=TENANT:ROLE. GROUP may contain any character.
func ParseGroupRule(text string) (_ GroupRule, ok bool) {
	at := strings.LastIndexByte(text, '=')
	if at < 1 {
		return GroupRule{}, false
	}
	group, target := text[:at], text[at+1:]
	if Role(target) == RoleOperator {
		return GroupRule{Group: group, Role: RoleOperator}, true
	}
	slug, role, _ := strings.Cut(target, ":")
	r := GroupRule{Group: group, Tenant: slug, Role: Role(role)}
	return r, CheckSlug(slug) == nil && (r.Role == RoleMember || r.Role == RoleReadOnly)
}
