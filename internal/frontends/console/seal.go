package console

import (
	"encoding/base64"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/store/consoledb"
)

var tokenEncoding = base64.RawURLEncoding.Strict()

// sealer makes the tokens of sessions and links. A token is an API key, encrypted with a secret that
// all masters share and hosts do not have. So any master can act with that key, while the database
// holds only the token's digest.
type sealer struct {
	key        *secrets.Key
	cookieName string  // differs between installations, which may share a host name
	alternate  *sealer // of the other secret during a rotation, or nil
}

func newSealer(secret config.Secret) (*sealer, error) {
	if secret == "" {
		return nil, fault.New(fault.TokenUnset, "the console needs auth.callback_token")
	}
	key, err := secrets.Derive(secret, "paddock console 1")
	if err != nil {
		return nil, err
	}
	return &sealer{key: key, cookieName: auth.ConsoleCookiePrefix + key.ID()[:8]}, nil
}

// seal returns a new token for a key.
func (s *sealer) seal(kind consoledb.Kind, key string) string {
	return tokenEncoding.EncodeToString(s.key.Seal(key, string(kind)))
}

// open returns the key in a token. It does not say that the token is still valid.
func (s *sealer) open(kind consoledb.Kind, token string) (key string, ok bool) {
	sealed, err := tokenEncoding.DecodeString(token)
	if err != nil {
		return "", false
	}
	return s.key.Open(sealed, string(kind))
}

// proof returns the second half of a session's credential. Browsers send a cookie to every port of a
// host, where a forwarded sandbox may listen. The page keeps the proof in storage that belongs to
// its exact origin, and neither half is accepted alone.
func (s *sealer) proof(token string) string {
	return tokenEncoding.EncodeToString(s.key.MAC(token))
}
