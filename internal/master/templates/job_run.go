package templates

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

// resumesAtOnce bounds the jobs that one process distributes at a time; each
// holds a connection of the database for its lock.
const resumesAtOnce = 4

const (
	progressDistributing = 70
	progressRegistering  = 85
	resumeTime           = time.Hour
	artifactWait         = time.Minute
)

// artifactLock is held by whoever brings an artifact to hosts or takes it from
// them, so that the two do not work against each other.
func artifactLock(id template.ArtifactID) string { return "paddock_artifact_" + string(id) }

// resumeSoon brings a built job to its end in the background. Another process,
// or this one again, may try too: a named lock lets one do it.
func (svc *Service) resumeSoon(ctx context.Context, id template.JobID) {
	svc.goOn(ctx, id, svc.distributeSlots)
}

// goOn is resumeSoon for one of so many jobs at once as slots has room for.
func (svc *Service) goOn(ctx context.Context, id template.JobID, slots chan struct{}) {
	svc.mu.Lock()
	taken := svc.running[id]
	svc.running[id] = true
	svc.mu.Unlock()
	if taken {
		return
	}
	svc.Tasks.Go(ctx, func(ctx context.Context) {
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
		if err := svc.resumeLocked(ctx, id); err != nil && ctx.Err() == nil {
			svc.Log.WarnContext(ctx, "job not resumed; a sweep will try again", slog.String("job_id", string(id)), slog.String("error", err.Error()))
		}
	})
}

func (svc *Service) resumeLocked(ctx context.Context, id template.JobID) error {
	j, err := svc.DB.Job(ctx, id)
	if err != nil {
		return err
	}
	todo := svc.resume
	switch j.State {
	case template.JobBuilt, template.JobDistributing:
	case template.JobMigrating:
		todo = svc.migrate
	default:
		return nil
	}
	_, err = svc.DB.WithLock(ctx, artifactLock(j.ArtifactID), artifactWait, func(ctx context.Context) error { return todo(ctx, id) })
	return err
}

// resume distributes a built job's artifact and writes the outcome. An error
// means that the outcome could not be written; the job's own failure is an
// outcome.
func (svc *Service) resume(ctx context.Context, id template.JobID) error {
	j, err := svc.DB.Job(ctx, id)
	if err != nil {
		return err
	}
	if j.State != template.JobBuilt && j.State != template.JobDistributing {
		return nil
	}
	r, err := svc.targets(ctx, j)
	if err != nil {
		if svc.maySoonBeOtherwise(err) {
			return err
		}
		return svc.giveUp(ctx, j, 0, err)
	}
	if err := svc.Failpoint("master.resume.after_targets"); err != nil {
		return err
	}
	working, stop := svc.keepAlive(ctx, id)
	svc.Distributor.distribute(working, r)
	over := working.Err() != nil
	stop()
	if err := svc.Failpoint("master.resume.after_distribute"); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err() // the master ends: what it broke off is no failure of the hosts
	}
	if over {
		return svc.leaveJob(ctx, id)
	}
	svc.Verifier.doubtBytes(ctx, r)
	if len(r.failed) == r.expected {
		return svc.giveUp(ctx, r.job, len(r.failed), fmt.Errorf("none of %d hosts took the template: %w", r.expected, errors.Join(r.all()...)))
	}
	if err := svc.publish(ctx, r); err != nil {
		return err
	}
	return svc.Failpoint("master.resume.after_publish")
}

// maySoonBeOtherwise reports whether a job is better tried again than failed:
// the database is away, or this master has just started and hosts that are up
// had no time to say so.
func (svc *Service) maySoonBeOtherwise(err error) bool {
	if errors.Is(err, fault.NoTemplateHosts) {
		return time.Since(svc.started) < svc.Timings.StartupGrace
	}
	return fault.Of(err).Class.Retry || errors.Is(err, fault.VersionConflict) || errors.Is(err, context.Canceled)
}

// targets chooses the hosts and moves the job to distributing.
func (svc *Service) targets(ctx context.Context, j template.Job) (r *round, err error) {
	req, err := spec.DecodeTemplate(j.Request)
	if err != nil {
		return nil, err
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		r = &round{failed: map[host.ID]error{}}
		now, err := templatedb.GetJob(ctx, tx, j.ID)
		if err != nil {
			return err
		}
		if r.artifact, err = templatedb.GetArtifact(ctx, tx, now.ArtifactID); err != nil {
			return err
		}
		if err := servable(r.artifact); err != nil {
			return err
		}
		all, err := sandboxdb.ListHosts(ctx, tx)
		if err != nil {
			return err
		}
		if now.Operation == template.OpRedo {
			err = svc.Distributor.chosen(r, all, now.Plan.Targets, tx.Now)
		} else {
			r.hosts, err = svc.Distributor.inScope(all, req.FromImageRequest, tx.Now)
		}
		if err != nil {
			return err
		}
		r.expected = len(r.hosts) + len(r.failed)
		if now.Phase != template.PhaseSnapshotting { // else it is resumed in the midst of its trials
			enter(&now, template.PhaseDistributing, progressDistributing, tx)
		}
		now.Expected = r.expected
		if r.job, err = templatedb.MoveJob(ctx, tx, now, template.OnJobResumed); err != nil {
			return err
		}
		return say(ctx, tx, j.ID, "distributing artifact %s, %d bytes, to %d hosts", r.artifact.ID, r.artifact.SizeBytes, len(r.hosts))
	})
	return r, err
}

// servable refuses an artifact that must not be brought to any host: only a
// whole one that is described in full may.
func servable(a template.Artifact) error {
	switch {
	case a.State != template.ArtifactReady:
		return fault.New(fault.ArtifactNotFound, "artifact %s is %s", a.ID, a.State)
	case a.SizeBytes <= 0 || !hexForm.MatchString(a.SHA256) || a.Token == "":
		return fault.New(fault.ArtifactCorrupt, "artifact %s: its row lacks size, sha256 or token", a.ID)
	}
	return nil
}

// keepAlive shows that the job is worked on until stop is called. The work's
// context ends when the job does: it was cancelled, or taken for stalled.
func (svc *Service) keepAlive(ctx context.Context, id template.JobID) (working context.Context, stop func()) {
	working, done := svc.whileActive(ctx, id)
	end := background.Every(working, svc.Timings.JobHeartbeat, func(ctx context.Context) {
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
			j, err := templatedb.GetJob(ctx, tx, id)
			if err == nil && j.State.Active() {
				_, err = templatedb.TouchJob(ctx, tx, j)
			}
			return err
		})
		if err != nil && ctx.Err() == nil {
			svc.Log.WarnContext(ctx, "job not touched", slog.String("job_id", string(id)), slog.String("error", err.Error()))
		}
	})
	return working, func() { end(); done() }
}

// ProgressCache tells how far pulls are, sooner than the reports do. It may be empty or
// away at any time.
type ProgressCache interface {
	Get(ctx context.Context, id template.JobID) (p template.Pull, ok bool, err error)
}
