package templates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/artifact"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

const (
	bytesThere bytesState = iota // where hosts can fetch them
	bytesHere                    // only on this master's own disk
	bytesGone
)

// Verifier checks that an artifact's data is in the store, and marks the artifact as
// lost if it is not.
type Verifier struct {
	DB     *masterdb.DB
	Log    *slog.Logger
	Center *cubeapi.CenterClient

	DistributeTimeout time.Duration
	LocalArtifactDir  string
}

// ownDir is the directory of artifacts on this master's disk, nil when there is
// none.
func (vf *Verifier) ownDir() *artifact.Dir { return artifact.FindDir(vf.LocalArtifactDir) }

func artifactKey(id template.ArtifactID) string { return string(id) + ".ext4" }

func receiptKey(id template.ArtifactID) string { return string(id) + ".receipt.json" }

// onOwnDisk reports whether this master has an artifact's file, whole.
func (vf *Verifier) onOwnDisk(a template.Artifact) bool {
	dir := vf.ownDir()
	if dir == nil {
		return false
	}
	s, err := os.Lstat(dir.Location(artifactKey(a.ID)))
	return err == nil && s.Mode().IsRegular() && s.Size() == a.SizeBytes
}

// bytesState is where the bytes of an artifact are.
type bytesState int

// askBytes asks the template centre for an artifact's bytes: whether all are
// there and, with verify, whether they are the right ones. An error says that
// it cannot tell, and nothing may be concluded from it.
func (vf *Verifier) askBytes(ctx context.Context, a template.Artifact, verify bool) (state bytesState, why string, err error) {
	limit := centerCall
	if verify {
		limit = vf.DistributeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s, err := vf.Center.StatArtifact(ctx, string(a.ID), verify)
	switch {
	case errors.Is(err, fault.ArtifactNotFound), errors.Is(err, fault.BytesElsewhere):
		switch {
		case vf.onOwnDisk(a):
			return bytesHere, "", nil
		case errors.Is(err, fault.BytesElsewhere):
			return 0, "", err
		}
		return bytesGone, fmt.Sprintf("the artifact store has lost the bytes of %s", a.ID), nil
	case err != nil:
		return 0, "", fmt.Errorf("whether the bytes of artifact %s are there: %w", a.ID, err)
	case s.SizeBytes != a.SizeBytes:
		return bytesGone, fmt.Sprintf("the artifact store has %d bytes of %s, its row says %d", s.SizeBytes, a.ID, a.SizeBytes), nil
	case s.SHA256 != "" && s.SHA256 != a.SHA256:
		return bytesGone, fmt.Sprintf("the artifact store has other bytes of %s than its row says", a.ID), nil
	}
	return bytesThere, "", nil
}

// doubtBytes looks at the store when hosts say that it has not what it should.
func (vf *Verifier) doubtBytes(ctx context.Context, r *round) {
	missing, corrupt := false, false
	for _, err := range r.failed {
		missing = missing || errors.Is(err, fault.ArtifactNotFound)
		corrupt = corrupt || errors.Is(err, fault.ArtifactCorrupt)
	}
	if !missing && !corrupt {
		return
	}
	if err := vf.checkBytes(ctx, r.artifact, corrupt); err != nil && ctx.Err() == nil {
		vf.Log.WarnContext(ctx, "bytes that hosts did not get", slog.String("artifact_id", string(r.artifact.ID)), slog.String("error", err.Error()))
	}
}

// checkBytes demotes an artifact whose bytes are gone: nothing reuses it then,
// and the next round of repair builds it again if it can.
func (vf *Verifier) checkBytes(ctx context.Context, a template.Artifact, verify bool) error {
	state, why, err := vf.askBytes(ctx, a, verify)
	if err != nil || state != bytesGone {
		return err
	}
	vf.Log.WarnContext(ctx, "artifact lost", slog.String("artifact_id", string(a.ID)), slog.String("why", why))
	return vf.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		now, err := templatedb.GetArtifact(ctx, tx, a.ID)
		if errors.Is(err, fault.ArtifactNotFound) || err == nil && (now.State != template.ArtifactReady || now.Version != a.Version) {
			return nil // it is another now
		}
		if err != nil {
			return err
		}
		return loseBytes(ctx, tx, now, why)
	})
}
