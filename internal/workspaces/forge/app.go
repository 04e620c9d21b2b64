package forge

import (
	"context"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Permissions are those of a GitHub App's token: "read" or "write" by name.
type Permissions map[string]string

// The most that a token is given for each purpose.
var (
	ToRead    = Permissions{"metadata": "read", "contents": "read", "issues": "read", "pull_requests": "read", "checks": "read", "statuses": "read"}
	ToPublish = Permissions{"metadata": "read", "contents": "write", "pull_requests": "write", "workflows": "write"}
	toFetch   = Permissions{"metadata": "read", "contents": "read"}
)

// ErrNotInstalled is the cause of an error if an App is not installed for the repository.
var ErrNotInstalled = errors.New("the App is not installed for it")

// App is a GitHub App.
type App struct {
	ID  string // the App ID or the client ID
	Key string // its private key, as PEM
}

// Check returns an error unless the App's key can sign.
func (a App) Check() error {
	_, err := a.sign(time.Now())
	return err
}

// sign returns the JSON Web Token with which the App identifies itself.
func (a App) sign(now time.Time) (string, error) {
	var key *rsa.PrivateKey
	if block, _ := pem.Decode([]byte(a.Key)); block != nil {
		if key, _ = x509.ParsePKCS1PrivateKey(block.Bytes); key == nil {
			parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes) // any failure leaves key nil
			key, _ = parsed.(*rsa.PrivateKey)
		}
	}
	if key == nil || key.N.BitLen() < 2048 {
		return "", &fault.Error{
			Code: fault.InvalidInput, Message: "the private key of a GitHub App must be an unencrypted RSA key of at least 2048 bits, in PEM format",
			Remedy: "generate a private key in the App's settings, and pass the whole .pem file",
		}
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, new(jose.SignerOptions).WithType("JWT"))
	if err != nil {
		return "", err
	}
	// GitHub accepts ten minutes by its own clock, which may differ.
	claims := jwt.Claims{Issuer: a.ID, IssuedAt: jwt.NewNumericDate(now.Add(-time.Minute)), Expiry: jwt.NewNumericDate(now.Add(5 * time.Minute))}
	return jwt.Signed(signer).Claims(claims).Serialize()
}

// Token mints a token of the App's installation for a repository. It lasts an hour, and has those of the
// wanted permissions that the installation has. One that can write is valid for that repository only.
func (a App) Token(ctx context.Context, repository string, wanted Permissions, hc *http.Client) (string, error) {
	signed, err := a.sign(time.Now())
	if err != nil {
		return "", err
	}
	c, err := New(GitHub, repository, signed, hc)
	if err != nil {
		return "", err
	}
	var installation appInstallation
	if _, err := c.call(ctx, http.MethodGet, "/installation", nil, &installation); errors.Is(err, fault.ForgeNotFound) {
		return "", &fault.Error{
			Code: fault.ForgeNotFound, Message: fmt.Sprintf("use GitHub App %s for %s", a.ID, webURL(c.host, c.path...)), Cause: ErrNotInstalled,
			Remedy: "check the URL, and install the App for that repository",
		}
	} else if err != nil {
		return "", appError(err)
	}
	if !slices.Contains(slices.Collect(maps.Values(wanted)), "write") {
		return c.mint(ctx, installation, wanted)
	}
	// The name in the URL may be a former one, which only a lookup follows.
	token, err := c.mint(ctx, installation, toFetch)
	if err != nil {
		return "", err
	}
	reader, err := New(GitHub, repository, token, hc)
	if err != nil {
		return "", err
	}
	var repo struct{ ID int64 }
	if _, err := reader.call(ctx, http.MethodGet, "", nil, &repo); err != nil {
		return "", appError(err)
	}
	return c.mint(ctx, installation, wanted, repo.ID)
}

type appInstallation struct {
	ID          int64
	Permissions Permissions
}

// mint returns a token for the repositories with the given IDs, or without any, for all of the installation's.
func (c *Client) mint(ctx context.Context, installation appInstallation, wanted Permissions, repositories ...int64) (string, error) {
	granted := Permissions{"metadata": "read"} // without any, the token would get all
	for name, level := range installation.Permissions {
		if wanted[name] != "" {
			granted[name] = min(level, wanted[name]) // "read" sorts before "write"
		}
	}
	root, _, _ := strings.Cut(c.apiURL(), "/repos/")
	address := fmt.Sprintf("%s/app/installations/%d/access_tokens", root, installation.ID)
	in := map[string]any{"permissions": granted}
	if len(repositories) > 0 {
		in["repository_ids"] = repositories
	}
	var out struct{ Token string }
	resp, err := c.send(ctx, http.MethodPost, address, in)
	if err = c.decode("POST "+address, resp, err, &out); err == nil && (out.Token == "" || len(out.Token) > 8<<10) {
		err = fault.New(fault.ForgeUnavailable, "POST %s: the response has no token", address)
	}
	if err != nil {
		return "", appError(err)
	}
	return out.Token, nil
}

// appError replaces a remedy that is about access tokens.
func appError(err error) error {
	if e, ok := errors.AsType[*fault.Error](err); ok && (e.Code == fault.ForgeAuthFailed || e.Code == fault.ForgeForbidden) {
		e.Remedy = "check the App's ID and private key, that its installation is not suspended, and the server's clock"
	}
	return err
}

// fetchTokenLife is far below a token's hour, so that changes to an installation soon take effect.
const fetchTokenLife = 5 * time.Minute

// FetchTokens mints the tokens with which runs fetch. It reuses them, because one clone makes many requests.
type FetchTokens struct {
	NewTransport func() (http.RoundTripper, error)

	mu     sync.Mutex
	tokens map[[sha256.Size]byte]fetchToken
}

type fetchToken struct {
	text   string
	minted time.Time
}

func (t fetchToken) fresh() bool { return time.Since(t.minted) < fetchTokenLife }

// Get returns a token for a repository and the submodules in its installation. It returns "" if the App is
// not installed there, as the repository may be public.
func (f *FetchTokens) Get(ctx context.Context, app App, repository string) (string, error) {
	key := sha256.Sum256(fmt.Appendf(nil, "%q%q%q", app.ID, app.Key, repository))
	f.mu.Lock()
	token := f.tokens[key]
	f.mu.Unlock()
	if token.fresh() {
		return token.text, nil
	}
	transport, err := f.NewTransport()
	if err != nil {
		return "", err
	}
	hc := &http.Client{Transport: transport}
	defer hc.CloseIdleConnections()
	text, err := app.Token(ctx, repository, toFetch, hc)
	if errors.Is(err, ErrNotInstalled) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tokens == nil {
		f.tokens = map[[sha256.Size]byte]fetchToken{}
	}
	maps.DeleteFunc(f.tokens, func(_ [sha256.Size]byte, t fetchToken) bool { return !t.fresh() })
	f.tokens[key] = fetchToken{text, time.Now()}
	return text, nil
}
