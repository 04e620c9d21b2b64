package create

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// dryRunID stands in for the sandbox ID in a dry run.
const dryRunID = "(dry run)"

// dryPlan merges a request with its template without storing anything.
func (svc *Service) dryPlan(ctx context.Context, req client.SandboxCreateRequest) (*plan, error) {
	p := svc.newPlan(ctx, req, svc.Placer.Rules.Load())
	if _, err := svc.prepare(ctx, &p.req); err != nil {
		return nil, err
	}
	return p, svc.DB.ViewShared(ctx, func(tx *store.Tx) (err error) {
		if err := p.read(ctx, tx); err != nil {
			return err
		}
		p.artifact, err = store.Memoize(tx, p.template.ArtifactID, func() (template.Artifact, error) {
			return templatedb.GetArtifact(ctx, tx, p.template.ArtifactID)
		})
		if err != nil {
			return err
		}
		if err := p.resolveVersions(ctx, tx, nil); err != nil {
			return err
		}
		if err := p.merge(); err != nil {
			return err
		}
		p.row.Lifecycle.AccessToken = ""
		p.row.Lifecycle.TrafficToken = ""
		if p.request, err = p.schedulerRequest(); err != nil { // This rejects what a create would reject.
			return err
		}
		if err := p.checkGrants(ctx, tx); err != nil {
			return err
		}
		if p.newVolumes, p.newVolumeBytes, err = p.volumes().Missing(ctx, tx); err != nil {
			return err
		}
		needs, err := p.volumes().Check(ctx, tx)
		p.require(needs)
		return err
	})
}

// dryRun is a scheduling decision that is not acted on.
type dryRun struct {
	request      scheduler.Request
	decision     scheduler.Decision
	rejection    error
	host         host.Record // the chosen one
	view         *scheduler.View
	breakersOpen []host.ID // excluded by their circuit breakers
	at           time.Time
	took         time.Duration
	queue        string
}

// dryRun decides as a create would now, without reserving, storing or calling anything.
func (svc *Service) dryRun(r *http.Request, req client.SandboxCreateRequest, seed uint64) (d dryRun, err error) {
	if d.queue, err = queueOf(r, &req); err != nil {
		return d, err
	}
	ctx := r.Context()
	p, err := svc.dryPlan(ctx, req)
	if err != nil {
		return d, err
	}
	if !p.template.State.Usable() {
		return d, fault.New(fault.TemplateNotReady, "template %s", p.template.ID)
	}
	d.request = p.request
	if err := svc.resolveConstraints(ctx, p, &d.request); err != nil {
		return d, err
	}
	d.request.Sandbox = dryRunID
	d.request.Seed = seed
	d.request.Explain = true
	if err := svc.Placer.Score(ctx, p.rules, &d.request); err != nil {
		return d, err
	}
	err = svc.Fleet.Decide(ctx, func() (scheduler.Decision, error) {
		svc.Fleet.WithView(func(v *scheduler.View, now time.Time) {
			start := time.Now()
			d.view = v
			d.at = now
			d.decision, d.rejection = p.rules.Scheduler.Decide(v, svc.Fleet.Ledger, d.request, now)
			if wide, ok := p.elsewhere(d.request, d.rejection); ok {
				d.decision, d.rejection = p.rules.Scheduler.Decide(v, svc.Fleet.Ledger, wide, now)
			}
			d.took = time.Since(start)
		})
		return d.decision, d.rejection
	})
	if err != nil && !placement.IsNoFit(err) {
		return d, err
	}
	d.host, _ = d.view.Host(d.decision.Host)
	d.breakersOpen = p.rules.Breakers.BlockedHosts(d.view, d.at)
	return d, nil
}

// serveSchedule reports where a create would be placed, and why other hosts were dropped.
func (svc *Service) serveSchedule(r *http.Request, req client.SandboxCreateRequest) (resp client.ScheduleResponse, err error) {
	start := time.Now()
	limit, _, pageErr := httpapi.ParsePage(r)
	seed, err := seedOf(r)
	if err := cmp.Or(pageErr, err); err != nil {
		return resp, err
	}
	d, err := svc.dryRun(r, req, seed)
	if err != nil {
		return resp, err
	}
	resp = d.response(limit, r.URL.Query()["host"])
	resp.Envelope = httpapi.OK(r, req.RequestID)
	resp.Cost = client.Cost{Select: d.took.Microseconds(), All: time.Since(start).Microseconds()}
	return resp, nil
}

func seedOf(r *http.Request) (uint64, error) {
	given := r.URL.Query().Get("seed")
	if given == "" {
		return rand.Uint64(), nil
	}
	seed, err := strconv.ParseUint(given, 10, 64)
	if err != nil {
		return 0, fault.New(fault.InvalidInput, "seed %.30q: must be a number from 0 to %d", given, uint64(1<<64-1))
	}
	return seed, nil
}

// response lists the named hosts, or else up to limit fitting and up to limit dropped ones.
func (d *dryRun) response(limit int, only []string) client.ScheduleResponse {
	a := client.ScheduleResponse{
		Fits: d.rejection == nil, HostIP: d.host.IP, Decision: placement.DecisionView(&d.decision, d.rejection),
		Parts: placement.PartsView(d.decision.Parts), RunnerUpParts: placement.PartsView(d.decision.RunnerUpParts),
		Hosts: []client.ScoredHost{}, Rejected: []client.DroppedHost{},
	}
	a.Decision.At = httpapi.Timestamp(d.at)
	a.Decision.Request = placement.RequestView(&d.request, d.queue)
	listed := func(n int, id host.ID) bool {
		return len(only) == 0 && n < limit || len(only) > 0 && slices.Contains(only, string(id))
	}
	// Sort, so that equal decisions give equal responses.
	slices.SortStableFunc(d.decision.Scores, func(x, y scheduler.Scored) int {
		return cmp.Or(cmp.Compare(y.Score, x.Score), cmp.Compare(x.Host, y.Host))
	})
	slices.SortStableFunc(d.decision.Dropped, func(x, y scheduler.Drop) int { return cmp.Compare(x.Host, y.Host) })
	for _, s := range d.decision.Scores {
		if listed(len(a.Hosts), s.Host) {
			a.Hosts = append(a.Hosts, client.ScoredHost{HostID: string(s.Host), Score: s.Score})
		}
	}
	for _, o := range d.decision.Dropped {
		if listed(len(a.Rejected), o.Host) {
			a.Rejected = append(a.Rejected, client.DroppedHost{HostID: string(o.Host), Plugin: o.Plugin, Reason: o.Reason})
		}
	}
	for _, id := range slices.Sorted(slices.Values(only)) {
		_, ok := d.view.Host(host.ID(id))
		if !ok && !slices.ContainsFunc(a.Rejected, func(o client.DroppedHost) bool { return o.HostID == id }) {
			a.Rejected = append(a.Rejected, client.DroppedHost{HostID: id, Plugin: "-", Reason: "no such host is registered"})
		}
	}
	for _, id := range d.breakersOpen {
		a.BreakersOpen = append(a.BreakersOpen, string(id))
	}
	return a
}

// serveFakeCreate is the dry run in CubeSandbox's format.
func (svc *Service) serveFakeCreate(r *http.Request, req client.SandboxCreateRequest) (resp roleapi.FakeCreateAnswer, err error) {
	start := time.Now()
	d, err := svc.dryRun(r, req, rand.Uint64())
	resp = roleapi.FakeCreateAnswer{Envelope: httpapi.OK(r, req.RequestID), HostID: string(d.host.ID), HostIP: d.host.IP}
	resp.Cost = client.Cost{Select: d.took.Microseconds(), All: time.Since(start).Microseconds()}
	return resp, cmp.Or(err, d.rejection)
}
