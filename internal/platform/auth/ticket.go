package auth

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

// Ticket purposes. Each has its own key, so a ticket is valid for only one.
const (
	ForDownload = "download" // download an artifact from the template center
	ForPeers    = "peers"    // download an artifact from another host
	ForReport   = "report"   // report a job's status to the master

	// These two are bound to a host and its key, and end when the host is revoked. No host can issue them.
	ForHostDownload = "host download" // download an artifact from the template center
	ForPackLinks    = "pack links"    // get links to the packs that hold an artifact
)

// ticketPrefix starts every ticket and holds the format version.
const ticketPrefix = "pt1."

const ticketKeyBytes = sha256.Size

// TicketKey issues and verifies tickets, which are short-lived tokens scoped to one purpose and resource.
// The zero key issues none and rejects all.
type TicketKey struct{ bytes []byte }

// NewTicketKey derives the key for a purpose and resource from the secret that roles share. salt is an
// optional per-resource secret; changing it revokes all earlier tickets.
func NewTicketKey(secret config.Secret, salt, purpose string, resource ...string) (TicketKey, error) {
	k, err := hkdf.Key(sha256.New, []byte(secret.Reveal()), []byte(salt), "paddock ticket 1\x00"+purpose+"\x00"+strings.Join(resource, "\x00"), ticketKeyBytes)
	if err != nil {
		return TicketKey{}, fault.Wrap(fault.Internal, err, "derive the token signing key")
	}
	return TicketKey{k}, nil
}

// ParseTicketKey parses the result of Reveal. It returns the zero key for invalid input.
func ParseTicketKey(s string) TicketKey {
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != ticketKeyBytes {
		return TicketKey{}
	}
	return TicketKey{b}
}

// Reveal encodes the key for the role that verifies its tickets.
func (k TicketKey) Reveal() string { return hex.EncodeToString(k.bytes) }

// Ticket returns a ticket that expires at until, truncated to the second.
func (k TicketKey) Ticket(until time.Time) string {
	if len(k.bytes) == 0 {
		return ""
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(until.Unix()))
	return ticketPrefix + base64.RawURLEncoding.EncodeToString(append(b, k.mac(b)...))
}

func (k TicketKey) mac(b []byte) []byte {
	m := hmac.New(sha256.New, k.bytes)
	m.Write([]byte(ticketPrefix))
	m.Write(b)
	return m.Sum(nil)
}

// IsTicket reports whether a token has the form of a ticket.
func IsTicket(token string) bool { return strings.HasPrefix(token, ticketPrefix) }

// CheckTicket calls check with the key of the shared secret and, if that rejects the ticket, with the key of
// alternate, which may be empty. The other arguments are those of NewTicketKey.
func CheckTicket(secret, alternate config.Secret, check func(TicketKey) error, salt, purpose string, resource ...string) error {
	key, err := NewTicketKey(secret, salt, purpose, resource...)
	if err != nil {
		return err
	}
	if err = check(key); alternate != "" && errors.Is(err, fault.TokenRejected) {
		return CheckTicket(alternate, "", check, salt, purpose, resource...)
	}
	return err
}

// Check verifies a ticket, comparing its MAC in constant time. It returns fault.TokenRejected for an
// invalid ticket and fault.TokenExpired for an expired one. what names the resource in errors.
func (k TicketKey) Check(ticket string, now time.Time, what string) error {
	text, hasPrefix := strings.CutPrefix(ticket, ticketPrefix)
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if len(k.bytes) == 0 || !hasPrefix || err != nil || len(b) != 8+sha256.Size || !hmac.Equal(b[8:], k.mac(b[:8])) {
		return fault.New(fault.TokenRejected, "%s", what)
	}
	if until := time.Unix(int64(binary.BigEndian.Uint64(b)), 0); !now.Before(until) {
		return fault.New(fault.TokenExpired, "%s: the token expired at %s", what, until.UTC().Format(time.RFC3339))
	}
	return nil
}
