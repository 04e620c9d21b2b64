package workspacehttp

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

func newKey(t *testing.T) ed25519.PrivateKey {
	_, key, err := ed25519.GenerateKey(nil)
	check(t, err)
	return key
}

func keysFile(t *testing.T, keys ...crypto.Signer) string {
	var text []byte
	for _, key := range keys {
		der, err := x509.MarshalPKIXPublicKey(key.Public())
		check(t, err)
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})...)
	}
	path := filepath.Join(t.TempDir(), "keys.pem")
	check(t, os.WriteFile(path, text, 0o600))
	return path
}

// token signs valid claims for the default tenant's admin with changes applied. A nil value removes a
// claim.
func token(t *testing.T, alg string, key any, changes object) string {
	return tokenWithHeader(t, alg, key, nil, changes)
}

type header = map[jose.HeaderKey]any

func tokenWithHeader(t *testing.T, alg string, key any, h header, changes object) string {
	now := time.Now().Unix()
	c := object{"iss": "idp", "aud": "paddock", "sub": "admin", "tenant": "default", "iat": now, "exp": now + 300}
	maps.Copy(c, changes)
	maps.DeleteFunc(c, func(_ string, v any) bool { return v == nil })
	payload, err := json.Marshal(c)
	check(t, err)
	if alg == "none" {
		return b64([]byte(`{"alg":"none"}`)) + "." + b64(payload) + "."
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(alg), Key: key}, &jose.SignerOptions{ExtraHeaders: h})
	check(t, err)
	message, err := signer.Sign(payload)
	check(t, err)
	signed, err := message.CompactSerialize()
	check(t, err)
	return signed
}

func TestCredentials(t *testing.T) {
	userKey, gatewayKey := newKey(t), newKey(t)
	ecKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	rsaKey, err := rsa.GenerateKey(rand.Reader, minRSABits)
	check(t, err)
	r := newRig(t, sqlite(t), func(o *Options) {
		j := &o.API.JWT
		j.UserKeysFile, j.GatewayKeysFile, j.Issuer = keysFile(t, ecKey, userKey, rsaKey), keysFile(t, gatewayKey), "idp"
	})
	alone := func(changes object) user { return r.as(token(t, "EdDSA", userKey, changes)) }
	service, vouched := object{"sub": "gw", "role": "gateway"}, object{"caller": "gw", "tenant": nil}
	gateway := r.as(token(t, "EdDSA", gatewayKey, service))
	pair := func(gateway user, changes object) user {
		return gateway.with(headerUserToken, token(t, "EdDSA", userKey, changes))
	}
	now := time.Now().Unix()
	critical := tokenWithHeader(t, "EdDSA", userKey, header{"crit": []string{"b64"}}, nil)
	for status, cases := range map[int]map[string]user{
		200: {
			"PS256":                   r.as(token(t, "PS256", rsaKey, nil)),
			"several audiences":       alone(object{"aud": []string{"shop", "paddock"}}),
			"fractional dates":        alone(object{"iat": float64(now) + 0.25, "exp": float64(now) + 300.75}),
			"quoted date":             alone(object{"exp": strconv.FormatInt(now+300, 10)}),
			"just expired":            alone(object{"iat": now - 100, "exp": now - 1}),
			"about to become valid":   alone(object{"nbf": now + 20}),
			"unknown headers":         r.as(tokenWithHeader(t, "EdDSA", userKey, header{"typ": "at+jwt", "kid": "k", "x": 1}, nil)),
			"key as a bearer":         r.admin,
			"key in X-API-KEY":        r.as("").with(headerAPIKey, "admin"),
			"EdDSA":                   alone(nil),
			"ES256":                   r.as(token(t, "ES256", ecKey, nil)),
			"RS256":                   r.as(token(t, "RS256", rsaKey, nil)),
			"issuer's clock is ahead": alone(object{"iat": now + 20}),
			"gateway and user":        pair(gateway, vouched),
		},
		401: {
			"unlisted algorithm":          r.as(token(t, "RS512", rsaKey, nil)),
			"not valid yet":               alone(object{"nbf": now + 200}),
			"date that is no number":      alone(object{"nbf": "NaN"}),
			"date out of range":           alone(object{"exp": 1e300}),
			"audience that is no text":    alone(object{"aud": []any{"paddock", 1}}),
			"no issuer":                   alone(object{"iss": nil}),
			"padded":                      r.as(token(t, "EdDSA", userKey, nil) + "=="),
			"key in the header":           r.as(tokenWithHeader(t, "EdDSA", gatewayKey, header{"jwk": jose.JSONWebKey{Key: gatewayKey.Public()}}, nil)),
			"wrong key":                   r.as("admin2"),
			"digest as a key":             r.as(keyEntry("bob", "", "")[:64]),
			"wrong key and right bearer":  r.admin.with(headerAPIKey, "x"),
			"other scheme":                r.admin.with("Authorization", "Basic admin"),
			"unknown signer":              r.as(token(t, "EdDSA", newKey(t), nil)),
			"signed by the gateway's key": r.as(token(t, "EdDSA", gatewayKey, nil)),
			"unsigned":                    r.as(token(t, "none", nil, nil)),
			"public key as HMAC secret":   r.as(token(t, "HS256", []byte(userKey[ed25519.SeedSize:]), nil)),
			"expired":                     alone(object{"iat": now - 200, "exp": now - 100}),
			"from the future":             alone(object{"iat": now + 9000, "exp": now + 9100}),
			"lifetime too long":           alone(object{"iat": now, "exp": now + 301}),
			"no exp":                      alone(object{"exp": nil}),
			"no iat":                      alone(object{"iat": nil}),
			"no audience":                 alone(object{"aud": nil}),
			"other audience":              alone(object{"aud": "shop"}),
			"other issuer":                alone(object{"iss": "x"}),
			"no user":                     alone(object{"sub": nil}),
			"no tenant":                   alone(object{"tenant": nil}),
			"too large":                   alone(object{"x": strings.Repeat("x", maxToken)}),
			"user in another case":        alone(object{"sub": nil, "Sub": "admin"}),
			"tenant in another case":      alone(object{"tenant": nil, "Tenant": "default"}),
			"critical extension":          r.as(critical),
			"gateway alone":               gateway,
			"gateway as a user":           alone(object{"role": "gateway"}),
			"user without the gateway":    alone(object{"caller": "gw"}),
			"user of another gateway":     pair(gateway, object{"caller": "gw2"}),
			"user of no gateway":          pair(gateway, nil),
			"gateway by the users' key":   pair(alone(service), vouched),
			"gateway without its role":    pair(r.as(token(t, "EdDSA", gatewayKey, object{"sub": "gw"})), vouched),
			"API key as a gateway":        pair(r.admin, vouched),
		},
		403: {
			"other tenant":              alone(object{"tenant": "other"}),
			"other tenant by a gateway": pair(gateway, object{"caller": "gw", "tenant": "other"}),
		},
		404: {
			"claim that folds to sub": alone(object{"sub": "bob", "\u017fub": "admin"}),
			"non-member":              alone(object{"sub": "Admin"}),
			"non-member by a gateway": pair(gateway, object{"caller": "gw", "tenant": nil, "sub": "bob"}),
		},
	} {
		for name, u := range cases {
			if a := u.get("/projects"); a.Code != status {
				t.Errorf("%s: got %d %s want %d", name, a.Code, a, status)
			}
		}
	}
}

func TestWithoutConfiguredCredentialsEveryRouteIsClosed(t *testing.T) {
	r := newRig(t, sqlite(t), func(o *Options) { o.Auth.APIKey, o.API.Keys = "", []string{keyEntry("", "default", "admin")} })
	signed := token(t, "EdDSA", newKey(t), nil)
	for _, u := range []user{r.as(""), r.admin, r.as(signed), r.as(signed).with(headerUserToken, signed)} {
		for _, rt := range routes() {
			u.atRoot().send(rt.Method, rt.Path, "").expect(401, "code=unauthenticated")
		}
	}
}

func TestInsecureOpenAdmitsAnonymousCallsAsTheOperator(t *testing.T) {
	r := newRig(t, sqlite(t), func(o *Options) { o.Auth.InsecureOpen = true })
	r.as("").post("/projects", aProject).expect(202, "resource.ownerUserId=admin")
}

func TestUnusableCredentialsPreventStartup(t *testing.T) {
	weak, err := rsa.GenerateKey(rand.Reader, 1024) // below minRSABits
	check(t, err)
	for name, c := range map[string]config.WorkspaceAPI{
		"key for its digest": {Keys: []string{"hunter2:t:u"}},
		"no tenant":          {Keys: []string{keyEntry("k", "", "u")}},
		"no user":            {Keys: []string{keyEntry("k", "t", "")}},
		"one key twice":      {Keys: []string{keyEntry("k", "t", "u"), keyEntry("k", "t", "v")}},
		"missing file":       {JWT: config.JWT{UserKeysFile: filepath.Join(t.TempDir(), "none")}},
		"empty file":         {JWT: config.JWT{GatewayKeysFile: keysFile(t)}},
		"weak key":           {JWT: config.JWT{UserKeysFile: keysFile(t, weak)}},
	} {
		if err := Mount(t.Context(), http.NewServeMux(), Options{API: c}); !errors.Is(err, fault.BadConfig) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
