package placement

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/sketch"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// minShare is the least share of an image that counts. Smaller matches occur by chance.
	minShare = 0.1
	// maxSketched limits how many artifacts of a host are sampled. Their IDs are random, so the sample still includes
	// the bases that many of them share.
	maxSketched = 2000
	// sketchesPerRead limits the arguments of one statement.
	sketchesPerRead = 500
)

// sketchIndex has a sample of the chunks on each host. It reads an artifact's sketch when a host first reports that
// artifact.
type sketchIndex struct {
	mu        sync.Mutex
	viewed    time.Time // the time of the view that hosts reflects
	hosts     map[host.ID]hostSketch
	artifacts map[string]sketch.Sketch // empty for one that has none
}

type hostSketch struct {
	artifacts []string
	marks     sketch.Union
}

// FindShares sets q.Shares for the hosts that would fetch only a part of the image. A failure only costs that preference.
func (pl *Placer) FindShares(ctx context.Context, q *scheduler.Request) {
	if !q.OnDemand || q.Direct != "" {
		return
	}
	view, _, err := pl.Fleet.View(ctx)
	if err == nil && view.Len() > 1 {
		q.Shares, err = pl.findShares(ctx, view, string(q.Artifact))
	}
	if err != nil && ctx.Err() == nil {
		pl.Log.WarnContext(ctx, "failed to find the hosts that have part of an image",
			slog.String("artifact_id", string(q.Artifact)), slog.String("error", err.Error()))
	}
}

func (pl *Placer) findShares(ctx context.Context, view *scheduler.View, artifact string) (shares map[host.ID]float64, _ error) {
	x := &pl.sketches
	x.mu.Lock()
	defer x.mu.Unlock()
	if !view.BuiltAt().Equal(x.viewed) {
		if err := pl.updateSketches(ctx, view.Hosts()); err != nil {
			return nil, err
		}
		x.viewed = view.BuiltAt()
	}
	if err := pl.readSketches(ctx, []string{artifact}); err != nil {
		return nil, err
	}
	for id, h := range x.hosts {
		if share := h.marks.Share(x.artifacts[artifact]); share >= minShare && (share < 1 || !slices.Contains(h.artifacts, artifact)) {
			if shares == nil {
				shares = map[host.ID]float64{}
			}
			shares[id] = share
		}
	}
	return shares, nil
}

// updateSketches brings the index up to date. It visits only the hosts whose lists of artifacts have changed, and drops
// its sketches of artifacts once too many are unused.
func (pl *Placer) updateSketches(ctx context.Context, hosts []host.Record) error {
	x, next, listed := &pl.sketches, map[host.ID]hostSketch{}, 0
	for _, h := range hosts {
		known := x.hosts[h.ID]
		listed += min(len(h.Artifacts), maxSketched)
		if !slices.Equal(known.artifacts, h.Artifacts) {
			sample := h.Artifacts[:min(len(h.Artifacts), maxSketched)]
			if err := pl.readSketches(ctx, sample); err != nil {
				return err
			}
			known = hostSketch{h.Artifacts, sketch.Union{}}
			for _, id := range sample {
				known.marks.Add(x.artifacts[id])
			}
		}
		next[h.ID] = known
	}
	x.hosts = next
	if len(x.artifacts) > 2*listed+sketchesPerRead {
		x.artifacts = nil // A host whose list changes reads its sketches again.
	}
	return nil
}

// readSketches reads the sketches of the given artifacts, unless the index has them.
func (pl *Placer) readSketches(ctx context.Context, ids []string) error {
	x := &pl.sketches
	var unknown []template.ArtifactID
	for _, id := range ids {
		if _, known := x.artifacts[id]; !known {
			unknown = append(unknown, template.ArtifactID(id))
		}
	}
	for some := range slices.Chunk(unknown, sketchesPerRead) {
		var found map[template.ArtifactID]string
		err := pl.DB.View(ctx, func(tx *store.Tx) (err error) {
			found, err = templatedb.Sketches(ctx, tx, some)
			return err
		})
		if err != nil {
			return err
		}
		if x.artifacts == nil {
			x.artifacts = map[string]sketch.Sketch{}
		}
		for _, id := range some {
			x.artifacts[string(id)] = sketch.Sketch(found[id])
		}
	}
	return nil
}
