package tenant

import (
	"strings"
	"time"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// SecretIDPrefix starts the ID of a secret, and no name.
const SecretIDPrefix = "sec_"

// The limits of secrets.
const (
	MaxSecrets     = 1000 // of one tenant
	MaxSecretBytes = 64 << 10

	maxMetadataEntries, maxMetadataKey, maxMetadataValue, maxMetadataBytes = 32, 128, 1024, 8192
)

// Secret is a value that hosts add to the requests of a tenant's sandboxes.
type Secret struct {
	Owner, ID, Name      string
	Version              int64
	Domains              []string // where the value may be sent; none: anywhere
	Headers              []string // in which; none: any
	Metadata             map[string]string
	Sealed               []byte
	CreatedAt, UpdatedAt time.Time
}

var secretRef = lazyregexp.New(`^[A-Za-z0-9_-]{1,128}$`)

// ParseSecretRef returns the canonical form of a secret's name or ID. Its error omits the text,
// which may be a misplaced value.
func ParseSecretRef(s string) (string, error) {
	if !secretRef.MatchString(s) {
		return "", fault.New(fault.InvalidInput, "a secret's name must have 1 to 128 letters, digits, underscores and hyphens")
	}
	return strings.ToLower(s), nil
}

// IsHeaderText reports whether s can be part of an HTTP header's value.
func IsHeaderText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f })
}

// CheckSecretValue rejects a value that cannot be sent in a header.
func CheckSecretValue(value string) error {
	switch {
	case value == "" || len(value) > MaxSecretBytes:
		return fault.New(fault.InvalidInput, "a secret's value must have 1 to %d bytes", MaxSecretBytes)
	case !IsHeaderText(value):
		return fault.New(fault.InvalidInput, "a secret's value must be text without line breaks or control characters, because it is sent in an HTTP header")
	}
	return nil
}

// CheckSecretMetadata bounds a secret's metadata.
func CheckSecretMetadata(metadata map[string]string) error {
	total := 0
	for key, value := range metadata {
		if key == "" || len(key) > maxMetadataKey || len(value) > maxMetadataValue {
			return fault.New(fault.InvalidInput, "metadata %.64q: a key has 1 to %d bytes, and a value at most %d", key, maxMetadataKey, maxMetadataValue)
		}
		total += len(key) + len(value)
	}
	if len(metadata) > maxMetadataEntries || total > maxMetadataBytes {
		return fault.New(fault.InvalidInput, "metadata: at most %d entries and %d bytes", maxMetadataEntries, maxMetadataBytes)
	}
	return nil
}
