package create

import (
	"context"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// maxFetches limits the fetches for one call to a host, which may evict an artifact before the create arrives.
const maxFetches = 3

// Fetcher makes a host fetch the artifact of an on-demand template.
type Fetcher interface {
	Fetch(context.Context, client.FromImageRequest, template.Artifact, host.Record) error
}

// fetchAndCreate calls a host that may lack the template. If the host says so, it has the host fetch the template, and
// calls again. The create comes first because only the host knows what its cache contains.
func (svc *Service) fetchAndCreate(ctx context.Context, p *plan, f host.Record) (*hostpb.CreateSandboxResponse, error) {
	for fetches := 0; ; fetches++ {
		created, err := svc.callCreate(ctx, p, f)
		switch {
		case p.onDemand == nil || fault.Of(err) != fault.ArtifactNotFound:
			return created, err
		case fetches == maxFetches:
			return nil, fault.New(fault.TemplateCacheFull, "host %s evicted artifact %s %d times before sandbox %s could start",
				f.ID, p.artifact.ID, fetches, p.row.ID)
		}
		if p.leaveQueue != nil {
			p.leaveQueue() // A slow fetch must not block the creates of other templates.
		}
		start := time.Now()
		fetch, end := telemetry.Step(ctx, "create.fetch", p.attributes()...)
		err = svc.Fetcher.Fetch(fetch, *p.onDemand, p.artifact, f)
		end(err)
		p.fetched += time.Since(start)
		if err != nil {
			return nil, err
		}
	}
}

// existsElsewhere reports whether a host other than h has an artifact.
func (svc *Service) existsElsewhere(id template.ArtifactID, h host.ID) (exists bool) {
	svc.Fleet.WithView(func(v *scheduler.View, _ time.Time) {
		exists = slices.ContainsFunc(v.Hosts(), func(f host.Record) bool {
			return f.ID != h && f.Ready && slices.Contains(f.Artifacts, string(id))
		})
	})
	return exists
}

// mayFetch reports whether the create may have to wait for its template or its saved state.
func (p *plan) mayFetch() bool { return p.onDemand != nil || p.portable != nil || len(p.readOnly) > 0 }

// fetchTime returns how long a create may still wait for fetches.
func (svc *Service) fetchTime(p *plan) time.Duration {
	if !p.mayFetch() {
		return 0
	}
	return max(0, svc.FetchTimeout-p.fetched)
}
