// Package nameuuid derives UUIDs of version 5 from names, which the standard library does not do.
package nameuuid

import (
	"crypto/sha1" //nolint:gosec // RFC 9562 prescribes it, and the result is no secret
	"uuid"
)

// These namespaces are from RFC 9562.
var (
	URL = uuid.MustParse("6ba7b811-9dad-11d1-80b4-00c04fd430c8")
	OID = uuid.MustParse("6ba7b812-9dad-11d1-80b4-00c04fd430c8")
)

// New always returns the same UUID for a name in a namespace.
func New(namespace uuid.UUID, name string) uuid.UUID {
	sum := sha1.Sum(append(namespace[:], name...)) //nolint:gosec // as above
	sum[6] = sum[6]&0x0f | 0x50                    // the version
	sum[8] = sum[8]&0x3f | 0x80                    // the variant
	return uuid.UUID(sum[:16])
}
