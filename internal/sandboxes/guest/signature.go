package guest

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"strconv"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	opRead  = "read"
	opWrite = "write"
)

// fileTarget authorizes op on the requested file, and returns its absolute path and its user.
func (g *Guest) fileTarget(r *http.Request, op, path string) (string, account, error) {
	v := g.settings.current()
	if err := authorizeFile(r, v.token, op, time.Now()); err != nil {
		return "", account{}, err
	}
	u, err := g.lookupUser(r.URL.Query().Get("username"))
	if err != nil {
		return "", u, err
	}
	full, err := absolute(path, v.workdir, u)
	return full, u, err
}

// authorizeFile requires the access token or a signature derived from it.
func authorizeFile(r *http.Request, token, op string, now time.Time) error {
	deny := func(message string) error {
		return apiErrorf(connect.CodeUnauthenticated, fault.InvalidInput, "%s", message)
	}
	if token == "" {
		return nil
	}
	if presented := r.Header.Get("X-Access-Token"); presented != "" {
		if equalSecret(presented, token) {
			return nil
		}
		return deny("the access token does not match")
	}
	q := r.URL.Query()
	given, expiration := q.Get("signature"), q.Get("signature_expiration")
	if given == "" {
		return deny("missing signature query parameter")
	}
	if !equalSecret(given, sign(q.Get("path"), op, q.Get("username"), token, expiration)) {
		return deny("invalid signature")
	}
	if expiration == "" {
		return nil
	}
	if at, err := strconv.ParseInt(expiration, 10, 64); err != nil || at < now.Unix() {
		return deny("signature is already expired")
	}
	return nil
}

// sign computes the signature of a file URL as the E2B clients do.
func sign(path, op, username, token, expiration string) string {
	text := path + ":" + op + ":" + username + ":" + token
	if expiration != "" {
		text += ":" + expiration
	}
	sum := sha256.Sum256([]byte(text))
	return "v1_" + base64.RawStdEncoding.EncodeToString(sum[:])
}
