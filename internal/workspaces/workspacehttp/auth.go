package workspacehttp

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	headerAPIKey    = "X-API-KEY"
	headerUserToken = "X-Ora-User-Token"

	roleGateway = "gateway"
	clockSkew   = 30 * time.Second // between an issuer and this server
	maxToken    = 16 << 10         // bytes
	minRSABits  = 2048
)

// identity is an authenticated caller.
type identity struct {
	user     workspace.UserID
	tenant   workspace.TenantID // empty, only behind a gateway, allows any of the user's tenants
	operator bool               // the credential is an operator key, or auth.insecure_open makes it unnecessary
	readOnly bool
	person   string // who got the key by single sign-on, or empty
}

// authenticator verifies configured credentials and the API keys that the master issued.
type authenticator struct {
	store          *cloud.Store
	operatorTenant tenant.Operator
	// keys is indexed by digest, so lookup timing reveals nothing about a key.
	keys            map[[sha256.Size]byte]identity
	anonymous       *identity // set with auth.insecure_open
	users, gateways verifiers
	jwt             config.JWT
}

func newAuthenticator(store *cloud.Store, shared config.Auth, c config.WorkspaceAPI) (a *authenticator, err error) {
	a = &authenticator{keys: map[[sha256.Size]byte]identity{}, jwt: c.JWT}
	operator := identity{user: workspace.UserID(c.User), tenant: tenant.IDOf(c.Tenant), operator: true}
	a.store, a.operatorTenant = store, tenant.Operator(c.Tenant)
	if shared.APIKey != "" {
		a.keys[sha256.Sum256([]byte(shared.APIKey.Reveal()))] = operator
	}
	if shared.InsecureOpen {
		a.anonymous = &operator
	}
	for i, entry := range c.Keys {
		if err := a.addKey(entry); err != nil { // omit the entry, which may mistakenly contain a key
			return nil, fault.Wrap(fault.BadConfig, err, "workspace_api.keys, entry %d", i+1)
		}
	}
	if a.users.static, err = readPublicKeys(c.JWT.UserKeysFile); err != nil {
		return nil, fault.Wrap(fault.BadConfig, err, "workspace_api.jwt.user_keys_file")
	}
	if a.gateways.static, err = readPublicKeys(c.JWT.GatewayKeysFile); err != nil {
		return nil, fault.Wrap(fault.BadConfig, err, "workspace_api.jwt.gateway_keys_file")
	}
	return a, nil
}

func (a *authenticator) addKey(entry string) error {
	parts := strings.SplitN(entry, ":", 3)
	digest, err := hex.DecodeString(parts[0])
	if err != nil || len(digest) != sha256.Size || len(parts) != 3 || parts[1] == "" || !workspace.ValidID(parts[2]) {
		return errors.New("must be DIGEST:TENANT:USER, where DIGEST is the key's SHA-256 in hex")
	}
	if _, taken := a.keys[[sha256.Size]byte(digest)]; taken {
		return errors.New("this key is already assigned to a user")
	}
	a.keys[[sha256.Size]byte(digest)] = identity{user: workspace.UserID(parts[2]), tenant: tenant.IDOf(parts[1])}
	return nil
}

// readPublicKeys reads one or more PEM keys. An empty path is the empty set,
// which verifies nothing.
func readPublicKeys(path string) (set []crypto.PublicKey, err error) {
	if path == "" {
		return set, nil
	}
	rest, err := textfile.ReadPEM(path)
	if err != nil {
		return set, err
	}
	for len(set) == 0 || len(bytes.TrimSpace(rest)) > 0 {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil || block.Type != "PUBLIC KEY" {
			return set, errors.New("must contain only PEM blocks of type PUBLIC KEY")
		}
		key, err := x509.ParsePKIXPublicKey(block.Bytes)
		if err != nil {
			return set, err
		}
		if k, ok := key.(*rsa.PublicKey); ok && k.N.BitLen() < minRSABits {
			return set, errors.New("an RSA key must have at least 2048 bits")
		}
		set = append(set, key)
	}
	return set, nil
}

// identify authenticates the request headers h, or returns fault.Unauthenticated. It checks one kind of
// credential and never falls back to another.
func (a *authenticator) identify(ctx context.Context, h http.Header) (identity, error) {
	scheme, given, _ := strings.Cut(h.Get("Authorization"), " ")
	if given = strings.TrimSpace(given); !strings.EqualFold(scheme, "bearer") {
		given = ""
	}
	if len(h.Values(headerUserToken)) > 0 {
		return a.throughGateway(given, h.Get(headerUserToken))
	}
	if key := h.Get(headerAPIKey); key != "" {
		given = key
	}
	switch principal, known := a.keys[sha256.Sum256([]byte(given))]; {
	case given == "" && a.anonymous != nil:
		return *a.anonymous, nil
	case given == "":
		return identity{}, fault.New(fault.Unauthenticated, "the request has no credential")
	case known:
		return principal, nil
	case auth.IsIssuedKey(given):
		return a.issuedKey(ctx, given)
	case strings.Count(given, ".") == 2:
		return a.user(given, "")
	}
	return identity{}, fault.New(fault.Unauthenticated, "the API key is unknown")
}

func (a *authenticator) issuedKey(ctx context.Context, secret string) (identity, error) {
	key, err := a.store.Authenticate(ctx, secret)
	if err != nil {
		return identity{}, err
	}
	id := identity{
		user: key.User, tenant: a.operatorTenant.IDOfOwner(key.Tenant),
		operator: key.Role == tenant.RoleOperator, readOnly: key.Role == tenant.RoleReadOnly,
	}
	if key.User.IsSSO() {
		id.person = key.Name
	}
	return id, nil
}

func (a *authenticator) throughGateway(serviceToken, userToken string) (identity, error) {
	c, err := a.verify(serviceToken, a.gateways)
	if err == nil && c.Role != roleGateway {
		err = errors.New("the role claim is not " + roleGateway)
	}
	if err != nil {
		return identity{}, badToken("gateway", err)
	}
	return a.user(userToken, c.Subject)
}

// user verifies a user token presented by gateway, or directly by the user if gateway is empty.
func (a *authenticator) user(token, gateway string) (identity, error) {
	c, err := a.verify(token, a.users)
	switch {
	case c.Role == roleGateway: // checked regardless of the signer, since both kinds may share a key
		err = errors.New("a gateway token must be accompanied by a user token in " + headerUserToken)
	case err != nil:
	case c.Caller != gateway:
		err = errors.New("the caller claim does not match the sender")
	case c.Tenant != "":
		return identity{user: workspace.UserID(c.Subject), tenant: tenant.IDOf(c.Tenant)}, nil
	case gateway != "":
		return identity{user: workspace.UserID(c.Subject)}, nil
	default:
		err = errors.New("the tenant claim is missing")
	}
	return identity{}, badToken("user", err)
}

func badToken(kind string, cause error) error {
	return &fault.Error{
		Code: fault.Unauthenticated, Message: "invalid " + kind + " token", Cause: cause,
		Remedy: "send a new token that satisfies the server's workspace_api.jwt settings",
	}
}
