package sso

import (
	"cmp"
	"context"
	"maps"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Person is someone whom the provider has identified. Only Subject is unique and permanent.
type Person struct {
	Subject, Name string
	Groups        []string
}

type tokens struct {
	ID     string `json:"id_token"`
	Access string `json:"access_token"`
}

type claims map[string]any

func (c claims) text(name string) string {
	s, _ := c[name].(string) // another type counts as absent
	return s
}

// list also accepts a string, which some providers send for a list of one.
func (c claims) list(name string) (list []string) {
	values, ok := c[name].([]any)
	if !ok {
		values = []any{c[name]}
	}
	for _, v := range values {
		if s, ok := v.(string); ok {
			list = append(list, s)
		}
	}
	return list
}

// name prefers the email address, unless the provider says that it is unverified.
func (c claims) name() string {
	if verified, ok := c["email_verified"].(bool); ok && !verified || c.text("email_verified") == "false" {
		return c.text("preferred_username")
	}
	return cmp.Or(c.text("email"), c.text("preferred_username"))
}

// identify verifies an ID token. If that lacks the groups or a name, it also reads the user info:
// providers differ in which of the two has them.
func (rp *RelyingParty) identify(ctx context.Context, p provider, t tokens, nonce string) (Person, error) {
	var c claims
	token, err := p.VerifierContext(ctx, &oidc.Config{ClientID: rp.config.ClientID}).Verify(ctx, t.ID)
	if err == nil {
		err = token.Claims(&c)
	}
	switch {
	case err != nil:
		return Person{}, fault.New(fault.SSORejected, "verify the ID token: %.300s", err.Error())
	case token.Subject == "":
		return Person{}, fault.New(fault.SSORejected, "the ID token has no subject")
	case nonce != "" && token.Nonce != nonce:
		return Person{}, fault.New(fault.SSORejected, "the ID token has the nonce of another login")
	case c["azp"] != nil && c.text("azp") != rp.config.ClientID:
		return Person{}, fault.New(fault.SSORejected, "the ID token was issued to another client")
	}
	if (c[rp.config.GroupsClaim] == nil || c.name() == "") && p.UserInfoEndpoint() != "" {
		var more claims
		info, err := p.UserInfo(ctx, oauth2.StaticTokenSource(&oauth2.Token{AccessToken: t.Access}))
		if err == nil {
			err = info.Claims(&more)
		}
		if err != nil {
			return Person{}, rp.unavailable(ctx, "read the user info from the identity provider", err)
		}
		if info.Subject != token.Subject {
			return Person{}, fault.New(fault.SSORejected, "the user info is that of another subject")
		}
		maps.Copy(more, c)
		c = more
	}
	return Person{Subject: token.Subject, Name: cmp.Or(c.name(), token.Subject), Groups: c.list(rp.config.GroupsClaim)}, nil
}
