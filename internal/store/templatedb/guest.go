package templatedb

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// guestOrigin is what the stored request of a template or job says about its guest.
type guestOrigin struct {
	Envd     string `json:"envd_sha256"`
	Artifact string `json:"artifact_id"` // set if another job built the image
}

// BuiltWithDefaultGuest reports whether a stored request built an image, without an envd of its own.
func BuiltWithDefaultGuest(request []byte) bool {
	var o guestOrigin
	return json.Unmarshal(request, &o) == nil && o == guestOrigin{}
}

// UsesHostGuest reports whether hosts may replace the guest of a template.
func UsesHostGuest(ctx context.Context, tx *store.Tx, d template.Definition) (bool, error) {
	var o guestOrigin
	switch known := json.Unmarshal(d.Request, &o) == nil; {
	case !known, o.Envd != "", d.ImageRef == template.BuildSandboxImage: // a build needs its template center's guest
		return false, nil
	case o.Artifact == "":
		return true, nil
	}
	// Without the job that built the artifact, its guest may be a user's.
	requests, err := store.Collect(ctx, tx, store.ScanValue[[]byte], `SELECT request FROM job WHERE artifact_id = ? ORDER BY created_us LIMIT 16`, o.Artifact)
	return slices.ContainsFunc(requests, BuiltWithDefaultGuest), err
}
