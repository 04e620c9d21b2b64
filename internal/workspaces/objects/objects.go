// Package objects opens the store of Revisions, uploads and cached setups, and signs the grants with
// which controllers read and write it.
package objects

import (
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
)

var namespace = blob.Namespace{
	Noun: "object", DirSetting: "objects.dir", CheckKey: checkKey, Unavailable: fault.ObjectStoreUnavailable,
	// Users see this fault, so it omits the store's location.
	Missing: func(key, _ string) error { return fault.New(fault.NotFound, "object %s", key) },
}

// checkKey confines objects to revisions/, uploads/ and setups/, and lets those be listed. No artifact is there, so
// a grant cannot reach an artifact, and a sweep of artifacts cannot reach a Revision.
func checkKey(key string) error {
	if top, _, _ := strings.Cut(key, "/"); top != "revisions" && top != "uploads" && top != "setups" || !fs.ValidPath(key) {
		return fault.New(fault.InvalidInput, "object key %q: must be a clean path under revisions/, uploads/ or setups/", key)
	}
	return nil
}

// parseChecksum decodes the optional SHA-256 of an upload.
func parseChecksum(key, sha256hex string) ([]byte, error) {
	sum, err := hex.DecodeString(sha256hex)
	if sha256hex != "" && (err != nil || len(sum) != sha256.Size) {
		return nil, fault.New(fault.InvalidInput, "checksum of %s: must be 64 hexadecimal digits", key)
	}
	return sum, nil
}
