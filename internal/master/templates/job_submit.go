package templates

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/grants"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	maxExtraPorts     = 3
	maxImageRefLength = 1000
	maxPriority       = 100
	joinedHolder      = "from-image" // with the tenant appended, owns the request IDs that joined an existing job
)

func (svc *Service) serveFromImage(w http.ResponseWriter, r *http.Request) {
	req, err := svc.readFromImage(w, r)
	var warnings []string
	if err == nil {
		if req.Wait {
			warnings = append(warnings, "wait has no effect: poll the job instead")
		}
		req.RequestID = httpapi.ResponseID(r, req.RequestID)
		err = checkImage(&req)
	}
	if err == nil {
		err = normalizeSpec(&req)
	}
	var j template.Job
	if err == nil {
		j, err = svc.submit(r.Context(), callerTenant(r.Context()), req)
	}
	resp, err := svc.jobResponse(r, req.RequestID, j, err, warnings...)
	serve.Reply(w, r, resp, err)
}

// normalizeSpec fills in defaults and runs every validation that does not need the database, except
// that of the image.
func normalizeSpec(r *client.FromImageRequest) error {
	r.InstanceType = cmp.Or(r.InstanceType, "cubebox")
	r.NetworkType = cmp.Or(r.NetworkType, "tap")
	r.WritableLayerSize = cmp.Or(r.WritableLayerSize, "1Gi")
	if err := spec.CheckRequestID(r.RequestID); err != nil {
		return err
	}
	switch {
	case len(r.InstanceType) > spec.MaxTypeLength || len(r.NetworkType) > spec.MaxTypeLength:
		return fault.New(fault.InvalidInput, "instance_type and network_type must have at most %d characters", spec.MaxTypeLength)
	case r.Priority < -maxPriority || r.Priority > maxPriority:
		return fault.New(fault.InvalidInput, "priority %d: must be -%d to %d", r.Priority, maxPriority, maxPriority)
	case r.RegistryPassword != "" && r.RegistryUsername == "":
		return fault.New(fault.InvalidInput, "registry_password requires registry_username")
	}
	if err := cmp.Or(spec.CheckBuildFields(r), spec.NormalizeDistribution(r), host.CheckDriver(r.Driver)); err != nil {
		return err
	}
	var err error
	if r.Driver, err = spec.Driver(r.Driver, spec.TemplateSecurity(r.Overrides)); err != nil {
		return err
	}
	if r.Alias != "" {
		if err := template.CheckAlias(r.Alias); err != nil {
			return err
		}
	}
	if _, err := spec.WritableBytes(r.WritableLayerSize); err != nil {
		return err
	}
	if _, err := spec.Resources(r.Overrides, nil, 0); err != nil {
		return err
	}
	if err := spec.CheckTemplateGPU(r.Overrides, r.Driver); err != nil {
		return err
	}
	if _, err := spec.ShmSize(r.Overrides, nil); err != nil {
		return err
	}
	if o := r.Overrides; o != nil {
		if err := spec.CheckProgram(o.Command, o.Args, o.Envs); err != nil {
			return err
		}
	}
	if err := spec.CheckProbe(r.Overrides); err != nil {
		return err
	}
	return checkPorts(r)
}

func checkImage(r *client.FromImageRequest) error {
	if r.Build != nil {
		return fault.New(fault.InvalidInput, "build: to build a Dockerfile, use %s", roleapi.PathBuild)
	}
	if r.Commit != nil {
		return fault.New(fault.InvalidInput, "commit: to commit a sandbox, use %s", roleapi.PathSandboxCommit)
	}
	r.SourceImageRef = strings.TrimSpace(r.SourceImageRef)
	ref := r.SourceImageRef
	if strings.HasPrefix(ref, client.UploadRefPrefix) {
		return checkUploadedImage(r)
	}
	for _, scheme := range []string{"docker://", "https://", "http://"} {
		ref = strings.TrimPrefix(ref, scheme)
	}
	if registry, _, _ := strings.Cut(ref, "/"); strings.Contains(registry, "@") && strings.Contains(ref, "/") {
		// Do not echo the reference: the part before the @ may be a password.
		return fault.New(fault.ImageRefInvalid, "source_image_ref contains a user name: use registry_username and registry_password")
	}
	if strings.HasPrefix(ref, client.SnapshotRefPrefix) {
		return fault.New(fault.ImageRefInvalid, "source_image_ref %.100q: to create a template from a snapshot, use %s", ref, roleapi.PathSandboxCommit)
	}
	if len(ref) > maxImageRefLength || strings.HasPrefix(ref, "-") {
		return fault.New(fault.ImageRefInvalid, "source_image_ref %.100q", ref)
	}
	if _, err := name.ParseReference(ref); err != nil {
		if _, lower := name.ParseReference(strings.ToLower(ref)); lower == nil {
			return fault.New(fault.ImageRefInvalid, "source_image_ref %.100q: an image name must be in lower case", ref)
		}
		return fault.Wrap(fault.ImageRefInvalid, err, "source_image_ref %.100q", ref)
	}
	return nil
}

// checkMaximum rejects a maximum size that an inherited size exceeds.
func checkMaximum(o *client.ContainerOverride) error {
	if o == nil || o.MaxResources == nil {
		return nil
	}
	_, err := spec.Resources(o, nil, 0)
	return err
}

func checkPorts(r *client.FromImageRequest) error {
	slices.Sort(r.ExposedPorts)
	r.ExposedPorts = slices.Compact(r.ExposedPorts)
	extra := 0
	for _, p := range r.ExposedPorts {
		if p < 1 || p > 65535 {
			return fault.New(fault.InvalidInput, "exposed port %d is out of range", p)
		}
		if p != spec.GuestPort {
			extra++
		}
	}
	if extra > maxExtraPorts {
		return fault.New(fault.InvalidInput, "%d exposed ports; at most %d are allowed besides %d", extra, maxExtraPorts, spec.GuestPort)
	}
	return nil
}

// submit stores a job and its dispatch message in one transaction. The template will belong to
// owner. A repeated request returns the original job; credentials are not compared.
func (svc *Service) submit(ctx context.Context, owner string, req client.FromImageRequest) (template.Job, error) {
	if err := checkMaximum(req.Overrides); err != nil {
		return template.Job{}, err
	}
	creds := credentials{username: req.RegistryUsername, password: req.RegistryPassword, envd: req.Envd, secrets: req.BuildSecrets}
	private := !creds.empty()
	req.RegistryUsername, req.RegistryPassword, req.Envd, req.BuildSecrets = "", "", "", nil // never stored
	stored, err := json.Marshal(spec.StoredTemplate{FromImageRequest: req, Private: private, HadSecrets: len(creds.secrets) > 0})
	if err != nil {
		return template.Job{}, err
	}
	fresh := template.Job{
		ID: template.JobID(id.New(template.JobPrefix)), TemplateID: template.ID(id.New(template.IDPrefix)), RequestID: req.RequestID, Operation: template.OpCreate, AttemptNo: 1,
		Tenant: owner, Requester: callerTenant(ctx), Alias: req.Alias, Priority: req.Priority, Phase: template.PhasePulling, Request: stored, ImageRef: req.SourceImageRef, PhaseTimes: template.PhaseTimes{},
	}
	if fresh.SpecKey, err = specKey(owner, req); err != nil {
		return template.Job{}, err
	}
	var j template.Job
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		old, found, err := templatedb.JobByRequest(ctx, tx, fresh.Requester, req.RequestID, template.OpCreate)
		if err != nil {
			return err
		}
		if found {
			j = old
			return checkSameRequest(old, stored)
		}
		if err := grants.CheckBuild(ctx, tx, req); err != nil {
			return err
		}
		if j, found, err = joinActiveJob(ctx, tx, req, stored, fresh.SpecKey); err != nil || found {
			return err
		}
		if err := tenantdb.CheckStorage(ctx, tx, owner); err != nil {
			return err
		}
		if err := checkAliasMove(ctx, tx, req.Alias); err != nil {
			return err
		}
		if err := svc.checkHosts(ctx, tx, req); err != nil {
			return err
		}
		if err := checkManifestUpload(ctx, tx, owner, req.SourceImageRef); err != nil {
			return err
		}
		if err := checkUploads(ctx, tx, owner, uploadsOf(req.Build)); err != nil {
			return err
		}
		if private { // before the commit, so that the dispatcher finds them
			if err := svc.holdCredentials(fresh.ID, creds); err != nil {
				return err
			}
		}
		j, err = insertJob(ctx, tx, fresh)
		if err == nil {
			err = errors.Join(audit.Record(audit.For(ctx, owner), tx, audit.ActionTemplateCreate, string(j.TemplateID), "job", string(j.ID), "image", j.ImageRef, "alias", j.Alias),
				logJob(ctx, tx, j.ID, "queued with priority %d: %s as template %s", j.Priority, j.ImageRef, j.TemplateID))
		}
		if err != nil || private {
			return err
		}
		return outbox.Enqueue(ctx, tx, outbox.TopicBuild, j.ID, 0)
	})
	if err != nil || j.ID != fresh.ID {
		svc.dropCredentials(fresh.ID)
		return j, err
	}
	if err := svc.Failpoint("master.submit.after_commit"); err != nil {
		return j, err
	}
	if private {
		svc.Tasks.Go(ctx, func(ctx context.Context) { svc.dispatchPrivate(ctx, fresh.ID) })
	}
	svc.Outbox.Notify(outbox.TopicBuild)
	return j, nil
}

// specKey hashes the fields that determine a template's content, and its owner, so that no request
// joins another tenant's job. Builds never join each other: their secrets may differ.
func specKey(owner string, req client.FromImageRequest) ([]byte, error) {
	if req.Build != nil {
		owner += " " + id.New("build-")
	}
	req.RequestID, req.Alias, req.Priority, req.DistributionScope = "", "", 0, nil
	b, err := json.Marshal(req)
	sum := sha256.Sum256(append(b, owner...))
	return sum[:], err
}

// joinActiveJob returns the active job with the same spec; there is at most one. It binds the
// request ID to that job, so that a repeat gets the same response after the job ends. It rejects a
// request with a different alias, scope or priority.
func joinActiveJob(ctx context.Context, tx *store.Tx, req client.FromImageRequest, stored, key []byte) (j template.Job, found bool, err error) {
	errNone := errors.New("no job to join")
	sum, holder := sha256.Sum256(stored), joinedHolder+callerTenant(ctx)
	id, err := tx.Once(ctx, store.Submission{ID: req.RequestID, Holder: holder, Fingerprint: sum[:]}, func() ([]byte, error) {
		first, active, err := templatedb.JobBySpec(ctx, tx, key)
		switch {
		case err != nil:
			return nil, err
		case !active:
			return nil, errNone
		}
		same, err := equalExceptID(first.Request, stored)
		if err == nil && !same {
			err = fault.New(fault.AttemptInProgress, "job %s is building the same spec with a different alias, scope or priority", first.ID)
		}
		return []byte(first.ID), err
	})
	if errors.Is(err, errNone) {
		return j, false, nil
	}
	if err != nil {
		return j, false, err
	}
	j, err = templatedb.GetJob(ctx, tx, template.JobID(id))
	if errors.Is(err, fault.JobNotFound) { // deleted with its template
		return j, false, tx.DeleteResponse(ctx, holder, req.RequestID, id)
	}
	return j, err == nil, err
}

// equalExceptID compares two stored requests, ignoring their request IDs.
func equalExceptID(a, b []byte) (bool, error) {
	x, err := spec.DecodeTemplate(a)
	if err != nil {
		return false, err
	}
	y, err := spec.DecodeTemplate(b)
	if err != nil {
		return false, err
	}
	x.RequestID, y.RequestID = "", ""
	return reflect.DeepEqual(x, y), nil
}

func checkSameRequest(old template.Job, stored []byte) error {
	if k, err := spec.DecodeTemplate(old.Request); string(old.Request) != string(stored) && (err != nil || k.Submitted != submittedDigest(stored)) {
		return fault.New(fault.SubmissionConflict, "request ID %s was already used for job %s", old.RequestID, old.ID)
	}
	return nil
}

// checkHosts rejects a request early if no host serves its instance type, or its scope names an
// unknown or unhealthy host. Distribution checks again after the build.
func (svc *Service) checkHosts(ctx context.Context, tx *store.Tx, req client.FromImageRequest) error {
	if err := cmp.Or(svc.checkInstanceType(ctx, tx, req.InstanceType, req.Driver), checkCapabilities(ctx, tx, req)); err != nil || len(req.DistributionScope) == 0 {
		return err
	}
	all, err := sandboxdb.ListHosts(ctx, tx)
	if err == nil {
		_, err = svc.Distributor.targetHosts(all, req, tx.Now)
	}
	return err
}

// checkInstanceType rejects an instance type or driver that no host offers. It accepts any during
// the startup grace period, when hosts may not have reported yet.
func (svc *Service) checkInstanceType(ctx context.Context, tx *store.Tx, kind, driver string) error {
	all, err := sandboxdb.ListHosts(ctx, tx)
	if err != nil || len(all) == 0 || time.Since(svc.started) < svc.Timings.StartupGrace {
		return err
	}
	var kinds []string
	for _, f := range all {
		if f.InstanceType == kind && f.Offers(driver) {
			return nil
		}
		kinds = append(kinds, f.InstanceType)
	}
	if slices.Contains(kinds, kind) {
		return fault.New(fault.DriverMissing, "no host of instance_type %s offers driver %s", kind, driver)
	}
	slices.Sort(kinds)
	return fault.New(fault.NoTemplateHosts, "no host serves instance_type %.64q; available types: %s", kind, strings.Join(slices.Compact(kinds), ", "))
}

// insertJob adds a job. If a concurrent request committed first, it returns a conflict,
// so that the transaction is retried and finds that request's job.
func insertJob(ctx context.Context, tx *store.Tx, j template.Job) (template.Job, error) {
	j, err := templatedb.AddJob(ctx, tx, j)
	if errors.Is(err, fault.AlreadyExists) {
		return j, fault.VersionConflict
	}
	return j, err
}
