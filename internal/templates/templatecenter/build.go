package templatecenter

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	maxBody  = 8 << 20     // a request of 1 MiB can grow when it is encoded again
	lockPoll = time.Second // interval between attempts to lock an artifact
	// maxBuildAttempts limits restarts of a build whose artifact is deleted concurrently.
	maxBuildAttempts = 3
)

func tracer() trace.Tracer { return otel.Tracer("paddock/templatecenter") }

// serveBuild receives the master's notification of a queued job, with its credentials. The job keeps its
// position in the database queue.
func (c *Center) serveBuild(w http.ResponseWriter, r *http.Request) {
	var req roleapi.TCBuildRequest
	err := serve.ReadJSON(r, maxBody+int64(c.cfg.TemplateCenter.MaxEnvdMiB)<<20*4/3, &req) // an envd is in base64
	if err == nil {
		err = c.accept(r.Context(), req)
	}
	serve.Reply(w, r, roleapi.TCAnswer{Status: "accepted", JobID: req.JobID}, err)
}

// accept validates a submission against the stored job and passes it to the queue. It returns
// fault.InvalidInput if the requests differ, fault.JobNotFound if the job is missing or inactive, and
// fault.AttemptInProgress if it is already claimed.
func (c *Center) accept(ctx context.Context, req roleapi.TCBuildRequest) error {
	if _, err := c.readyStore(); err != nil {
		return err
	}
	if err := template.CheckID(req.JobID); err != nil {
		return err
	}
	var j template.Job
	var held bool
	err := c.db.View(ctx, func(tx *store.Tx) (err error) {
		if j, err = templatedb.GetJob(ctx, tx, template.JobID(req.JobID)); err != nil {
			return err
		}
		hold, _, err := templatedb.ClaimStateOf(ctx, tx, j)
		held = hold == template.Claimed
		return err
	})
	switch {
	case err != nil:
		return err
	case j.State != template.JobQueued && j.State != template.JobBuilding:
		return fault.New(fault.JobNotFound, "job %s is %s and cannot be built", j.ID, j.State)
	case string(j.TemplateID) != req.TemplateID:
		return fault.New(fault.InvalidInput, "job %s belongs to template %s, not %q", j.ID, j.TemplateID, req.TemplateID)
	}
	if err := checkSameRequest(j, req.Request); err != nil {
		return err
	}
	if err := c.checkEnvd(req); err != nil {
		return err
	}
	if held {
		return fault.New(fault.AttemptInProgress, "job %s", j.ID)
	}
	given := submission{trace: req.Trace}
	if isPrivate(j) { // retain secrets only for jobs that need them
		given.private, given.username, given.password, given.envd = true, req.Request.RegistryUsername, req.Request.RegistryPassword, req.EnvdData
		given.secrets = req.Secrets
	}
	return c.queue.submit(j.ID, given)
}

// storedRequest is a request as the master stores it. Private replaces its credentials.
type storedRequest struct {
	client.FromImageRequest
	Private bool `json:"private"`
}

func decodeRequest(j template.Job) (s storedRequest, err error) {
	if err := json.Unmarshal(j.Request, &s); err != nil {
		return s, fault.Wrap(fault.Internal, err, "job %s: decode the stored request", j.ID)
	}
	return s, nil
}

// isPrivate reports whether building j requires credentials. An undecodable request counts as public, so
// that any builder can claim the job and fail it.
func isPrivate(j template.Job) bool {
	s, err := decodeRequest(j)
	return err == nil && s.Private
}

// checkSameRequest rejects a request that differs from the stored one, so that a caller cannot change what
// an existing job builds.
func checkSameRequest(j template.Job, given client.FromImageRequest) error {
	stored, err := decodeRequest(j)
	if err != nil {
		return err
	}
	var texts [2][]byte
	for i, r := range []client.FromImageRequest{stored.FromImageRequest, given} {
		r.RegistryUsername, r.RegistryPassword = "", ""
		b, err := json.Marshal(r)
		if err != nil {
			return fault.Wrap(fault.InvalidInput, err, "request of job %s", j.ID)
		}
		texts[i] = b
	}
	if !bytes.Equal(texts[0], texts[1]) {
		return fault.New(fault.InvalidInput, "the request differs from the one stored with job %s", j.ID)
	}
	return nil
}

// build runs a claimed job and reports its outcome.
func (c *Center) build(ctx context.Context, j claim) {
	req, err := j.request()
	ctx = telemetry.Join(logs.WithRequestID(ctx, req.RequestID), j.inputs.trace)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ctx, span := tracer().Start(ctx, "template.image.build", trace.WithAttributes(attribute.String("job_id", string(j.job.ID)), attribute.String("template_id", string(j.job.TemplateID))))
	defer span.End()
	start := time.Now()
	stop := c.queue.keepAlive(ctx, j, cancel)
	rep := c.newReporter(ctx, j, cancel)
	if err == nil {
		err = c.run(ctx, j, req, rep)
	}
	if cause := context.Cause(ctx); err != nil && cause != nil && !errors.Is(cause, context.Canceled) {
		err = cause // more specific than context.Canceled
	}
	rep.close()
	outcome, reported, retry := "built", true, false
	if err != nil && c.queue.requeue(ctx, j) {
		outcome = "returned"
	} else if retry = j.mayRetry(err); retry {
		outcome = fault.Of(err).Name
		c.log.WarnContext(ctx, "an outage interrupted the build; will retry", slog.String("job_id", string(j.job.ID)), slog.String("error", err.Error()))
	} else if err != nil {
		outcome = fault.Of(err).Name
		span.RecordError(err)
		span.SetStatus(codes.Error, outcome)
		report := c.failureReport(ctx, j.job, err)
		if !errors.Is(err, fault.StaleController) { // otherwise the job's new builder reports on it
			reported = rep.failed(report)
		}
	}
	stop()
	if retry {
		c.queue.retry(j)
	} else if reported || ctx.Err() != nil {
		c.queue.release(ctx, j.Fence)
	} // otherwise the lease runs out, which gives the master time to recover before the next attempt
	c.metrics.build.WithLabelValues(outcome).Observe(time.Since(start).Seconds())
	if err := c.pulls.Clear(context.WithoutCancel(ctx), j.job.ID); err != nil {
		c.log.DebugContext(ctx, "failed to update the progress cache", slog.String("error", err.Error()))
	}
}

// failureReport logs err and converts it to a FAILED report, without the details of internal errors.
func (c *Center) failureReport(ctx context.Context, j template.Job, err error) roleapi.JobReport {
	switch {
	case errors.Is(err, context.Canceled) && isPrivate(j):
		err = fault.New(fault.BuildCancelled, roleapi.CenterStopped+" and lost the registry credentials or secrets, which it holds only in memory: submit the template again")
	case errors.Is(err, context.Canceled):
		err = fault.New(fault.BuildCancelled, roleapi.CenterStopped)
	case errors.Is(err, context.DeadlineExceeded): // a step's own timeout
		err = fault.Wrap(fault.BuildFailed, err, "a build step timed out")
	}
	d := fault.Describe(err)
	c.log.WarnContext(ctx, "build failed", slog.String("code", d.Code), slog.String("error", err.Error()))
	return roleapi.JobReport{Status: client.StatusFailed, ErrorCode: d.Code, ErrorMessage: d.Message}
}

// run resolves the image, then reuses or builds its artifact under a cluster-wide lock. On success, the
// master has recorded the result.
func (c *Center) run(ctx context.Context, j claim, req client.FromImageRequest, rep *reporter) (err error) {
	if err := ctx.Err(); err != nil {
		return err // canceled before it started
	}
	limit := c.cfg.TemplateCenter.BuildTimeout
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fault.New(fault.BuildTooLong, "the build exceeded templatecenter.build_timeout (%s)", limit))
	defer cancel()
	defer func() {
		if cause := context.Cause(ctx); err != nil && errors.Is(cause, fault.BuildTooLong) {
			err = cause
		}
	}()
	rep.logf("template center %s started the build, attempt %d of at most %d", j.Holder, j.Epoch, j.job.Plan.Builders())
	rep.phase(template.PhasePulling)
	ca, err := c.egressCA(req)
	if err != nil {
		return err
	}
	guest, done, err := c.guestBinary(req, j.inputs.envd)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, done()) }()
	local, remove, err := c.fromSnapshot(ctx, req.SourceImageRef, req.Commit)
	defer func() { err = errors.Join(err, remove()) }()
	if err != nil {
		return err
	}
	var built stepsResult
	progress := rep.event
	if req.Build != nil {
		var dir string
		if dir, err = rootfs.ScratchDir(c.cfg.TemplateCenter.WorkDir); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
		if built, err = c.runSteps(ctx, j, req, rep, dir); err != nil {
			return err
		}
		local, progress = "oci:"+dir, rep.eventAfterSteps
	}
	im, err := rootfs.Resolve(ctx, rootfs.Request{
		Reference: cmp.Or(local, req.SourceImageRef), Local: local != "", Verified: local != "", Blobs: c.uploadedBlobs(j.job.Tenant, req.SourceImageRef),
		// Hosts usually have a build's base, and fetch only a few chunks.
		Uncached: req.Build != nil && c.artifacts.Backend() == "dir" && !c.artifacts.Chunked, KnownChunks: &c.chunks,
		Auth:               rootfs.Auth{Username: req.RegistryUsername, Password: req.RegistryPassword},
		InsecureRegistries: c.cfg.TemplateCenter.InsecureRegistries, GuestPath: guest, WorkDir: c.cfg.TemplateCenter.WorkDir,
		EgressCA: ca, Cache: c.cache, Limits: rootfs.LimitsOf(c.cfg.TemplateCenter.ImageLimits), Policy: rootfs.PolicyOf(c.cfg.TemplateCenter.ImagePolicy),
		Tenant: j.job.Tenant, TenantRegistries: c.cfg.TemplateCenter.TenantRegistries, Progress: progress, Free: c.free, Registries: c.registries,
	})
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = fault.Wrap(fault.RegistryUnavailable, err, "image %.200q: the registry did not respond in time", req.SourceImageRef)
	}
	if err != nil {
		return err
	}
	rep.logf("image %s is %s", req.SourceImageRef, im.Digest)
	im.Config.Users = built.users
	defer func() {
		if err := im.Close(); err != nil {
			c.log.WarnContext(ctx, "failed to close the image", slog.String("error", err.Error()))
		}
	}()
	spec, err := specFingerprint(req, im)
	if err != nil {
		return err
	}
	rep.identify(im.Digest, spec)
	settings := roleapi.JobReport{SpecFingerprint: spec, Warnings: append(built.warnings, im.Warnings(req.ExposedPorts)...), Probe: built.probe}
	if req.Commit != nil || req.Build != nil && req.Build.AsImage { // Its clients apply the image's configuration.
		settings.Warnings = built.warnings
	}
	for _, w := range settings.Warnings {
		rep.logf("warning: %s", w)
	}
	id := template.ArtifactIDOf(im.ContentKey())
	for {
		locked, err := c.withBuildLock(ctx, j, id, 0, func(ctx context.Context) error { return c.buildAndReport(ctx, j, im, settings, rep) })
		if err != nil || locked {
			return err
		}
		if err := backoff.Sleep(ctx, lockPoll); err != nil {
			return err
		}
	}
}

// lockOf returns the name of the lock that guards the creation and removal of an artifact's data.
func lockOf(id template.ArtifactID) string { return id.BuildLock() }

// buildAndReport builds the artifact and reports it. The caller holds the artifact's lock until the master
// has written the row, so that the next build finds it.
func (c *Center) buildAndReport(ctx context.Context, j claim, im *rootfs.Image, settings roleapi.JobReport, rep *reporter) error {
	for try := 1; ; try++ {
		done, err := c.ensureArtifact(ctx, j, im, rep.logf, func() { rep.phase(template.PhaseStoring) })
		if err != nil {
			return err
		}
		done.TemplateID, done.SpecFingerprint, done.Warnings = string(j.job.TemplateID), settings.SpecFingerprint, settings.Warnings
		done.Probe = settings.Probe
		rep.close()
		if err := fail.Point("templatecenter.before_built"); err != nil {
			return err
		}
		if err = rep.built(done); err == nil {
			// The row exists and cannot be removed while the lock is held.
			c.recordGuestVersion(ctx, template.ArtifactID(done.ArtifactID), im.GuestSHA256())
			if c.guard.Advance(ctx) != nil { // at once, because a backup may hold the intent to remove this artifact
				c.guard.AfterWrite()
			}
			return fail.Point("templatecenter.built")
		}
		// An artifact that is being deleted cannot be used. The next attempt removes and rebuilds it.
		if retry := errors.Is(err, fault.StateConflict) && c.isDeleting(ctx, template.ArtifactID(done.ArtifactID)); retry && try < maxBuildAttempts {
			continue
		}
		c.discardIfRejected(ctx, done, err)
		return err
	}
}

func (c *Center) isDeleting(ctx context.Context, id template.ArtifactID) bool {
	a, found, err := c.findArtifact(ctx, id)
	return err == nil && found && a.State == template.ArtifactDeleting
}

// discardIfRejected removes data that the master definitively refused to register. It keeps the data after
// a transient error, because only the response may have been lost. It also keeps it if the builder was
// superseded, because the successor stores the same data.
func (c *Center) discardIfRejected(ctx context.Context, done roleapi.JobReport, cause error) {
	if rejected := !fault.Of(cause).Class.Retry || errors.Is(cause, fault.QuotaExceeded); rejected && !done.Reused && !errors.Is(cause, fault.StaleController) && !errors.Is(cause, context.Canceled) {
		c.discardUnregistered(ctx, template.ArtifactID(done.ArtifactID))
	}
}

// discardUnregistered removes the data of a failed build, unless the artifact has a row. The caller holds
// the artifact's lock.
func (c *Center) discardUnregistered(ctx context.Context, id template.ArtifactID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	if err := c.removeRemains(ctx, id); err != nil {
		c.log.WarnContext(ctx, "failed to remove unused artifact data; the sweep will retry", slog.String("artifact_id", string(id)), slog.String("error", err.Error()))
	}
}

// stillLocked reports whether a failed build may clean up its data, that is, whether it was not canceled
// for losing its lease or the artifact's lock.
func stillLocked(ctx context.Context) bool {
	cause := context.Cause(ctx)
	return cause == nil || !errors.Is(cause, fault.StaleController) && !errors.Is(cause, fault.StoreUnavailable)
}

func (c *Center) findArtifact(ctx context.Context, id template.ArtifactID) (a template.Artifact, found bool, err error) {
	a, err = store.Read(ctx, c.db, func(tx *store.Tx) (template.Artifact, error) { return templatedb.GetArtifact(ctx, tx, id) })
	if errors.Is(err, fault.ArtifactNotFound) {
		return a, false, nil
	}
	return a, err == nil, err
}

// ensureArtifact builds the artifact of im, unless a usable one has the same content key (deduplication).
// It calls storing when the image has been written.
func (c *Center) ensureArtifact(ctx context.Context, j claim, im *rootfs.Image, logf func(string, ...any), storing func()) (done roleapi.JobReport, err error) {
	key := im.ContentKey()
	id := template.ArtifactIDOf(key)
	done = roleapi.JobReport{
		Status: client.StatusBuilt, ArtifactID: string(id), ContentKey: key, SourceImageDigest: im.Digest,
		StorageBackend: c.artifacts.Backend(), ObjectKey: objectKey(id), Ext4Path: c.artifacts.Location(objectKey(id)),
		ImageConfig: new(roleapi.ImageConfig(im.Config)),
	}
	if c.artifacts.Chunked {
		done.Ext4Path += chunks.ManifestSuffix
	}
	existing, err := c.findReusable(ctx, id)
	if err != nil {
		return done, err
	}
	if existing != nil {
		logf("reusing identical artifact %s: %d bytes", id, existing.SizeBytes)
		done.Ext4SHA256, done.Ext4SizeBytes, done.Reused = existing.SHA256, existing.SizeBytes, true
		done.StorageBackend, done.ObjectKey = existing.Backend, existing.Location // may be the legacy directory
		return done, nil
	}
	if err := c.checkStoreSpace(ctx, im); err != nil {
		return done, err
	}
	file := rootfs.Target(c.cfg.TemplateCenter.WorkDir, string(j.job.ID))
	var res rootfs.Result
	defer func() {
		if err != nil && res.Receipt != nil && stillLocked(ctx) {
			c.discardUnregistered(ctx, id)
		}
	}()
	err = c.storeImage(ctx, im, objectKey(id), file, func(built rootfs.Result) error {
		res = built
		logImage(logf, res)
		storing()
		if err := c.prepareStore(ctx, j, id); err != nil {
			return err
		}
		return c.storeReceipt(ctx, id, res.Receipt, file+".receipt")
	})
	if err != nil {
		return done, err
	}
	logf("stored in %s as %s", c.artifacts.Backend(), objectKey(id))
	c.metrics.bytes.WithLabelValues("stored").Add(float64(res.SizeBytes))
	done.Ext4SHA256, done.Ext4SizeBytes = res.SHA256, res.SizeBytes
	if _, done.ManifestSHA256, err = manifestOf(res.Receipt).Encode(); err != nil {
		return done, err
	}
	c.downloads.Delete(id)
	c.recordSketch(ctx, id, manifestOf(res.Receipt))
	return done, fail.Point("templatecenter.after_store")
}

// checkStoreSpace fails a build early if the store has no space for its artifact.
func (c *Center) checkStoreSpace(ctx context.Context, im *rootfs.Image) error {
	where := c.artifacts.Location("")
	return rootfs.EnsureSpace(ctx, c.cache, im.Reference, where, im.FileBytes(), func() (int64, error) {
		free, err := c.artifacts.Free(ctx)
		if c.free != nil && c.artifacts.Backend() == "dir" {
			free, err = c.free(where)
		}
		if err != nil {
			return 0, fault.Wrap(fault.StoreUnavailable, err, "artifact store %s", where)
		}
		return free, nil
	})
}

// Suffixes of an artifact's keys in the store.
const (
	objectSuffix  = artifact.ImageSuffix
	receiptSuffix = ".receipt.json"
)

func objectKey(id template.ArtifactID) string { return string(id) + objectSuffix }

// findReusable returns the artifact if it is ready and its data is present, and otherwise nil. It fails if
// it cannot determine that, so that an outage causes no rebuild. It completes a pending deletion.
func (c *Center) findReusable(ctx context.Context, id template.ArtifactID) (*template.Artifact, error) {
	a, found, err := c.findArtifact(ctx, id)
	switch {
	case err != nil || !found:
		return nil, err
	case a.State == template.ArtifactDeleting:
		if err = c.remove(ctx, a); errors.Is(err, fault.DeletionSuspended) {
			err = c.db.Update(ctx, func(tx *store.Tx) error { return templatedb.ReviveArtifact(ctx, tx, a) })
		}
		return nil, err
	case a.State != template.ArtifactReady:
		return nil, nil
	}
	searched := c.storeName(ctx)
	info, _, err := c.statData(ctx, objectKey(id))
	if err == nil {
		err = checkSize(a, info)
	}
	if errors.Is(err, fault.ArtifactNotFound) || errors.Is(err, fault.ArtifactCorrupt) {
		// Another store may have intact data, in which case this center must not rebuild it.
		if err = c.confirmMissing(ctx, a, searched, fault.New(fault.ArtifactNotFound, "artifact %s", id)); errors.Is(err, fault.ArtifactNotFound) {
			return nil, nil
		}
	}
	return &a, err
}

// egressCA returns the CA file to inject into the image, or "". The default is the configured file, if any.
// An explicit request fails if none is configured.
func (c *Center) egressCA(r client.FromImageRequest) (string, error) {
	file := c.cfg.TemplateCenter.EgressCA
	switch {
	case r.WithCubeCA != nil && !*r.WithCubeCA:
		return "", nil
	case r.WithCubeCA != nil && file == "":
		return "", fault.New(fault.InvalidInput, "with_cube_ca: templatecenter.egress_ca is not set to a certificate file")
	}
	return file, nil
}

// specFingerprint returns the fingerprint of the template that r describes.
func specFingerprint(r client.FromImageRequest, im *rootfs.Image) (string, error) {
	ports := slices.Clone(r.ExposedPorts)
	slices.Sort(ports)
	portStrings := make([]string, len(ports))
	for i, p := range ports {
		portStrings[i] = strconv.Itoa(p)
	}
	overrides, err := json.Marshal(r.Overrides)
	if err != nil {
		return "", err
	}
	if r.Network != nil {
		network, err := json.Marshal(r.Network)
		if err != nil {
			return "", err
		}
		overrides = append(overrides, network...)
	}
	overrides = append(overrides, r.Driver...) // an empty driver preserves older fingerprints
	return template.SpecFingerprint(template.Spec{
		ImageDigest: im.Digest, GuestSHA256: im.GuestSHA256(), CASHA256: im.CASHA256(), WritableLayerSize: r.WritableLayerSize, ExposedPorts: strings.Join(portStrings, ":"),
		InstanceType: r.InstanceType, NetworkType: r.NetworkType, Overrides: string(overrides),
	}), nil
}
