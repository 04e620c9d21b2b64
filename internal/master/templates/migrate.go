package templates

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

const (
	// movesAtOnce bounds the moves of one process. They are slow, and must not
	// hold up distributions.
	movesAtOnce    = 2
	progressMoving = 20
	progressMoved  = 80
)

func (svc *Service) serveMigrate(w http.ResponseWriter, r *http.Request) {
	var req cubeapi.MigrateRequest
	err := serve.ReadJSON(r, httpapi.MaxBodyBytes, &req)
	if err == nil {
		req.RequestID = httpapi.ResponseID(r, req.RequestID)
		switch {
		case req.TemplateID == "":
			err = fault.New(fault.InvalidInput, "template_id is missing")
		case len(req.RequestID) > spec.MaxRequestIDLength:
			err = fault.New(fault.InvalidInput, "requestID has %d characters, at most %d", len(req.RequestID), spec.MaxRequestIDLength)
		}
	}
	answer := cubeapi.MigrateAnswer{Envelope: cubeapi.OK(req.RequestID)}
	switch {
	case err != nil:
	case req.DryRun:
		answer.Plan, err = svc.planMigrate(r.Context(), req)
	default:
		var j template.Job
		if j, err = svc.submitMigrate(r.Context(), req); err == nil {
			answer.Job = showJob(j)
		}
	}
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	serve.WriteJSON(w, http.StatusOK, answer)
}

// serveMigrateJob answers the job of a move; another one is none of its.
func (svc *Service) serveMigrateJob(w http.ResponseWriter, r *http.Request) {
	name := r.URL.Query().Get("job_id")
	if name == "" {
		serve.WriteError(w, r, fault.New(fault.InvalidInput, "job_id is missing"))
		return
	}
	j, err := svc.DB.Job(r.Context(), template.JobID(name))
	if err == nil && j.Operation != template.OpMigrate {
		err = fault.New(fault.JobNotFound, "job %s moves no bytes, it is a %s", j.ID, cubeapi.Operations.Word(j.Operation))
	}
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	svc.serveJob(w, r)
}

// movable returns the template called name and its artifact, if the bytes may
// be moved.
func movable(ctx context.Context, tx *store.Tx, name string) (d template.Definition, a template.Artifact, err error) {
	if d, err = templatedb.Resolve(ctx, tx, name); err != nil {
		return d, a, err
	}
	switch {
	case d.State == template.Deleting:
		return d, a, fault.New(fault.TemplateNotFound, "template %s is being deleted", d.ID)
	case !d.State.Usable():
		return d, a, fault.New(fault.TemplateNotReady, "template %s is %s", d.ID, d.State)
	}
	a, err = templatedb.GetArtifact(ctx, tx, d.ArtifactID)
	if errors.Is(err, fault.ArtifactNotFound) || err == nil && a.State == template.ArtifactFailed {
		err = fault.New(fault.BytesLost, "template %s: artifact %s: %s", d.ID, d.ArtifactID, a.Error)
	} else if err == nil {
		err = servable(a)
	}
	return d, a, err
}

// submitMigrate stores the job of a move. While a template's bytes are being
// moved, whoever asks gets that job: the first one wins, whichever master it
// came to.
func (svc *Service) submitMigrate(ctx context.Context, req cubeapi.MigrateRequest) (template.Job, error) {
	fresh := template.JobID(id.New(template.JobPrefix))
	var j template.Job
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		old, found, err := templatedb.JobByRequest(ctx, tx, req.RequestID, template.OpMigrate)
		if err != nil {
			return err
		}
		if found {
			if j = old; old.Plan.Asked != req.TemplateID {
				return fault.New(fault.SubmissionReused, "request %s, which asked for job %s", old.RequestID, old.ID)
			}
			return nil
		}
		d, a, err := movable(ctx, tx, req.TemplateID)
		if err != nil {
			return err
		}
		latest, found, err := templatedb.LatestJob(ctx, tx, d.ID)
		switch {
		case err != nil:
			return err
		case found && latest.State.Active() && latest.Operation == template.OpMigrate:
			j = latest
			return nil
		case found && latest.State.Active():
			return fault.New(fault.BuildInProgress, "template %s: job %s is %s", d.ID, latest.ID, cubeapi.JobStatus[latest.State])
		}
		if _, err := templatedb.TouchDefinition(ctx, tx, d); err != nil {
			return err
		}
		j, err = templatedb.AddJob(ctx, tx, template.Job{
			ID: fresh, TemplateID: d.ID, RequestID: req.RequestID, Operation: template.OpMigrate, AttemptNo: latest.AttemptNo + 1, RetryOf: latest.ID, Plan: template.Plan{Asked: req.TemplateID},
			Phase: template.PhaseMigrating, Request: d.Request, ImageRef: d.ImageRef, Digest: d.Digest, ArtifactID: a.ID, Spec: latest.Spec, PhaseTimes: template.PhaseTimes{},
		})
		if errors.Is(err, fault.Exists) {
			return fault.VersionConflict // another request was faster: look again
		}
		if err != nil {
			return err
		}
		enter(&j, template.PhaseMigrating, progressMoving, tx)
		if j, err = templatedb.MoveJob(ctx, tx, j, template.OnJobMoving); err != nil {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionTemplateMigrate, string(d.ID), "job", string(j.ID), "artifact", string(a.ID))
	})
	if err != nil || j.ID != fresh {
		return j, err
	}
	if err := svc.Failpoint("master.migrate.after_commit"); err != nil {
		return j, err
	}
	svc.goOn(ctx, j.ID, svc.migrateSlots)
	return j, nil
}

// migrate does the job of a move, whose artifact nobody else has in hand. It
// can be run again from any step.
func (svc *Service) migrate(ctx context.Context, name template.JobID) error {
	var j template.Job
	var a template.Artifact
	var late bool // a try that fails now is the last
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if j, err = templatedb.GetJob(ctx, tx, name); err == nil && j.State == template.JobMigrating {
			// Not by its last sign of life: each try gives one.
			late = tx.Now.Sub(j.CreatedAt) > svc.Timings.MigrateRetryWindow
			a, err = templatedb.GetArtifact(ctx, tx, j.ArtifactID)
		}
		return err
	})
	if errors.Is(err, fault.ArtifactNotFound) {
		return svc.giveUp(ctx, j, 0, fault.New(fault.BytesLost, "artifact %s", j.ArtifactID))
	}
	if err != nil || j.State != template.JobMigrating {
		return err
	}
	if err := svc.putBack(a); err != nil {
		return err
	}
	working, stop := svc.keepAlive(ctx, name)
	moved, err := svc.moveBytes(working, a)
	over := working.Err() != nil
	stop()
	switch {
	case errors.Is(err, errStep) || ctx.Err() != nil:
		return errors.Join(err, ctx.Err())
	case over:
		return svc.leaveJob(ctx, name) // somebody ended it; nothing was changed
	case err != nil && fault.Of(err).Class.Retry && !late:
		return err // a sweep tries again
	case err != nil:
		return svc.giveUp(ctx, j, 0, err)
	}
	if err := svc.noteMoved(ctx, name, moved); err != nil {
		if errors.Is(err, fault.StateConflict) {
			return svc.giveUp(ctx, j, 0, err)
		}
		return err
	}
	if err := svc.Failpoint("master.migrate.after_row"); err != nil {
		return err
	}
	return svc.endMove(ctx, name, svc.dropCopies(ctx, a, moved))
}

// errStep is what a place in the code where tests break the program returned.
var errStep = errors.New("broken off")

// moveBytes makes the template centre's store have an artifact's bytes: from
// its own directory of before, else from this master's disk.
func (svc *Service) moveBytes(ctx context.Context, a template.Artifact) (cubeapi.TCArtifactAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, svc.Timings.MigrateAttemptTimeout)
	defer cancel()
	if err := servable(a); err != nil {
		return cubeapi.TCArtifactAnswer{}, fault.Wrap(fault.BytesLost, err, "artifact %s", a.ID)
	}
	s, err := svc.Center.MoveArtifact(ctx, string(a.ID))
	if errors.Is(err, fault.ArtifactNotFound) || errors.Is(err, fault.BytesElsewhere) && svc.Verifier.onOwnDisk(a) {
		s, err = svc.upload(ctx, a)
	}
	switch {
	case err != nil:
		return s, err
	case s.SizeBytes != a.SizeBytes:
		return s, fault.New(fault.BytesLost, "the template centre has %d bytes of artifact %s, its row says %d", s.SizeBytes, a.ID, a.SizeBytes)
	}
	if err := svc.Failpoint("master.migrate.after_move"); err != nil {
		return s, errors.Join(errStep, err)
	}
	return s, nil
}

// upload sends the file that this master has to the template centre, which
// looks at its size and hash before it takes it.
func (svc *Service) upload(ctx context.Context, a template.Artifact) (s cubeapi.TCArtifactAnswer, err error) {
	if !svc.Verifier.onOwnDisk(a) {
		return s, fault.New(fault.BytesLost, "artifact %s is neither in the store, nor in the template centre's directory of before, nor in %s on this master", a.ID, svc.LocalArtifactDir)
	}
	dir := svc.Verifier.ownDir()
	data, _, err := dir.Open(ctx, artifactKey(a.ID))
	if err != nil {
		return s, err
	}
	defer data.Close()
	var receipt io.Reader
	if r, _, err := dir.Open(ctx, receiptKey(a.ID)); err == nil {
		defer r.Close()
		receipt = r
	} else if !errors.Is(err, fault.ArtifactNotFound) {
		return s, err
	}
	return svc.Center.UploadArtifact(ctx, string(a.ID), data, receipt)
}

// noteMoved writes where the bytes are now, if the artifact is still the one
// that was moved.
func (svc *Service) noteMoved(ctx context.Context, name template.JobID, moved cubeapi.TCArtifactAnswer) error {
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		j, err := templatedb.GetJob(ctx, tx, name)
		if err != nil {
			return err
		}
		if j.State != template.JobMigrating {
			return fault.New(fault.StateConflict, "job %s is %s", j.ID, j.State)
		}
		a, err := templatedb.GetArtifact(ctx, tx, j.ArtifactID)
		switch {
		case errors.Is(err, fault.ArtifactNotFound) || err == nil && a.State != template.ArtifactReady:
			return fault.New(fault.StateConflict, "artifact %s is not ready any more", j.ArtifactID)
		case err != nil:
			return err
		case a.SizeBytes != moved.SizeBytes || moved.SHA256 != "" && a.SHA256 != moved.SHA256:
			return fault.New(fault.StateConflict, "artifact %s was built again meanwhile", a.ID)
		}
		if a.Backend != moved.Backend || a.Location != moved.ObjectKey {
			a.Backend, a.Location = moved.Backend, moved.ObjectKey
			if _, err := templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactStored); err != nil {
				return err
			}
		}
		enter(&j, template.PhaseMigrating, progressMoved, tx)
		_, err = templatedb.TouchJob(ctx, tx, j)
		return err
	})
}

// dropCopies removes what is left of moved bytes elsewhere. The move is good
// without it: what cannot be removed is a warning.
func (svc *Service) dropCopies(ctx context.Context, a template.Artifact, moved cubeapi.TCArtifactAnswer) (warning error) {
	ctx, cancel := context.WithTimeout(ctx, svc.Timings.MigrateAttemptTimeout)
	defer cancel()
	if _, err := svc.Center.MoveArtifact(ctx, string(a.ID)); err != nil {
		return fmt.Errorf("a copy of the bytes may be left at the template centre: %w", err)
	}
	if err := svc.dropOwn(ctx, a, moved); err != nil {
		return fmt.Errorf("a copy of the bytes is left on this master: %w", err)
	}
	return nil
}

// dropOwn removes this master's own copy, unless it is the very file that the
// template centre serves: that one is put back.
func (svc *Service) dropOwn(ctx context.Context, a template.Artifact, moved cubeapi.TCArtifactAnswer) error {
	if !svc.Verifier.onOwnDisk(a) {
		return nil
	}
	dir := svc.Verifier.ownDir()
	file := dir.Location(artifactKey(a.ID))
	if moved.Path != "" {
		own, err := os.Stat(file)
		if err != nil {
			return err
		}
		if theirs, err := os.Stat(moved.Path); err == nil && os.SameFile(own, theirs) {
			return nil
		}
	}
	aside := svc.aside(a)
	if err := os.Rename(file, aside); err != nil {
		return err
	}
	if err := svc.Failpoint("master.migrate.aside"); err != nil {
		return err
	}
	s, err := svc.Center.StatArtifact(ctx, string(a.ID), false)
	if err == nil && (s.Legacy || s.SizeBytes != a.SizeBytes) {
		err = fault.New(fault.ArtifactNotFound, "the template centre has no copy of its own")
	}
	if err != nil {
		return errors.Join(err, os.Rename(aside, file))
	}
	svc.Log.InfoContext(ctx, "copy of moved bytes removed", slog.String("artifact_id", string(a.ID)), slog.String("path", file))
	return errors.Join(os.Remove(aside), dir.Remove(ctx, receiptKey(a.ID)))
}

// aside is where this master's own copy is while it is seen whether anybody
// needs it.
func (svc *Service) aside(a template.Artifact) string {
	return svc.Verifier.ownDir().Location(artifactKey(a.ID)) + ".moved"
}

// putBack puts a copy back that a process which ended had put aside: it may be
// the only one.
func (svc *Service) putBack(a template.Artifact) error {
	dir := svc.Verifier.ownDir()
	if dir == nil {
		return nil
	}
	file := dir.Location(artifactKey(a.ID))
	if _, err := os.Lstat(file); err == nil {
		return ignoreAbsent(os.Remove(svc.aside(a)))
	}
	return ignoreAbsent(os.Rename(svc.aside(a), file))
}

func ignoreAbsent(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// endMove ends the job, with a word on what is left to do by hand.
func (svc *Service) endMove(ctx context.Context, name template.JobID, warning error) error {
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		j, err := templatedb.GetJob(ctx, tx, name)
		if err != nil || j.State != template.JobMigrating {
			return err
		}
		if warning != nil {
			j.Error = httpapi.Clip(warning.Error())
		}
		enter(&j, template.PhaseReady, 100, tx)
		_, err = templatedb.MoveJob(ctx, tx, j, template.OnJobDone)
		return err
	})
}

// sweepMoves ends moves that showed no sign of life for too long: their master
// or the template centre is away for good.
func (svc *Service) sweepMoves(ctx context.Context) error {
	var list []template.Job
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		list, err = templatedb.ListJobs(ctx, tx, templatedb.JobFilter{States: []template.JobState{template.JobMigrating}, ChangedBefore: tx.Now.Add(-svc.Timings.MigrateStaleAfter), Limit: sweep.BatchSize})
		return err
	})
	errs := []error{err}
	for _, j := range list {
		j.Error, j.ErrorCode = fault.New(fault.BuildStalled, "job %s: its bytes were not moved, and nobody was at work on it for over %s", j.ID, svc.Timings.MigrateStaleAfter).Error(), fault.BuildStalled.Name
		err := svc.DB.Update(ctx, func(tx *store.Tx) error {
			_, err := templatedb.MoveJob(ctx, tx, j, template.OnJobStalled)
			return err
		})
		if !errors.Is(err, fault.VersionConflict) { // else somebody is at work on it
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// planMigrate says what a move would do.
func (svc *Service) planMigrate(ctx context.Context, req cubeapi.MigrateRequest) (*cubeapi.MigratePlan, error) {
	var d template.Definition
	var a template.Artifact
	var shared []string
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if d, a, err = movable(ctx, tx, req.TemplateID); err != nil {
			return err
		}
		shared, err = sharers(ctx, tx, d)
		return err
	})
	if err != nil {
		return nil, err
	}
	p := &cubeapi.MigratePlan{TemplateID: string(d.ID), ArtifactID: string(a.ID), Templates: shared, From: "master", To: "templatecenter", Moves: true, BytesToMove: a.SizeBytes}
	ctx, cancel := context.WithTimeout(ctx, centerCall)
	defer cancel()
	s, err := svc.Center.StatArtifact(ctx, string(a.ID), false)
	switch {
	case (errors.Is(err, fault.ArtifactNotFound) || errors.Is(err, fault.BytesElsewhere)) && svc.Verifier.onOwnDisk(a):
		return p, nil
	case errors.Is(err, fault.ArtifactNotFound):
		return nil, fault.New(fault.BytesLost, "artifact %s", a.ID)
	case err != nil:
		return nil, err
	case s.Legacy:
		p.From, p.To = "dir", s.Backend
		return p, nil
	}
	p.From, p.To, p.Moves, p.BytesToMove = s.Backend, s.Backend, false, 0
	return p, nil
}
