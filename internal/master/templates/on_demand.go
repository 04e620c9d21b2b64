package templates

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// maxTrialHosts limits the hosts on which a job tries an on-demand template.
	maxTrialHosts = 3
	// reportLag bounds the time from a host's listing of its artifacts until that heartbeat is stored.
	reportLag = 5 * time.Second
)

// fetchOptionsOf returns how hosts fetch the artifact of a job.
func (dist *Distributor) fetchOptionsOf(j template.Job) fetchOptions {
	k, _ := spec.DecodeTemplate(j.Request) // the selection of its hosts has decoded it
	if spec.OnDemand(k.FromImageRequest) {
		return fetchOptions{timeout: max(dist.DistributeTimeout, dist.FetchTimeout), cached: true}
	}
	return fetchOptions{timeout: dist.DistributeTimeout}
}

// isCacheBusy reports whether a fetch may succeed once sandboxes of other templates have ended.
func isCacheBusy(err error) bool {
	return errors.Is(err, fault.TemplateCacheFull) && errors.Is(err, fault.InsufficientCapacity)
}

// trialHosts returns the best hosts for trying an on-demand template: first those with capacity for a
// sandbox, and among them those that have the artifact. Ties are random, which spreads a catalog.
func trialHosts(hosts []host.Record, req client.FromImageRequest, id template.ArtifactID, limit int) []host.Record {
	size := cmp.Or(templateSizes(req), &client.TemplateResources{})
	need := host.Resources{MilliCPU: size.MilliCPU, MemBytes: size.MemBytes, DiskBytes: size.DiskBytes, Slots: 1}
	rank := map[host.ID]float64{}
	for _, f := range hosts {
		rank[f.ID] = rand.Float64()
		if need.Fits(f.Allocatable.Sub(f.Allocated)) {
			rank[f.ID] += 2
		}
		if slices.Contains(f.Artifacts, string(id)) {
			rank[f.ID]++
		}
	}
	slices.SortFunc(hosts, func(a, b host.Record) int { return cmp.Compare(rank[b.ID], rank[a.ID]) })
	return hosts[:min(len(hosts), limit)]
}

// distributeWithFallback distributes r, and moves on to its next fallback host while the host, and not
// the template, is at fault. After a success, the earlier failures do not count. Only the last host
// is given much time to find capacity.
func (dist *Distributor) distributeWithFallback(ctx context.Context, r *distribution) {
	dist.distribute(ctx, r)
	for len(r.fallbacks) > 0 {
		if err := r.failed[r.hosts[0].ID]; err == nil || errors.Is(err, fault.ProbeFailed) || ctx.Err() != nil {
			return
		}
		r.hosts, r.fallbacks = r.fallbacks[:1], r.fallbacks[1:]
		r.expected++
		if dist.distribute(ctx, r); r.succeeded(r.hosts[0].ID) {
			r.expected = 1
			clear(r.failed)
		}
	}
}

// evicted reports whether a host's heartbeat shows that it no longer has a placement's artifact.
func evicted(f host.Record, p template.Placement) bool {
	return f.Ready && f.HeartbeatAt.Sub(p.CreatedAt) > reportLag && !slices.Contains(f.Artifacts, string(p.ArtifactID))
}

// replicasOf returns a template's replicas. An on-demand template has no rows for them: its replicas
// are the hosts that have its artifact at present.
func replicasOf(ctx context.Context, tx *store.Tx, d template.Definition) (list []template.Replica, _ error) {
	if !d.OnDemand {
		return templatedb.ListReplicas(ctx, tx, d.ID)
	}
	placements, err := templatedb.ListPlacements(ctx, tx, d.ArtifactID)
	for _, p := range placements {
		f, err := sandboxdb.GetHost(ctx, tx, p.HostID)
		if ignore.Error(err, fault.HostUnknown) != nil {
			return nil, err
		}
		if err == nil && !evicted(f, p) {
			list = append(list, template.Replica{TemplateID: d.ID, HostID: p.HostID, State: template.ReplicaReady, ArtifactID: d.ArtifactID, JobID: d.JobID})
		}
	}
	return list, err
}
