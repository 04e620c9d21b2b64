package templates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// maxConcurrentDistributions is a per-process limit: each holds a database connection for its lock.
const maxConcurrentDistributions = 4

const (
	progressDistributing = 70
	progressRegistering  = 85
	maxDistributionTime  = time.Hour
	artifactLockWait     = time.Minute
)

// artifactLock serializes an artifact's distribution to hosts with its removal from them.
func artifactLock(id template.ArtifactID) string { return "paddock_artifact_" + string(id) }

// startDistribution distributes a built job in the background.
func (svc *Service) startDistribution(ctx context.Context, id template.JobID) {
	svc.startJob(ctx, id, svc.distributeSlots)
}

// startJob runs a job in the background once slots has capacity. Other processes may start the same
// job; the artifact's lock lets only one run it.
func (svc *Service) startJob(ctx context.Context, id template.JobID, slots chan struct{}) {
	svc.mu.Lock()
	running := svc.running[id]
	svc.running[id] = true
	svc.mu.Unlock()
	if running {
		return
	}
	svc.Tasks.Go(ctx, func(ctx context.Context) {
		defer svc.watchers.Fire(id)
		defer func() {
			svc.mu.Lock()
			defer svc.mu.Unlock()
			delete(svc.running, id)
		}()
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return
		}
		if err := svc.runJob(ctx, id); err != nil && ctx.Err() == nil {
			svc.Log.WarnContext(ctx, "failed to run the job; a sweep will retry", slog.String("job_id", string(id)), slog.String("error", err.Error()))
		}
	})
}

func (svc *Service) runJob(ctx context.Context, id template.JobID) error {
	j, err := svc.DB.Job(ctx, id)
	if err != nil {
		return err
	}
	run := svc.runDistribution
	switch j.State {
	case template.JobBuilt, template.JobDistributing:
	case template.JobMigrating:
		run = svc.runMigration
	default:
		return nil
	}
	_, err = svc.DB.WithLock(ctx, artifactLock(j.ArtifactID), artifactLockWait, func(ctx context.Context) error { return run(ctx, id) })
	return err
}

// runDistribution distributes a built job's artifact and records the outcome, which may be the
// job's failure. An error means that no outcome was recorded.
func (svc *Service) runDistribution(ctx context.Context, id template.JobID) error {
	j, err := svc.DB.Job(ctx, id)
	if err != nil {
		return err
	}
	if j.State != template.JobBuilt && j.State != template.JobDistributing {
		return nil
	}
	r, err := svc.beginDistribution(ctx, j)
	if err != nil {
		if svc.isTransient(err) {
			return err
		}
		return svc.failJob(ctx, j, 0, err)
	}
	if err := svc.Failpoint("master.resume.after_targets"); err != nil {
		return err
	}
	if r.expected == 0 {
		return svc.publish(ctx, r)
	}
	jobCtx, stop := svc.heartbeat(ctx, id)
	svc.Distributor.distributeWithFallback(jobCtx, r)
	aborted := jobCtx.Err() != nil
	stop()
	if err := svc.Failpoint("master.resume.after_distribute"); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err() // the master is stopping; the hosts did not fail
	}
	if aborted {
		return svc.cleanUpAborted(ctx, id)
	}
	svc.Verifier.recheck(ctx, r)
	if len(r.failed) == r.expected {
		return svc.failJob(ctx, r.job, len(r.failed), fmt.Errorf("distribution failed on every host (%d tried): %w", r.expected, errors.Join(r.failures()...)))
	}
	if err := svc.publish(ctx, r); err != nil {
		return err
	}
	return svc.Failpoint("master.resume.after_publish")
}

// isTransient reports whether a job should be retried rather than failed: the database is
// unavailable, or it or this master has just started and hosts have not reported yet.
func (svc *Service) isTransient(err error) bool {
	if errors.Is(err, fault.NoTemplateHosts) {
		return svc.Distributor.Fleet.Uptime() < svc.Timings.StartupGrace
	}
	return fault.Of(err).Class.Retry || errors.Is(err, fault.VersionConflict) || errors.Is(err, context.Canceled)
}

// beginDistribution selects the target hosts and moves the job to distributing.
func (svc *Service) beginDistribution(ctx context.Context, j template.Job) (r *distribution, err error) {
	req, err := spec.DecodeTemplate(j.Request)
	if err != nil {
		return nil, err
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		r = &distribution{failed: map[host.ID]error{}}
		current, err := templatedb.GetJob(ctx, tx, j.ID)
		if err != nil {
			return err
		}
		if r.artifact, err = templatedb.GetArtifact(ctx, tx, current.ArtifactID); err != nil {
			return err
		}
		if err := checkServable(r.artifact); err != nil {
			return err
		}
		if err := svc.selectTargets(ctx, tx, r, current, req.FromImageRequest); err != nil {
			return err
		}
		r.expected = len(r.hosts) + len(r.failed)
		if current.Phase != template.PhaseSnapshotting { // a job resumed during its trials stays in that phase
			enterPhase(&current, template.PhaseDistributing, progressDistributing, tx)
		}
		current.Expected = r.expected
		if r.job, err = templatedb.MoveJob(ctx, tx, current, template.OnJobResumed); err != nil {
			return err
		}
		return logJob(ctx, tx, j.ID, "distributing artifact %s, %d bytes; target hosts: %d", r.artifact.ID, r.artifact.SizeBytes, len(r.hosts))
	})
	return r, err
}

// selectTargets adds a job's hosts to r. A build for a create from an image has none: the host of the sandbox
// fetches it once there is room.
func (svc *Service) selectTargets(ctx context.Context, tx *store.Tx, r *distribution, j template.Job, req client.FromImageRequest) error {
	if j.Operation == template.OpCreate && spec.OnDemand(req) {
		if forImage, err := templatedb.IsImageTemplate(ctx, tx, j.TemplateID); err != nil || forImage {
			return err
		}
	}
	all, err := sandboxdb.ListHosts(ctx, tx)
	if err != nil {
		return err
	}
	if j.Operation == template.OpRedo {
		return svc.Distributor.selectRedoTargets(r, all, j.Plan.Targets, tx.Now)
	}
	if r.hosts, err = svc.Distributor.targetHosts(all, req, tx.Now); err == nil && spec.OnDemand(req) {
		best := trialHosts(r.hosts, req, r.artifact.ID, maxTrialHosts)
		r.hosts, r.fallbacks = best[:1], best[1:]
	}
	return err
}

// checkServable rejects an artifact that must not be distributed because it is not ready or its
// metadata is incomplete.
func checkServable(a template.Artifact) error {
	switch {
	case a.State != template.ArtifactReady:
		return fault.New(fault.ArtifactNotFound, "artifact %s is %s", a.ID, a.State)
	case a.SizeBytes <= 0 || !sha256Pattern.MatchString(a.SHA256) || a.Token == "":
		return fault.New(fault.ArtifactCorrupt, "artifact %s has no recorded size, sha256 or token", a.ID)
	}
	return nil
}

// heartbeat updates a job's heartbeat until stop is called. The returned context is canceled when
// the job is canceled or marked as stalled.
func (svc *Service) heartbeat(ctx context.Context, id template.JobID) (jobCtx context.Context, stop func()) {
	jobCtx, stopWatching := svc.whileActive(ctx, id)
	stopHeartbeat := periodic.Start(jobCtx, svc.Timings.JobHeartbeat, func(ctx context.Context) {
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
			j, err := templatedb.GetJob(ctx, tx, id)
			if err == nil && j.State.Active() {
				_, err = templatedb.TouchJob(ctx, tx, j)
			}
			return err
		})
		if err != nil && ctx.Err() == nil {
			svc.Log.WarnContext(ctx, "failed to update the job's heartbeat", slog.String("job_id", string(id)), slog.String("error", err.Error()))
		}
	})
	return jobCtx, func() { stopHeartbeat(); stopWatching() }
}

// cancelPollInterval is how often a job's worker checks for cancellation.
const cancelPollInterval = time.Second

// whileActive returns a context that is canceled when the job ends, and a function that stops
// watching the job.
func (svc *Service) whileActive(ctx context.Context, id template.JobID) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	stop := periodic.Start(ctx, min(cancelPollInterval, svc.Timings.JobHeartbeat), func(ctx context.Context) {
		j, err := svc.DB.Job(ctx, id)
		if errors.Is(err, fault.JobNotFound) || err == nil && !j.State.Active() {
			cancel()
		}
	})
	return ctx, func() { stop(); cancel() }
}
