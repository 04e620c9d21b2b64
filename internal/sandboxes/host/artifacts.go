package host

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// MaxArtifacts is how many artifacts a heartbeat lists. A host that has more stays in service, but the master does not
// know that it has the others.
const MaxArtifacts = 100_000

// ArtifactsDigest identifies a list of artifacts, so that it is sent and stored only when it changes.
func ArtifactsDigest(artifacts []string) string {
	sum := sha256.Sum256([]byte(strings.Join(artifacts, "\x00")))
	return hex.EncodeToString(sum[:16])
}
