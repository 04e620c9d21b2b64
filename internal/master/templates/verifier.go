package templates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Verifier checks that an artifact's data is in the store. If it is not, it restores the data from
// a host, or marks the artifact as lost.
type Verifier struct {
	DB          *masterdb.DB
	Log         *slog.Logger
	Center      *roleapi.CenterClient
	Tasks       *background.Group
	Distributor *Distributor

	DistributeTimeout time.Duration
	LocalArtifactDir  string
	Heal              bool // master.heal_rebuild; without it, only Ensure restores

	restoring singleflight.Group
	corrupt   sync.Map // fetchKey to time.Time; see recentlyCorrupt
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

// locate asks the template center whether an artifact's data is intact. After an error the data's
// state is unknown.
func (vf *Verifier) locate(ctx context.Context, a template.Artifact, depth roleapi.CheckDepth) (state dataState, reason string, err error) {
	limit := centerCallTimeout
	if depth == roleapi.CheckContent || depth == roleapi.CheckChunks {
		limit = vf.DistributeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	s, err := vf.Center.CheckArtifact(ctx, string(a.ID), depth)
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

// check restores an artifact whose data is gone, or marks it as lost. That prevents its reuse, and the next
// repair round rebuilds it if possible.
func (vf *Verifier) check(ctx context.Context, a template.Artifact, verify bool) error {
	depth := roleapi.CheckSize
	if verify {
		depth = roleapi.CheckContent
	}
	state, reason, err := vf.locate(ctx, a, depth)
	if err != nil || state != dataLost {
		return err
	}
	if !vf.Heal {
		return vf.recordLost(ctx, a, reason)
	}
	return ignore.Error(vf.restoreOrMark(ctx, a, reason), fault.ArtifactLost)
}

// markLost records that a ready artifact's data is gone.
func markLost(ctx context.Context, tx *store.Tx, a template.Artifact, reason string) error {
	a.Error = httpapi.Clip(reason)
	_, err := templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactLost)
	return err
}
