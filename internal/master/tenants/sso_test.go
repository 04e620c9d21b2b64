package tenants

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/sso"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/test/testkit"
)

type claims = map[string]any

var must = testkit.Must

// scriptedProvider signs the claims that it is given as a code, and returns a device code as its
// error. The claim "info" becomes the user info, and its "status" that of the response. The browser tests use a real provider.
func scriptedProvider(t *testing.T) *httptest.Server {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil)
	must(t, err)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var out any
		var err error
		w.Header().Set("Content-Type", "application/json")
		switch base := "https://" + r.Host; {
		case r.URL.Path == "/keys":
			out = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public()}}}
		case r.URL.Path == "/me":
			info := claims{"sub": "ada"}
			if text, decodeErr := hex.DecodeString(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")); decodeErr == nil && string(text) != "null" {
				err = json.Unmarshal(text, &info)
			}
			if status, ok := info["status"].(float64); ok {
				w.WriteHeader(int(status))
			}
			out = info
		case r.URL.Path == "/device":
			if out = (claims{"device_code": "d", "user_code": "u", "verification_uri": base, "expires_in": 60}); !acceptsDeviceClient(r) {
				w.WriteHeader(http.StatusUnauthorized)
				out = claims{"error": "invalid_client"}
			}
		case r.URL.Path != "/token":
			out = claims{
				"issuer": base, "authorization_endpoint": base + "/auth", "token_endpoint": base + "/token", "jwks_uri": base + "/keys", "userinfo_endpoint": base + "/me",
				"device_authorization_endpoint":         base + "/device",
				"id_token_signing_alg_values_supported": []string{"EdDSA"}, "token_endpoint_auth_methods_supported": []string{"client_secret_post"},
			}
		case r.FormValue("client_secret") != "secret":
			w.WriteHeader(http.StatusUnauthorized)
			out = claims{"error": "invalid_client"}
		case !json.Valid([]byte(r.FormValue("code"))):
			w.WriteHeader(http.StatusBadRequest)
			out = claims{"error": cmp.Or(r.FormValue("device_code"), "invalid_grant")}
		default:
			var c claims
			var token string
			var info []byte
			if err = json.Unmarshal([]byte(r.FormValue("code")), &c); err == nil {
				info, err = json.Marshal(c["info"])
				delete(c, "info")
			}
			if err == nil {
				token, err = jwt.Signed(signer).Claims(c).Serialize()
			}
			out = claims{"id_token": token, "access_token": hex.EncodeToString(info)}
		}
		if err := errors.Join(err, json.NewEncoder(w).Encode(out)); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	return server
}

// acceptsDeviceClient knows a client for each way in which providers read credentials.
func acceptsDeviceClient(r *http.Request) bool {
	user, password, basic := r.BasicAuth()
	switch id, secret := r.FormValue("client_id"), r.FormValue("client_secret"); cmp.Or(user, id) {
	case "public":
		return !basic && secret == ""
	case "form":
		return !basic && secret == "device"
	case "header":
		return password == "device" && id+secret == ""
	case "header-and-id":
		return password == "device" && id == user && secret == ""
	}
	return false
}

func newSignOn(t *testing.T, changes ...func(*config.SSO)) (*SignOn, *httptest.Server) {
	t.Helper()
	provider, c := scriptedProvider(t), config.Default().SSO
	c.Issuer, c.ClientID, c.ClientSecret, c.CAFile = provider.URL, "paddock", "secret", filepath.Join(t.TempDir(), "ca.crt")
	c.Groups = []string{"cn=ops,dc=example=operator", "dev=default:member", "lost=missing:member"}
	must(t, os.WriteFile(c.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}), 0o600))
	for _, change := range changes {
		change(&c)
	}
	party, err := sso.New(c, slog.New(slog.DiscardHandler))
	must(t, err)
	db, err := store.Open(t.Context(), store.Options{DSN: storetest.MigratedSQLite(t, filepath.Join(t.TempDir(), "paddock.db"))})
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	return &SignOn{Tenants: New(&masterdb.DB{Store: db, Operator: "default"}, config.Auth{}, "admin"), Config: c, Party: party}, provider
}

func finish(ctx context.Context, s *SignOn, req client.SSOFinishRequest) (client.SSOFinishResponse, error) {
	return s.serveFinish(httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil), req)
}

// logIn logs in with a valid ID token, apart from the changes.
func logIn(t *testing.T, s *SignOn, changes claims) (*client.Key, error) {
	t.Helper()
	const back = "http://localhost/ui/login"
	login, err := s.Party.Start(t.Context(), back)
	must(t, err)
	page, err := url.Parse(login.URL)
	must(t, err)
	c := claims{
		"iss": s.Config.Issuer, "aud": "paddock", "sub": "ada", "exp": time.Now().Add(time.Hour).Unix(), "nonce": page.Query().Get("nonce"),
		"email": "ada@example.com", "groups": []string{"dev"},
	}
	maps.Copy(c, changes)
	code, err := json.Marshal(c)
	must(t, err)
	resp, err := finish(t.Context(), s, client.SSOFinishRequest{Verifier: login.Verifier, Code: string(code), State: page.Query().Get("state"), RedirectURI: back})
	return resp.Key, err
}

func TestSSOClaims(t *testing.T) {
	t.Parallel()
	s, _ := newSignOn(t)
	for _, c := range []struct {
		changes claims
		name    string
		err     error
	}{
		{claims{"groups": "dev"}, "ada@example.com", nil},
		{claims{"email_verified": false, "preferred_username": "a\nb"}, "a?b", nil},
		{claims{"email_verified": "false"}, "ada", nil},
		{claims{"email": strings.Repeat("€", 100)}, strings.Repeat("€", 66), nil},
		{claims{"exp": 1}, "", fault.SSORejected},
		{claims{"nonce": nil}, "", fault.SSORejected},
		{claims{"sub": ""}, "", fault.SSORejected},
		{claims{"aud": []string{"paddock", "other"}, "azp": "other"}, "", fault.SSORejected},
		{claims{"sub": "not that of the user info", "groups": nil}, "", fault.SSORejected},
		{claims{"groups": nil}, "", fault.PermissionDenied},
		{claims{"groups": claims{"dev": true}}, "", fault.PermissionDenied},
		{claims{"groups": "lost"}, "", fault.TenantNotFound},
	} {
		if key, err := logIn(t, s, c.changes); !errors.Is(err, c.err) || err == nil && key.Name != c.name {
			t.Errorf("%v: got %+v, %v; want %q, %v", c.changes, key, err, c.name, c.err)
		}
	}
}

func TestSSOPolling(t *testing.T) {
	t.Parallel()
	s, provider := newSignOn(t)
	poll := func(code string, want error) {
		t.Helper()
		resp, err := finish(t.Context(), s, client.SSOFinishRequest{Verifier: strings.Repeat("v", 43), DeviceCode: code})
		if !errors.Is(err, want) || resp.Key != nil || resp.SlowDown != (code == "slow_down") {
			t.Errorf("%q: got %+v, %v; want %v", code, resp, err, want)
		}
	}
	poll("authorization_pending", nil)
	poll("slow_down", nil)
	poll("expired_token", fault.SSORejected)
	poll("", fault.InvalidInput)
	provider.Close()
	poll("authorization_pending", fault.SSOUnavailable)
}

func TestSSOMembership(t *testing.T) {
	t.Parallel()
	s, _ := newSignOn(t)
	ctx, db := t.Context(), s.Tenants.DB
	first, err := logIn(t, s, claims{"groups": []string{"dev", "cn=ops,dc=example"}})
	must(t, err)
	_, err = logIn(t, s, claims{"sub": "bob"})
	must(t, err)
	must(t, db.Update(ctx, func(tx *store.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE api_key SET expires_us = 1`)
		return err
	}))
	second, err := logIn(t, s, claims{"email": "renamed@example.com"})
	must(t, err)
	if first.Role != "operator" || second.Role != "member" || first.User != second.User {
		t.Errorf("got %+v and %+v; want one user, as an operator and as a member", first, second)
	}
	if err := s.Tenants.checkKeyRequest(client.KeyCreateRequest{Role: "operator", User: first.User}); !errors.Is(err, fault.InvalidInput) {
		t.Errorf("a key in a person's name: %v", err)
	}
	must(t, db.Update(ctx, func(tx *store.Tx) error {
		m, err := tenantdb.LockMember(ctx, tx, db.Operator.ID(), tenant.UserID(first.User))
		if err != nil {
			return err
		}
		if m.Admin {
			t.Error("the former operator is still an administrator")
		}
		m.Disabled = true
		return tenantdb.SaveMember(ctx, tx, *m)
	}))
	if _, err := logIn(t, s, nil); !errors.Is(err, fault.PermissionDenied) {
		t.Errorf("a disabled member: %v", err)
	}
	keys, err := store.Read(ctx, db, func(tx *store.Tx) ([]tenant.Key, error) { return tenantdb.ListKeys(ctx, tx, nil, "", 10) })
	if err != nil || len(keys) != 2 || keys[0].User == keys[1].User {
		t.Errorf("got %+v, %v; want the second key and the other person's", keys, err)
	}
}

func TestSSOKeyCannotCreateKeys(t *testing.T) {
	t.Parallel()
	s, _ := newSignOn(t)
	create := func(secret string, req client.KeyCreateRequest) error {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		r.Header.Set("Authorization", "Bearer "+secret)
		p, err := s.Tenants.authenticate(r, secret)
		must(t, err)
		_, err = s.Tenants.serveKeyCreate(r.WithContext(auth.WithPrincipal(t.Context(), p)), req)
		return err
	}
	s.Tenants.Auth.APIKey = "configured"
	key, err := logIn(t, s, claims{"groups": "cn=ops,dc=example"})
	must(t, err)
	for _, req := range []client.KeyCreateRequest{{Role: "operator"}, {Role: "operator", ExpiresIn: 60}, {Tenant: "default"}} {
		if err := create(key.Secret, req); !errors.Is(err, fault.PermissionDenied) {
			t.Errorf("%+v: got %v, want a refusal", req, err)
		}
		must(t, create("configured", req))
	}
}
