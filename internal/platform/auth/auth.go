//go:build linux

package auth

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// EqualSecret compares two secrets in constant time, without revealing their lengths.
func EqualSecret(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}

// verifier checks requests against one shared secret.
type verifier struct {
	secret       config.Secret
	open         bool
	mismatchCode *fault.Code
	unsetRemedy  string          // remedy when there is no secret to compare with
	alternates   []config.Secret // also accepted during a rotation; empty ones are not
}

func (g verifier) accepts(given string) bool {
	return EqualSecret(given, g.secret.Reveal()) ||
		slices.ContainsFunc(g.alternates, func(s config.Secret) bool { return s != "" && EqualSecret(given, s.Reveal()) })
}

// check returns nil if given is the secret or authentication is disabled. call names the request in errors.
func (g verifier) check(call, given string) error {
	switch {
	case g.open:
		return nil
	case g.secret == "":
		return &fault.Error{Code: fault.TokenUnset, Message: call, Remedy: g.unsetRemedy}
	case !g.accepts(given):
		return fault.New(g.mismatchCode, "%s", call)
	}
	return nil
}

// CheckAPIKey returns nil if r carries key in X-API-KEY or as a bearer. Otherwise it
// returns fault.Unauthenticated, or fault.TokenUnset when there is no key to compare with.
func CheckAPIKey(r *http.Request, key config.Secret, open bool) error {
	g := verifier{key, open, fault.Unauthenticated, "set PADDOCK_API_KEY on the server, or start it with `paddock up`, which generates a key", nil}
	return g.check(r.Method+" "+r.URL.Path, APIKeyOf(r.Header))
}

// RequireToken returns middleware that requires token or an alternate in the given header. It rejects other
// requests with fault.TokenRejected, or with fault.TokenUnset if token is empty.
func RequireToken(header string, token config.Secret, open bool, alternates ...config.Secret) func(http.Handler) http.Handler {
	g := verifier{secret: token, open: open, mismatchCode: fault.TokenRejected, alternates: alternates}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := g.check(r.Method+" "+r.URL.Path, r.Header.Get(header)); err != nil {
				serve.WriteError(w, r, err)
				return
			}
			next.ServeHTTP(w, r)
		})
	}
}

func checkRPC(ctx context.Context, method string, token config.Secret, open bool, alternates []config.Secret) error {
	given := ""
	if v := metadata.ValueFromIncomingContext(ctx, "authorization"); len(v) == 1 {
		given = Bearer(v[0])
	}
	g := verifier{secret: token, open: open, mismatchCode: fault.TokenRejected, alternates: alternates}
	return serve.GRPCError(g.check(method, given))
}

// UnaryServer returns an interceptor that requires token as a bearer token. Its errors are those of
// RequireToken.
func UnaryServer(token config.Secret, open bool, alternates ...config.Secret) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		if err := checkRPC(ctx, info.FullMethod, token, open, alternates); err != nil {
			return nil, err
		}
		return next(ctx, req)
	}
}

// StreamServer is like UnaryServer, for streams.
func StreamServer(token config.Secret, open bool, alternates ...config.Secret) grpc.StreamServerInterceptor {
	return func(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		if err := checkRPC(s.Context(), info.FullMethod, token, open, alternates); err != nil {
			return err
		}
		return next(srv, s)
	}
}

// Credentials returns client credentials that send token as a bearer token.
func Credentials(token config.Secret) credentials.PerRPCCredentials { return perRPC(token) }

type perRPC config.Secret

func (p perRPC) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + config.Secret(p).Reveal()}, nil
}

// RequireTransportSecurity returns false, because roles on one machine connect over loopback.
func (p perRPC) RequireTransportSecurity() bool { return false }
