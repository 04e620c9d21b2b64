package workspacehttp

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

var algorithms = []jose.SignatureAlgorithm{jose.EdDSA, jose.ES256, jose.ES384, jose.RS256, jose.PS256}

// claims is the payload of a JSON Web Token. Names must be matched exactly (RFC 7519, 7.3). With
// encoding/json a claim Sub, which an issuer may let users set, would take the place of sub.
type claims struct {
	ID        string       `json:"jti"`
	Issuer    string       `json:"iss"`
	Subject   string       `json:"sub"`
	Audience  jwt.Audience `json:"aud"`
	IssuedAt  *date        `json:"iat"`
	NotBefore *date        `json:"nbf"`
	Expiry    *date        `json:"exp"`

	Tenant string `json:"tenant"` // slug or id
	Role   string `json:"role"`   // set in service tokens
	Caller string `json:"caller"` // the only gateway that may present a user's token
}

// date is a time in seconds since 1970. The number may be quoted.
type date struct{ at time.Time }

func (d *date) UnmarshalJSON(text []byte) error {
	var seconds float64
	err := json.Unmarshal(bytes.Trim(text, `"`), &seconds)
	d.at = time.Unix(int64(seconds), 0)
	return err
}

// verify returns the claims of a token. With an error, they are unverified and only help to explain it.
func (a *authenticator) verify(token string, keys verifiers) (c claims, err error) {
	switch {
	case keys.empty():
		return c, errors.New("the server has no keys to verify this kind of token")
	case len(token) > maxToken:
		return c, errors.New("the token is too long")
	}
	signed, err := jose.ParseSignedCompact(token, algorithms)
	if err != nil {
		return c, err
	}
	if err := json.Unmarshal(signed.UnsafePayloadWithoutVerification(), &c); err != nil {
		return c, err
	}
	header := signed.Signatures[0].Header
	if header.ExtraHeaders["crit"] != nil { // RFC 7515, 4.1.11
		return c, errors.New("critical header extensions are not supported")
	}
	candidates, err := keys.keysFor(header)
	if err != nil {
		return c, err
	}
	for _, key := range candidates {
		if _, err := signed.Verify(key); err == nil {
			return c, c.check(a.jwt, time.Now())
		}
	}
	return c, errors.New("the signature is invalid")
}

func (c claims) check(want config.JWT, now time.Time) error {
	switch latest := now.Add(clockSkew); {
	case c.Expiry == nil:
		return errors.New("the exp claim is required")
	case !now.Add(-clockSkew).Before(c.Expiry.at):
		return errors.New("the token is expired")
	case c.IssuedAt == nil || c.Expiry.at.Sub(c.IssuedAt.at) > want.MaxLifetime:
		return errors.New("the iat claim is required and must be at most " + want.MaxLifetime.String() + " before exp")
	case c.IssuedAt.at.After(latest), c.NotBefore != nil && c.NotBefore.at.After(latest):
		return errors.New("the token is not valid yet")
	case want.Audience == "" || !c.Audience.Contains(want.Audience):
		return errors.New("the aud claim does not name this server")
	case want.Issuer != "" && c.Issuer != want.Issuer:
		return errors.New("the iss claim is not the configured issuer")
	case !workspace.ValidID(c.Subject):
		return errors.New("the sub claim is missing or too long")
	}
	return nil
}
