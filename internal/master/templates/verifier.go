package templates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Verifier checks that an artifact's data is in the store, and marks the artifact as
// lost if it is not.
type Verifier struct {
	DB     *masterdb.DB
	Log    *slog.Logger
	Center *roleapi.CenterClient

	DistributeTimeout time.Duration
	LocalArtifactDir  string
}

type dataState int

const (
	dataInStore   dataState = iota // hosts can fetch it
	dataLocalOnly                  // only on this master's disk
	dataLost
)

// localDir returns this master's artifact directory, or nil if there is none.
func (vf *Verifier) localDir() *artifact.Store { return artifact.FindDir(vf.LocalArtifactDir) }

func artifactKey(id template.ArtifactID) string { return string(id) + artifact.ImageSuffix }

func receiptKey(id template.ArtifactID) string { return string(id) + ".receipt.json" }

// hasLocalCopy reports whether this master has an artifact's complete data.
func (vf *Verifier) hasLocalCopy(ctx context.Context, a template.Artifact) bool {
	dir := vf.localDir()
	if dir == nil {
		return false
	}
	if s, err := os.Lstat(dir.Location(artifactKey(a.ID))); err == nil {
		return s.Mode().IsRegular() && s.Size() == a.SizeBytes
	}
	info, err := dir.Stat(ctx, artifactKey(a.ID))
	return err == nil && info.Size == a.SizeBytes
}

// locate asks the template center whether an artifact's data is complete and, with verify, whether
// its hash matches. After an error the data's state is unknown.
func (vf *Verifier) locate(ctx context.Context, a template.Artifact, verify bool) (state dataState, reason string, err error) {
	limit := centerCallTimeout
	if verify {
		limit = vf.DistributeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s, err := vf.Center.StatArtifact(ctx, string(a.ID), verify)
	switch {
	case errors.Is(err, fault.ArtifactNotFound), errors.Is(err, fault.BytesElsewhere):
		switch {
		case vf.hasLocalCopy(ctx, a):
			return dataLocalOnly, "", nil
		case errors.Is(err, fault.BytesElsewhere):
			return 0, "", err
		}
		return dataLost, fmt.Sprintf("the artifact store has lost the data of %s", a.ID), nil
	case err != nil:
		return 0, "", fmt.Errorf("check artifact %s in the store: %w", a.ID, err)
	case s.SizeBytes != a.SizeBytes:
		return dataLost, fmt.Sprintf("the artifact store has %d bytes of %s, expected %d", s.SizeBytes, a.ID, a.SizeBytes), nil
	case s.SHA256 != "" && s.SHA256 != a.SHA256:
		return dataLost, fmt.Sprintf("the data of %s in the artifact store has the wrong checksum", a.ID), nil
	}
	return dataInStore, "", nil
}

// recheck checks the store if hosts reported a missing or corrupt artifact.
func (vf *Verifier) recheck(ctx context.Context, r *distribution) {
	missing, corrupt := false, false
	for _, err := range r.failed {
		missing = missing || errors.Is(err, fault.ArtifactNotFound)
		corrupt = corrupt || errors.Is(err, fault.ArtifactCorrupt)
	}
	if !missing && !corrupt {
		return
	}
	if err := vf.check(ctx, r.artifact, corrupt); err != nil && ctx.Err() == nil {
		vf.Log.WarnContext(ctx, "failed to check an artifact that hosts could not fetch", slog.String("artifact_id", string(r.artifact.ID)), slog.String("error", err.Error()))
	}
}

// check marks an artifact as lost if its data is gone. That prevents its reuse, and the next repair
// round rebuilds it if possible.
func (vf *Verifier) check(ctx context.Context, a template.Artifact, verify bool) error {
	state, reason, err := vf.locate(ctx, a, verify)
	if err != nil || state != dataLost {
		return err
	}
	vf.Log.WarnContext(ctx, "artifact lost", slog.String("artifact_id", string(a.ID)), slog.String("why", reason))
	return vf.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		current, err := templatedb.GetArtifact(ctx, tx, a.ID)
		if errors.Is(err, fault.ArtifactNotFound) || err == nil && (current.State != template.ArtifactReady || current.Version != a.Version) {
			return nil // it changed since the check
		}
		if err != nil {
			return err
		}
		return markLost(ctx, tx, current, reason)
	})
}

// markLost records that a ready artifact's data is gone.
func markLost(ctx context.Context, tx *store.Tx, a template.Artifact, reason string) error {
	a.Error = httpapi.Clip(reason)
	_, err := templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactLost)
	return err
}
