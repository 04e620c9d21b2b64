package templates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/fsm"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	repairLock         = "paddock_master_repair"
	repairBatchSize    = 200 // templates or artifacts examined per round
	maxRepairsPerRound = 64  // hosts repaired per round
)

type RepairerConfig struct {
	DB          *masterdb.DB
	Log         *slog.Logger
	Fleet       *fleet.Cache
	Verifier    *Verifier
	Distributor *Distributor
	Redo        func(context.Context, client.RedoRequest) (template.Job, error)

	HealRebuild bool
}

// RepairerTimings are the intervals and limits of a Repairer that have no setting.
type RepairerTimings struct {
	OrphanGrace       time.Duration // how long a host's report and the database may disagree
	Interval          time.Duration // between repair rounds
	ScanInterval      time.Duration // between scans of the artifact store
	MinBackoff        time.Duration // before a host that failed is retried
	MaxBackoff        time.Duration // caps that backoff
	RebuildRetryAfter time.Duration // before a failed rebuild is retried
}

// Repairer restores missing replicas and rebuilds lost artifacts.
type Repairer struct {
	RepairerConfig
	Timings RepairerTimings

	// Cursors and backoff between rounds. Only Run uses them, and losing them is harmless.
	lastTemplate template.ID         // last template examined
	lastArtifact template.ArtifactID // last artifact checked in the store
	nextScan     time.Time           // start of the next full scan of the store
	lastLost     template.ArtifactID // last lost artifact examined
	retries      map[repairKey]retryState
}

func NewRepairer(c RepairerConfig) *Repairer {
	return &Repairer{
		RepairerConfig: c,
		Timings: RepairerTimings{
			OrphanGrace:       time.Minute,
			Interval:          15 * time.Second,
			ScanInterval:      10 * time.Minute,
			MinBackoff:        30 * time.Second,
			MaxBackoff:        30 * time.Minute,
			RebuildRetryAfter: 30 * time.Minute,
		},
		retries: map[repairKey]retryState{},
	}
}

// repairKey identifies a missing replica; without a template, an unresponsive host; and without a host, a
// lost artifact.
type repairKey struct {
	template template.ID
	host     host.ID
}

// retryState is the exponential backoff of a failed repair.
type retryState struct {
	failures int
	delay    time.Duration
	until    time.Time // local clock
}

// Run repairs templates until ctx ends: it replicates them to hosts that failed or joined later,
// and rebuilds artifacts that the store has lost.
func (rp *Repairer) Run(ctx context.Context) {
	for backoff.Sleep(ctx, rp.Timings.Interval) == nil {
		// One master at a time is enough.
		_, err := rp.DB.WithLock(ctx, repairLock, 0, func(ctx context.Context) error {
			return errors.Join(rp.repairReplicas(ctx), rp.repairArtifacts(ctx))
		})
		if err != nil && ctx.Err() == nil {
			rp.Log.WarnContext(ctx, "template repair failed", slog.String("error", err.Error()))
		}
	}
}

// repairable lists the template states that repair applies to.
var repairable = []template.State{template.Ready, template.PartiallyReady, template.Failed}

// keepsState has the event that leaves a template in each of those states.
var keepsState = map[template.State]template.Event{template.Ready: template.OnAllReady, template.PartiallyReady: template.OnSomeReady, template.Failed: template.OnNoneReady}

// repairReplicas examines the next batch of templates, in ID order so that none starves, and
// restores up to maxRepairsPerRound missing replicas.
func (rp *Repairer) repairReplicas(ctx context.Context) error {
	var list []template.Definition
	var all []host.Record
	var now time.Time
	err := rp.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		if all, err = sandboxdb.ListHosts(ctx, tx); err != nil {
			return err
		}
		list, err = templatedb.DefinitionsAfter(ctx, tx, rp.lastTemplate, repairBatchSize, repairable...)
		return err
	})
	if err != nil {
		return err
	}
	if len(list) < repairBatchSize {
		rp.lastTemplate = "" // the next round starts over
	} else {
		rp.lastTemplate = list[len(list)-1].ID
	}
	budget, errs := maxRepairsPerRound, []error{}
	for _, d := range list {
		if ctx.Err() != nil || budget <= 0 {
			break
		}
		missing, stale, err := rp.missingReplicas(ctx, d, all, now)
		errs = append(errs, err)
		switch missing = missing[:min(len(missing), budget)]; {
		case len(missing) > 0:
			budget -= len(missing)
			errs = append(errs, rp.repairTemplate(ctx, d.ID, missing))
		case stale: // a host was removed, or a master stopped after updating a replica
			errs = append(errs, rp.finishRepair(ctx, d.ID, d.ArtifactID, &distribution{}))
		}
		if budget <= 0 {
			rp.lastTemplate = d.ID // the next round continues after it
		}
	}
	rp.pruneBackoff(time.Now())
	return errors.Join(errs...)
}

// missingReplicas returns the eligible hosts that lack a template and are not in backoff. stale
// reports whether the template's state disagrees with its replicas.
func (rp *Repairer) missingReplicas(ctx context.Context, d template.Definition, all []host.Record, now time.Time) (list []host.Record, stale bool, err error) {
	req, err := spec.DecodeTemplate(d.Request)
	if err != nil {
		return nil, false, err
	}
	replicas := map[host.ID]template.Replica{}
	err = rp.DB.View(ctx, func(tx *store.Tx) error {
		rows, err := templatedb.ListReplicas(ctx, tx, d.ID)
		for _, p := range rows {
			replicas[p.HostID] = p
		}
		return err
	})
	for _, f := range rp.Distributor.eligibleHosts(all, req.FromImageRequest, now, func(id host.ID) bool { _, ok := replicas[id]; return ok }) {
		p, ok := replicas[f.ID]
		switch {
		case rp.inBackoff(repairKey{d.ID, f.ID}) || rp.inBackoff(repairKey{"", f.ID}):
		case !ok, p.State == template.ReplicaReady && p.ArtifactID != d.ArtifactID:
			list = append(list, f)
		case p.State == template.ReplicaReady:
			// The host has lost an artifact that it still does not report after the grace period.
			if !slices.Contains(f.Artifacts, string(d.ArtifactID)) && now.Sub(p.ChangedAt) > rp.Timings.OrphanGrace {
				list = append(list, f)
			}
		case now.Sub(p.ChangedAt) >= rp.Timings.MinBackoff: // another master may have just tried
			list = append(list, f)
		}
	}
	rows := slices.Collect(maps.Values(replicas))
	on, _ := readiness(rows)
	to, stepErr := template.Definitions.Step(d.State, on, fsm.None{})
	return list, len(rows) > 0 && stepErr == nil && to != d.State, err
}

func (rp *Repairer) inBackoff(k repairKey) bool {
	return time.Now().Before(rp.retries[k].until)
}

// recordAttempt updates the backoff after a repair. An unresponsive host backs off for all
// templates, because each attempt would last until its timeout.
func (rp *Repairer) recordAttempt(name template.ID, h host.ID, err error) {
	rp.updateBackoff(repairKey{name, h}, err)
	if err == nil || errors.Is(err, fault.HostUnreachable) || errors.Is(err, fault.DeadlineExceeded) {
		rp.updateBackoff(repairKey{"", h}, err)
	}
}

func (rp *Repairer) updateBackoff(k repairKey, err error) {
	if err == nil {
		delete(rp.retries, k)
		return
	}
	p := rp.retries[k]
	delay := backoff.Delay(rp.Timings.MinBackoff, rp.Timings.MaxBackoff, p.failures)
	rp.retries[k] = retryState{failures: p.failures + 1, delay: delay, until: time.Now().Add(delay)}
}

// pruneBackoff drops backoff entries that expired so long ago that their template or host must be gone.
func (rp *Repairer) pruneBackoff(now time.Time) {
	for k, p := range rp.retries {
		if now.Sub(p.until) > 2*p.delay+time.Hour {
			delete(rp.retries, k)
		}
	}
}

// repairTemplate replicates a template to hosts and updates its state. It skips a template that has
// an active job or whose artifact is locked.
func (rp *Repairer) repairTemplate(ctx context.Context, name template.ID, hosts []host.Record) error {
	d, _, ok, err := rp.mayRepair(ctx, name)
	if err != nil || !ok {
		return err
	}
	_, err = rp.DB.WithLock(ctx, artifactLock(d.ArtifactID), 0, func(ctx context.Context) error {
		// Check again under the lock.
		current, a, ok, err := rp.mayRepair(ctx, name)
		if err != nil || !ok || current.ArtifactID != d.ArtifactID {
			return err
		}
		r := &distribution{job: template.Job{ID: current.JobID, TemplateID: current.ID, ArtifactID: a.ID, Request: current.Request}, artifact: a, hosts: hosts, expected: len(hosts), failed: map[host.ID]error{}}
		rp.replicateAll(ctx, r)
		for _, f := range hosts {
			rp.recordAttempt(name, f.ID, r.failed[f.ID])
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		rp.Verifier.recheck(ctx, r)
		return rp.finishRepair(ctx, current.ID, a.ID, r)
	})
	return err
}

// replicateAll makes one replication attempt per host. A ready replica whose host has lost the
// artifact does not count as ready in the meantime.
func (rp *Repairer) replicateAll(ctx context.Context, r *distribution) {
	ctx, cancel := context.WithTimeout(ctx, maxDistributionTime)
	defer cancel()
	rp.Distributor.forEachHost(ctx, r, r.hosts, func(ctx context.Context, j template.Job, a template.Artifact, f host.Record) (bool, error) {
		done, err := rp.Distributor.replicate(ctx, j, a, f)
		if !done { // no capacity for the trial; a later round retries
			err = rp.Distributor.recordResult(ctx, j, a, f, true, err)
		}
		if err != nil {
			rp.Log.InfoContext(ctx, "failed to repair a replica; will retry", slog.String("template_id", string(j.TemplateID)), slog.String("host_id", string(f.ID)), slog.String("error", err.Error()))
		}
		return true, err
	})
	rp.Fleet.Invalidate()
}

// mayRepair reports whether a template has no active job and a servable artifact.
func (rp *Repairer) mayRepair(ctx context.Context, name template.ID) (d template.Definition, a template.Artifact, ok bool, err error) {
	err = rp.DB.View(ctx, func(tx *store.Tx) (err error) {
		d, err = templatedb.GetDefinition(ctx, tx, name)
		if err != nil || !slices.Contains(repairable, d.State) {
			return err
		}
		if _, active, err := templatedb.ActiveJob(ctx, tx, name); err != nil || active {
			return err
		}
		if a, err = templatedb.GetArtifact(ctx, tx, d.ArtifactID); err != nil {
			return err
		}
		ok = checkServable(a) == nil
		return nil
	})
	if errors.Is(err, fault.TemplateNotFound) || errors.Is(err, fault.ArtifactNotFound) {
		return d, a, false, nil
	}
	return d, a, ok, err
}

// finishRepair updates a template's state after a repair, unless a job has started, which then owns
// the state.
func (rp *Repairer) finishRepair(ctx context.Context, name template.ID, artifact template.ArtifactID, r *distribution) error {
	return rp.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		d, err := templatedb.GetDefinition(ctx, tx, name)
		if errors.Is(err, fault.TemplateNotFound) {
			return nil
		}
		if err != nil || !slices.Contains(repairable, d.State) || d.ArtifactID != artifact {
			return err
		}
		if _, active, err := templatedb.ActiveJob(ctx, tx, name); err != nil || active {
			return err
		}
		if err := finalizeReplicas(ctx, tx, d, r.succeeded); err != nil {
			return err
		}
		_, err = updateTemplateState(ctx, tx, d)
		return err
	})
}

// repairArtifacts scans the store for lost artifacts and rebuilds them.
func (rp *Repairer) repairArtifacts(ctx context.Context) error {
	errs := []error{}
	if !time.Now().Before(rp.nextScan) {
		errs = append(errs, rp.scanStore(ctx))
	}
	lost, err := store.Read(ctx, rp.DB, func(tx *store.Tx) ([]template.Artifact, error) {
		return templatedb.ArtifactsAfter(ctx, tx, rp.lastLost, repairBatchSize, template.ArtifactFailed)
	})
	errs = append(errs, err)
	for _, a := range lost {
		if !rp.restored(ctx, a) {
			errs = append(errs, rp.rebuild(ctx, a))
		}
	}
	rp.lastLost = ""
	if len(lost) == repairBatchSize {
		rp.lastLost = lost[repairBatchSize-1].ID
	}
	return errors.Join(errs...)
}

// restored reports whether a host, which may have returned, could supply a lost artifact.
func (rp *Repairer) restored(ctx context.Context, a template.Artifact) bool {
	key := repairKey{template: template.ID(a.ID)}
	if !rp.HealRebuild || !wasBuilt(a) || rp.inBackoff(key) {
		return false
	}
	err := rp.Verifier.restore(ctx, a)
	rp.updateBackoff(key, err)
	return err == nil
}

// maxScanErrors ends a round's scan, on the assumption that the template center or its store is
// unavailable.
const maxScanErrors = 3

// scanStore checks the next batch of artifacts in the store, in ID order, and waits for
// ScanInterval after a full pass. It moves past an artifact that cannot be checked.
func (rp *Repairer) scanStore(ctx context.Context) error {
	list, err := store.Read(ctx, rp.DB, func(tx *store.Tx) ([]template.Artifact, error) {
		return templatedb.ArtifactsAfter(ctx, tx, rp.lastArtifact, repairBatchSize, template.ArtifactReady)
	})
	if err != nil {
		return err
	}
	var errs []error
	for _, a := range list {
		err := rp.Verifier.check(ctx, a, false)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		rp.lastArtifact = a.ID
		if err != nil {
			if errs = append(errs, err); len(errs) == maxScanErrors {
				return errors.Join(errs...)
			}
		}
	}
	if len(list) < repairBatchSize {
		rp.lastArtifact, rp.nextScan = "", time.Now().Add(rp.Timings.ScanInterval)
	}
	return errors.Join(errs...)
}

// rebuild submits a redo for each template of a lost artifact, or records on the template why it
// cannot.
func (rp *Repairer) rebuild(ctx context.Context, a template.Artifact) error {
	var list []template.Definition
	due := map[template.ID]bool{}
	err := rp.DB.View(ctx, func(tx *store.Tx) (err error) {
		if list, err = templatedb.DefinitionsOf(ctx, tx, a.ID, repairBatchSize); err != nil {
			return err
		}
		for _, d := range list {
			j, found, err := templatedb.LatestJob(ctx, tx, d.ID)
			if err != nil {
				return err
			}
			failed := found && j.Operation == template.OpRedo && j.State == template.JobFailed
			due[d.ID] = slices.Contains(repairable, d.State) && !(found && j.State.Active()) && (!failed || tx.Now.Sub(j.ChangedAt) > rp.Timings.RebuildRetryAfter)
		}
		return nil
	})
	errs := []error{err}
	for _, d := range list {
		if !due[d.ID] {
			continue
		}
		cause := fault.New(fault.ArtifactLost, "template %s: master.heal_rebuild is off", d.ID)
		if rp.HealRebuild {
			var j template.Job
			if j, cause = rp.Redo(ctx, client.RedoRequest{RequestID: id.New("heal-"), TemplateID: string(d.ID)}); cause == nil {
				rp.Log.InfoContext(ctx, "rebuilding a lost artifact", slog.String("template_id", string(d.ID)), slog.String("artifact_id", string(a.ID)), slog.String("job_id", string(j.ID)))
			}
		}
		if cause != nil {
			errs = append(errs, rp.recordLoss(ctx, d.ID, a, cause))
		}
	}
	return errors.Join(errs...)
}

// recordLoss sets a template's error to say that its artifact is lost. Hosts that have the artifact
// keep serving it.
func (rp *Repairer) recordLoss(ctx context.Context, name template.ID, a template.Artifact, cause error) error {
	if fault.Of(cause).Class.Retry || errors.Is(cause, fault.AttemptInProgress) || errors.Is(cause, fault.NoTemplateHosts) {
		return nil // a later round retries
	}
	message := httpapi.Clip(fmt.Sprintf("%s; hosts that have the artifact keep serving the template: %v", a.Error, cause))
	return rp.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		d, err := templatedb.GetDefinition(ctx, tx, name)
		if errors.Is(err, fault.TemplateNotFound) {
			return nil
		}
		if err != nil || d.ArtifactID != a.ID || d.Error == message || !slices.Contains(repairable, d.State) {
			return err
		}
		d.Error = message
		_, err = templatedb.MoveDefinition(ctx, tx, d, keepsState[d.State])
		return err
	})
}
