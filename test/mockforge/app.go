package mockforge

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// AppID is the ID of the GitHub App that NewApp registers.
const AppID = "4711"

// appPermissions are those of the App's only installation.
var appPermissions = map[string]string{"metadata": "read", "contents": "write", "pull_requests": "write", "issues": "write", "checks": "read", "statuses": "read"}

// NewApp registers a GitHub App and returns its private key. It is installed for every repository without NoApp.
func (s *Server) NewApp(tb testing.TB) (privateKey string) {
	tb.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		tb.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.appKey = &key.PublicKey
	return string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
}

// ExpireAppTokens invalidates the installation's tokens, as an hour does. It returns them.
func (s *Server) ExpireAppTokens() (tokens []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for token := range s.appTokens {
		tokens = append(tokens, token)
	}
	clear(s.appTokens)
	return tokens
}

// serveApp serves the two routes that take the App's own token, and reports whether c was for one.
func (s *Server) serveApp(c *call, path []string) bool {
	lookup := c.Method == http.MethodGet && len(path) == 4 && path[0] == "repos" && path[3] == "installation"
	if !lookup && c.Method+" "+strings.Join(path, "/") != "POST app/installations/7/access_tokens" {
		return false
	}
	var claims jwt.Claims
	signed, isBearer := strings.CutPrefix(c.Header.Get("Authorization"), "Bearer ")
	token, err := jwt.ParseSigned(signed, []jose.SignatureAlgorithm{jose.RS256})
	switch now := time.Now(); {
	case !isBearer, err != nil, s.appKey == nil, token.Claims(s.appKey, &claims) != nil, claims.Issuer != AppID:
		c.refuse(http.StatusUnauthorized, "A JSON web token could not be decoded")
	case claims.IssuedAt == nil, claims.IssuedAt.Time().After(now), claims.Expiry.Time().Before(now), claims.Expiry.Time().After(now.Add(10 * time.Minute)):
		c.refuse(http.StatusUnauthorized, "The 'iat' or 'exp' claim is invalid")
	case !lookup:
		s.mint(c)
	default:
		name := strings.ToLower(path[1] + "/" + path[2])
		if r := s.repos[name]; r != nil && !r.options.NoApp || s.moved[name] != nil {
			c.reply(http.StatusOK, object{"id": 7, "permissions": appPermissions})
		} else {
			c.refuse(http.StatusNotFound, "Not Found")
		}
	}
	return true
}

func (s *Server) mint(c *call) {
	var in struct {
		Permissions   map[string]string
		RepositoryIDs []int `json:"repository_ids"`
	}
	if !decodeGitHub(c, &in) {
		return
	} else if len(in.Permissions) == 0 {
		in.Permissions = appPermissions
	}
	for name, level := range in.Permissions {
		if appPermissions[name] != "write" && appPermissions[name] != level {
			c.refuse(http.StatusUnprocessableEntity, "The permissions requested are not granted to this installation.")
			return
		}
	}
	token := "ghs_" + rand.Text()
	s.appScopes[token] = in.RepositoryIDs
	switch p := in.Permissions; {
	case p["contents"] == "write" && p["pull_requests"] == "write":
		s.appTokens[token] = write
	case p["issues"] != "" && p["pull_requests"] != "":
		s.appTokens[token] = read
	case p["contents"] != "":
		s.appTokens[token] = fetch
	}
	c.reply(http.StatusCreated, object{"token": token, "expires_at": time.Now().Add(time.Hour).UTC()})
}
