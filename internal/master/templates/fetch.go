package templates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// prefetchInterval is the delay between two prefetches of a template to a host.
const prefetchInterval = 30 * time.Second

// Fetcher makes hosts fetch on-demand templates. It is safe for concurrent use.
type Fetcher struct {
	Distributor *Distributor
	Verifier    *Verifier
	Tasks       *background.Group

	fetches    sync.Map // fetchKey to *fetch
	prefetches sync.Map // set of repairKey
}

type fetchKey struct {
	artifact template.ArtifactID
	host     host.ID
}

type fetch struct {
	done chan struct{}
	err  error
}

func mayFetch(req client.FromImageRequest, f host.Record) bool {
	return spec.OnDemand(req) && selects(req, f)
}

// Fetch returns when a host has the artifact of the template that req describes. Concurrent calls share
// one fetch. It outlives them, so a client that times out and retries loses no progress.
func (ft *Fetcher) Fetch(ctx context.Context, req client.FromImageRequest, a template.Artifact, f host.Record) error {
	if !mayFetch(req, f) {
		return fault.New(fault.ArtifactNotFound, "host %s neither has nor may fetch artifact %s", f.ID, a.ID)
	}
	return ft.FetchArtifact(ctx, a, f)
}

// FetchArtifact is Fetch for the artifact of any template, which saved state needs on its new host.
func (ft *Fetcher) FetchArtifact(ctx context.Context, a template.Artifact, f host.Record) error {
	key := fetchKey{a.ID, f.ID}
	stored, joined := ft.fetches.LoadOrStore(key, &fetch{done: make(chan struct{})})
	shared := stored.(*fetch) // the map has no other type
	if !joined {
		ft.Tasks.Go(ctx, func(ctx context.Context) {
			shared.err = ft.fetch(ctx, a, f)
			ft.fetches.Delete(key)
			close(shared.done)
			if a.State == template.ArtifactReady {
				ft.Verifier.recheck(ctx, &distribution{artifact: a, failed: map[host.ID]error{f.ID: shared.err}})
			}
		})
	}
	select {
	case <-shared.done:
		return shared.err
	case <-ft.Tasks.Context().Done(): // the fetch may never have started
		return fault.New(fault.TemplateFetchFailed, "artifact %s: the master is stopping", a.ID)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (ft *Fetcher) fetch(ctx context.Context, a template.Artifact, f host.Record) error {
	dist := ft.Distributor
	defer dist.peers.retain(a.ID)()
	err := checkServable(a)
	if err == nil {
		err = dist.ensureArtifact(ctx, a, f, fetchOptions{timeout: dist.FetchTimeout, cached: true, hold: true})
	}
	switch fault.Of(err) {
	case fault.TemplateCacheFull:
		return fmt.Errorf("host %s: %w", f.ID, err)
	case fault.HostUnreachable:
		return err
	}
	if err != nil {
		return fault.Wrap(fault.TemplateFetchFailed, err, "artifact %s on host %s", a.ID, f.ID)
	}
	defer dist.Fleet.Invalidate()
	return dist.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return recordPlacement(ctx, tx, a.ID, f.ID) })
}

// Prefetch fetches a template for a host's warm pool in the background, if it is on demand.
func (ft *Fetcher) Prefetch(ctx context.Context, id template.ID, h host.ID) {
	key := repairKey{id, h}
	if _, recent := ft.prefetches.LoadOrStore(key, true); recent {
		return
	}
	ft.Tasks.Go(ctx, func(ctx context.Context) {
		defer ft.prefetches.Delete(key)
		if err := ft.prefetch(ctx, id, h); err != nil && ctx.Err() == nil && !errors.Is(err, fault.TemplateNotFound) {
			ft.Distributor.Log.WarnContext(ctx, "failed to fetch a template for a warm pool; will retry", slog.String("template_id", string(id)), slog.String("host_id", string(h)), slog.String("error", err.Error()))
		}
		_ = backoff.Sleep(ctx, prefetchInterval) // ends early only at shutdown
	})
}

func (ft *Fetcher) prefetch(ctx context.Context, id template.ID, h host.ID) error {
	var k spec.StoredTemplate
	var a template.Artifact
	var f host.Record
	err := ft.Distributor.DB.View(ctx, func(tx *store.Tx) error {
		d, err := templatedb.GetDefinition(ctx, tx, id)
		if err != nil || !d.OnDemand {
			return err
		}
		if k, err = spec.DecodeTemplate(d.Request); err != nil {
			return err
		}
		if a, err = templatedb.GetArtifact(ctx, tx, d.ArtifactID); err != nil {
			return err
		}
		f, err = sandboxdb.GetHost(ctx, tx, h)
		return err
	})
	if err != nil || !mayFetch(k.FromImageRequest, f) {
		return err
	}
	return ft.Fetch(ctx, k.FromImageRequest, a, f)
}
