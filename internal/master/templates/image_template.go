package templates

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// imageRetention exceeds client.MaxWait plus imageTouchInterval, so no template expires under a waiting create.
	imageRetention     = 48 * time.Hour
	imageTouchInterval = time.Hour // a use is recorded at most this often
	maxImageBuilds     = 3         // that one create waits for
	imageJobPoll       = time.Second
	imageJobWatch      = time.Minute // how long a job is polled after its last create has left
)

// ImageTemplate returns the caller's template of an image, and builds it if there is none. The build outlives
// the call. The template sets no size and has no probe, so the create chooses the size and no trial needs capacity.
func (svc *Service) ImageTemplate(ctx context.Context, image spec.Image) (template.ID, error) {
	req, err := imageRequest(image)
	if err != nil {
		return "", err
	}
	owner := callerTenant(ctx)
	found, err := svc.lookUpImage(ctx, roleapi.TCImageRequest{Image: req.SourceImageRef, Tenant: owner, Username: image.Username, Password: image.Password})
	if err != nil {
		return "", err
	}
	name, _, _ := strings.Cut(req.SourceImageRef, "@")
	req.SourceImageRef = name + "@" + found.Digest // the tag may move before the build starts
	if len(req.SourceImageRef) > maxImageRefLength {
		return "", fault.New(fault.ImageRefInvalid, "image %.100q: the name is too long", name)
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%q", []string{owner, req.SourceImageRef, req.InstanceType, found.ContentKey}))
	ready, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (template.ID, error) {
		return templatedb.FindImageTemplate(ctx, tx, owner, req.SourceImageRef, key[:], tx.Now.Add(-imageTouchInterval))
	})
	if err != nil || ready != "" {
		return ready, err
	}
	for builds := 1; ; builds++ {
		ready, job, err := svc.ensureImageJob(ctx, key[:], req)
		if err != nil || ready != "" {
			return ready, err
		}
		switch j, err := svc.awaitImageJob(ctx, job); {
		case err != nil || j.State == template.JobReady:
			return j.TemplateID, err
		case builds == maxImageBuilds || !lostCredentials(j):
			return "", fault.FromName(j.ErrorCode, 0, fmt.Sprintf("job %s, which builds %s, failed: %s", j.ID, name, strings.TrimSuffix(j.Error, ": "+j.ErrorCode)))
		}
	}
}

// imageRequest validates an image and returns the request for its template.
func imageRequest(image spec.Image) (client.FromImageRequest, error) {
	req := client.FromImageRequest{
		SourceImageRef: strings.TrimSpace(image.Reference), InstanceType: image.InstanceType, Distribution: client.DistributionOnDemand,
		RegistryUsername: image.Username, RegistryPassword: image.Password,
	}
	if strings.HasPrefix(req.SourceImageRef, client.UploadRefPrefix) {
		return req, fault.New(fault.ImageRefInvalid, "image must be in a registry: build a template from an uploaded one")
	}
	if isLocalImage(req.SourceImageRef) {
		return req, &fault.Error{Code: fault.ImageRefInvalid, Message: "image must be in a registry, not at a path", Remedy: "upload it with `paddock tpl create-from-image`, or push it to a registry"}
	}
	err := cmp.Or(checkImage(&req), normalizeSpec(&req))
	if e, ok := errors.AsType[*fault.Error](err); ok {
		e.Message = strings.Replace(e.Message, "source_image_ref", "image", 1) // the field's name in a create
	}
	return req, err
}

// isLocalImage reports whether a reference names files. An image called oci needs its registry's name.
func isLocalImage(ref string) bool {
	return slices.ContainsFunc([]string{".", "/", "oci:", "docker-archive:"}, func(prefix string) bool { return strings.HasPrefix(ref, prefix) })
}

// lostCredentials reports whether a job may have failed because its credentials expired, or were lost in a
// restart. A waiting create still has its own.
func lostCredentials(j template.Job) bool {
	switch j.ErrorCode {
	case fault.CredentialsLost.Name, fault.BuildStalled.Name, fault.ImageDenied.Name:
		return true
	}
	return j.ErrorCode == fault.BuildCancelled.Name && strings.HasPrefix(j.Error, roleapi.CenterStopped)
}

// ensureImageJob returns the ready template with that key, or else the job that builds it. The key is also the
// job's unique spec key, so all masters share one job.
func (svc *Service) ensureImageJob(ctx context.Context, key []byte, req client.FromImageRequest) (ready template.ID, job template.JobID, err error) {
	creds, owner := credentials{username: req.RegistryUsername, password: req.RegistryPassword}, callerTenant(ctx)
	req.RequestID, req.RegistryUsername, req.RegistryPassword = id.New("image-"), "", ""
	fresh := template.Job{
		ID: template.JobID(id.New(template.JobPrefix)), TemplateID: template.ID(id.New(template.IDPrefix)), RequestID: req.RequestID, Operation: template.OpCreate, AttemptNo: 1,
		Tenant: owner, Requester: owner, SpecKey: key, Phase: template.PhasePulling, ImageRef: req.SourceImageRef, PhaseTimes: template.PhaseTimes{},
	}
	if fresh.Request, err = json.Marshal(spec.StoredTemplate{FromImageRequest: req, Private: !creds.empty()}); err != nil {
		return "", "", err
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		j, active, err := templatedb.JobBySpec(ctx, tx, key) // first, because it may become a template meanwhile
		if ready, job = "", j.ID; err != nil || active {
			return err
		}
		if ready, err = templatedb.FindImageTemplate(ctx, tx, owner, req.SourceImageRef, key, time.Time{}); err != nil {
			return err
		} else if ready != "" {
			return templatedb.TouchImageTemplate(ctx, tx, ready)
		}
		if err := cmp.Or(tenantdb.CheckStorage(ctx, tx, owner), svc.checkHosts(ctx, tx, req)); err != nil {
			return err
		}
		job = fresh.ID
		return svc.addImageJob(ctx, tx, fresh, creds)
	})
	switch {
	case err != nil || job != fresh.ID:
		svc.dropCredentials(fresh.ID)
	case creds.empty():
		svc.Outbox.Notify(outbox.TopicBuild)
	default:
		svc.Tasks.Go(ctx, func(ctx context.Context) { svc.dispatchPrivate(ctx, fresh.ID) })
	}
	return ready, job, err
}

func (svc *Service) addImageJob(ctx context.Context, tx *store.Tx, j template.Job, creds credentials) error {
	if _, err := insertJob(ctx, tx, j); err != nil {
		return err
	}
	if err := templatedb.AddImageTemplate(ctx, tx, j); err != nil {
		return err
	}
	if err := audit.Record(audit.For(ctx, j.Tenant), tx, audit.ActionTemplateCreate, string(j.TemplateID), "job", string(j.ID), "image", j.ImageRef); err != nil {
		return err
	}
	if err := logJob(ctx, tx, j.ID, "queued for the create of a sandbox: %s as template %s", j.ImageRef, j.TemplateID); err != nil {
		return err
	}
	if !creds.empty() {
		return svc.holdCredentials(j.ID, creds)
	}
	return outbox.Enqueue(ctx, tx, outbox.TopicBuild, j.ID, 0)
}

// awaitImageJob returns a job once it has ended. All creates that wait for it share one poll.
func (svc *Service) awaitImageJob(ctx context.Context, job template.JobID) (template.Job, error) {
	poll := func() (any, error) {
		ctx, cancel := svc.Tasks.Detach(ctx, imageJobWatch)
		defer cancel()
		return svc.pollJob(ctx, job)
	}
	for {
		select {
		case r := <-svc.imageJobs.DoChan(string(job), poll):
			if !errors.Is(r.Err, context.DeadlineExceeded) {
				return r.Val.(template.Job), r.Err
			}
		case <-ctx.Done():
			return template.Job{}, fmt.Errorf("its build continues as job %s: %w", job, ctx.Err())
		}
	}
}

// pollJob waits for the end of a job, also through an outage of the database.
func (svc *Service) pollJob(ctx context.Context, job template.JobID) (template.Job, error) {
	changed, stop := svc.watchers.Subscribe(job)
	defer stop()
	for {
		j, err := svc.DB.Job(ctx, job)
		if errors.Is(err, fault.JobNotFound) || err == nil && !j.State.Active() {
			return j, err
		}
		select {
		case <-changed:
		case <-time.After(imageJobPoll):
		case <-ctx.Done():
			return j, ctx.Err()
		}
	}
}

// sweepImageTemplates starts the delete of the templates that no create from an image has used for imageRetention.
func (svc *Service) sweepImageTemplates(ctx context.Context) error {
	var cutoff time.Time
	unused, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (_ []template.ID, err error) {
		if cutoff, err = retentionCutoff(ctx, tx, svc.started, imageRetention); err != nil {
			return nil, ignore.Error(err, fault.DeletionSuspended)
		}
		return templatedb.UnusedImageTemplates(ctx, tx, cutoff, sweep.BatchSize)
	})
	errs := []error{err}
	ctx = audit.AsComponent(ctx, collectorActor)
	for _, name := range unused {
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return expireImageTemplate(ctx, tx, name, cutoff) })
		if errors.Is(err, fault.TemplateInUse) || errors.Is(err, fault.AttemptInProgress) {
			err = svc.DB.Update(ctx, func(tx *store.Tx) error { return templatedb.TouchImageTemplate(ctx, tx, name) })
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// expireImageTemplate deletes a template unless it was used since cutoff. One that a user has named or shared
// becomes an ordinary template instead.
func expireImageTemplate(ctx context.Context, tx *store.Tx, name template.ID, cutoff time.Time) error {
	if due, err := templatedb.RemoveImageTemplate(ctx, tx, name, cutoff); err != nil || !due {
		return err
	}
	if _, active, err := templatedb.ActiveJob(ctx, tx, name); err != nil || active {
		return cmp.Or(err, error(fault.AttemptInProgress))
	}
	if unnamed, err := templatedb.LockUnnamed(ctx, tx, name); err != nil || !unnamed {
		return err
	}
	return new(deletion).apply(ctx, tx, client.TemplateDeleteRequest{TemplateID: string(name)})
}
