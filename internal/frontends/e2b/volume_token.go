package e2b

import (
	"encoding/base64"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

// volumeTokens makes the bearer tokens of the content API, to which clients send no API key. A token
// is the caller's key, encrypted and bound to one volume. It can do no more than that key, and
// stops working with it.
type volumeTokens struct{ keys []*secrets.Key } // the first seals

// newVolumeTokens also opens the tokens of the alternates that are not empty.
func newVolumeTokens(secret config.Secret, alternates ...config.Secret) (t volumeTokens, _ error) {
	for i, root := range append([]config.Secret{secret}, alternates...) {
		if i > 0 && root == "" {
			continue
		}
		key, err := secrets.Derive(root, "paddock e2b volume token")
		if err != nil {
			return t, err
		}
		t.keys = append(t.keys, key)
	}
	return t, nil
}

// seal includes the volume's creation time, so that the token is void for a later volume of the
// same name.
func (t volumeTokens) seal(apiKey string, v *client.NamedVolume) string {
	return t.sealFor(apiKey, v.Name, v.CreatedAt)
}

// sealFor makes a token that opens only for subject. The note has no spaces.
func (t volumeTokens) sealFor(apiKey, subject, note string) string {
	return base64.RawURLEncoding.EncodeToString(t.keys[0].Seal(note+" "+apiKey, subject))
}

func (t volumeTokens) open(token, volume string) (apiKey, createdAt string, err error) {
	sealed, err := base64.RawURLEncoding.DecodeString(token)
	for _, key := range t.keys {
		if plain, ok := key.Open(sealed, volume); ok && err == nil {
			createdAt, apiKey, _ = strings.Cut(plain, " ")
			return apiKey, createdAt, nil
		}
	}
	return "", "", errVolumeToken
}

var errVolumeToken = fault.New(fault.Unauthenticated, "the volume token is missing or belongs to another volume")
