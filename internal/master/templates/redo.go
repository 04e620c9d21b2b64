package templates

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/grants"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	maxScope = 10_000 // hosts per request
	// maxRedoAttempts limits the retries after errStaleRead.
	maxRedoAttempts = 5
)

// errStaleRead means that rows changed while the store was queried outside the transaction.
var errStaleRead = errors.New("the template changed concurrently")

func (svc *Service) serveRedo(r *http.Request, req client.RedoRequest) (resp client.RedoResponse, err error) {
	req.RequestID = httpapi.ResponseID(r, req.RequestID)
	if err := checkRedo(&req); err != nil {
		return resp, err
	}
	if req.DryRun {
		plan, err := svc.planRedo(r.Context(), req)
		return client.RedoResponse{Envelope: roleapi.OK(req.RequestID), Plan: plan}, err
	}
	j, err := svc.Redo(r.Context(), req)
	return client.RedoResponse{Envelope: roleapi.OK(req.RequestID), Job: jobView(j)}, err
}

func checkRedo(r *client.RedoRequest) error {
	if err := spec.CheckRequestID(r.RequestID); err != nil {
		return err
	}
	switch {
	case r.TemplateID == "":
		return fault.New(fault.InvalidInput, "template_id is required")
	case len(r.DistributionScope) > maxScope:
		return fault.New(fault.InvalidInput, "distribution_scope has %d hosts; the limit is %d", len(r.DistributionScope), maxScope)
	case r.RegistryPassword != "" && r.RegistryUsername == "":
		return fault.New(fault.InvalidInput, "registry_password requires registry_username")
	}
	slices.Sort(r.DistributionScope)
	r.DistributionScope = slices.Compact(r.DistributionScope)
	return nil
}

func redoMode(r client.RedoRequest) template.RedoMode {
	switch scoped := len(r.DistributionScope) > 0; {
	case scoped && r.FailedOnly:
		return template.RedoFailedNodes
	case scoped:
		return template.RedoNodes
	case r.FailedOnly:
		return template.RedoFailedOnly
	}
	return template.RedoAll
}

// redoState is what a redo reads before it changes anything.
type redoState struct {
	definition       template.Definition
	published        bool         // false if the template was never published
	latest           template.Job // of any operation
	request          spec.StoredTemplate
	alias            string    // requested for an unpublished template
	aliasRequestedAt time.Time // when the alias was requested
	ref              string    // image reference, for display
	digest           string
	artifact         template.Artifact
	hasArtifact      bool // the artifact has a row
	replicas         map[host.ID]template.Replica
	targets          []host.Record
	rebuildReason    string // why the artifact must be rebuilt; empty if it is reused
	lost             bool   // the artifact is marked as ready, but its data is gone
}

func (r *redoState) id() template.ID { return r.latest.TemplateID }

// loadRedo loads a redo's state and validates it against the database.
func (svc *Service) loadRedo(ctx context.Context, tx *store.Tx, req client.RedoRequest) (r redoState, err error) {
	r.definition, err = templateToChange(ctx, tx, req.TemplateID)
	r.published = err == nil
	if err != nil && !errors.Is(err, fault.TemplateNotFound) {
		return r, err
	}
	name := template.ID(req.TemplateID)
	if r.published {
		name = r.definition.ID
	}
	var found bool
	if r.latest, found, err = latestVisibleJob(ctx, tx, name); err != nil {
		return r, err
	}
	switch {
	case !found || r.latest.TemplateID != name: // MySQL treats "x " and "x" as equal
		return r, templatedb.NoTemplate(req.TemplateID)
	case r.published && r.definition.State == template.Deleting:
		return r, fault.New(fault.StateConflict, "template %s is being deleted", name)
	case r.latest.State.Active() && r.latest.Operation == template.OpRedo && r.latest.RequestID == req.RequestID && r.latest.Requester == callerTenant(ctx):
		return r, errStaleRead // a duplicate request committed first
	case r.latest.State.Active():
		return r, fault.New(fault.AttemptInProgress, "template %s: job %s is %s", name, r.latest.ID, roleapi.JobStatus[r.latest.State])
	}
	if err := r.readSource(ctx, tx); err != nil {
		return r, err
	}
	source := r.request.FromImageRequest
	source.Priority, source.DistributionScope = 0, req.DistributionScope // a redo inherits neither
	if err := grants.CheckBuild(ctx, tx, source); err != nil {           // a grant may have been withdrawn since
		return r, err
	}
	if err := r.readArtifact(ctx, tx); err != nil {
		return r, err
	}
	return r, svc.readTargets(ctx, tx, req, &r)
}

// readSource loads the request that the template was created from.
func (r *redoState) readSource(ctx context.Context, tx *store.Tx) (err error) {
	stored := r.definition.Request
	r.ref, r.digest = r.definition.ImageRef, r.definition.Digest
	if !r.published {
		j, found, err := templatedb.LatestRequest(ctx, tx, r.latest.TemplateID)
		if err != nil {
			return err
		}
		if !found {
			return fault.New(fault.TemplateNotFound, "template %s: no job has its build request", r.latest.TemplateID)
		}
		stored, r.alias, r.ref, r.digest = j.Request, j.Alias, j.ImageRef, j.Digest
		r.definition.ArtifactID, r.aliasRequestedAt = j.ArtifactID, j.AliasRequestedAt()
	}
	r.request, err = spec.DecodeTemplate(stored)
	return err
}

func (r *redoState) readArtifact(ctx context.Context, tx *store.Tx) (err error) {
	r.artifact, err = templatedb.GetArtifact(ctx, tx, r.definition.ArtifactID)
	if errors.Is(err, fault.ArtifactNotFound) {
		r.rebuildReason = "the artifact no longer exists"
		return nil
	}
	if err != nil {
		return err
	}
	r.hasArtifact = true
	// Only a ready artifact can be reused; any other is incomplete or about to be removed.
	if err := checkServable(r.artifact); err != nil {
		r.rebuildReason = err.Error()
	}
	return nil
}

func (svc *Service) readTargets(ctx context.Context, tx *store.Tx, req client.RedoRequest, r *redoState) error {
	all, err := sandboxdb.ListHosts(ctx, tx)
	if err != nil {
		return err
	}
	list, err := templatedb.ListReplicas(ctx, tx, r.id())
	if err != nil {
		return err
	}
	r.replicas = map[host.ID]template.Replica{}
	for _, p := range list {
		r.replicas[p.HostID] = p
	}
	failed := func(f host.Record) bool {
		p, ok := r.replicas[f.ID]
		return !r.published || ok && p.State != template.ReplicaReady
	}
	if len(req.DistributionScope) > 0 {
		scoped := r.request.FromImageRequest
		scoped.DistributionScope = req.DistributionScope
		if r.targets, err = svc.Distributor.targetHosts(all, scoped, tx.Now); err != nil {
			return err
		}
	} else {
		r.targets = svc.Distributor.eligibleHosts(all, r.request.FromImageRequest, tx.Now, func(id host.ID) bool { _, ok := r.replicas[id]; return ok })
		if spec.OnDemand(r.request.FromImageRequest) {
			r.targets = trialHosts(r.targets, r.request.FromImageRequest, r.artifact.ID, 1)
		}
	}
	if req.FailedOnly {
		if !slices.ContainsFunc(all, failed) {
			return fault.New(fault.StateConflict, "template %s: no failed replicas matched", r.id())
		}
		before := len(r.targets)
		r.targets = slices.DeleteFunc(r.targets, func(f host.Record) bool { return !failed(f) })
		if len(r.targets) == 0 && len(req.DistributionScope) > 0 {
			return fault.New(fault.StateConflict, "template %s: no failed replicas matched on the hosts of distribution_scope (%d checked)", r.id(), before)
		}
	}
	if len(r.targets) == 0 {
		return fault.New(fault.NoTemplateHosts, "template %s: no host is both eligible and healthy (%d checked)", r.id(), len(all))
	}
	return nil
}

// decideRebuild checks the store to decide whether the artifact must be rebuilt. It fails, having
// changed nothing, if a required rebuild is impossible or the store cannot be checked.
func (svc *Service) decideRebuild(ctx context.Context, req client.RedoRequest, r *redoState) error {
	if r.rebuildReason == "" {
		state, reason, err := svc.Verifier.locate(ctx, r.artifact, roleapi.CheckSize)
		switch {
		case err != nil:
			return err
		case state == dataLocalOnly:
			return fault.New(fault.StateConflict, "template %s: its artifact is only on this master's disk, where hosts cannot fetch it; run `paddock tpl merge %s` first", r.id(), r.id())
		case state == dataLost:
			r.rebuildReason, r.lost = reason, true
		}
	}
	switch {
	case r.rebuildReason == "":
	case r.request.SourceImageRef == "", r.request.Build == nil && strings.HasPrefix(r.request.SourceImageRef, client.BuildRefPrefix):
		return fault.New(fault.ArtifactLost, "template %s has no source image and cannot be rebuilt (%s)", r.id(), r.rebuildReason)
	case r.request.EnvdSHA256 != "":
		return fault.New(fault.EnvdNeeded, "template %s (%s)", r.id(), r.rebuildReason)
	case r.request.HadSecrets:
		return &fault.Error{Code: fault.CredentialsNeeded, Message: "template " + string(r.id()) + " must be rebuilt, but the secrets of its build were not stored", Remedy: "submit the build again; its finished steps are cached"}
	case r.request.Private && req.RegistryUsername == "":
		return fault.New(fault.CredentialsNeeded, "template %s must be rebuilt (%s)", r.id(), r.rebuildReason)
	case strings.HasPrefix(r.request.SourceImageRef, client.UploadRefPrefix):
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
			return checkManifestUpload(ctx, tx, r.latest.Tenant, r.request.SourceImageRef)
		})
		if err != nil {
			return fmt.Errorf("template %s must be rebuilt (%s): %w", r.id(), r.rebuildReason, err)
		}
	}
	return nil
}

// Redo submits a job that redistributes a template, and rebuilds it if necessary. It validates
// everything before it changes anything. A repeated request returns the original job.
func (svc *Service) Redo(ctx context.Context, req client.RedoRequest) (template.Job, error) {
	for try := 1; ; try++ {
		j, err := svc.tryRedo(ctx, req)
		if !errors.Is(err, errStaleRead) {
			return j, err
		}
		if try == maxRedoAttempts {
			return j, fault.Wrap(fault.VersionConflict, err, "template %.128q", req.TemplateID)
		}
	}
}

func (svc *Service) tryRedo(ctx context.Context, req client.RedoRequest) (template.Job, error) {
	var old template.Job
	var repeated bool
	var r redoState
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if old, repeated, err = findRedoJob(ctx, tx, req); err != nil || repeated {
			return err
		}
		r, err = svc.loadRedo(ctx, tx, req)
		return err
	})
	if err != nil || repeated {
		return old, err
	}
	if err := svc.decideRebuild(ctx, req, &r); err != nil {
		return template.Job{}, err
	}
	return svc.storeRedo(ctx, req, r)
}

// findRedoJob returns the job of an earlier submission of the same request.
func findRedoJob(ctx context.Context, tx *store.Tx, req client.RedoRequest) (template.Job, bool, error) {
	j, found, err := templatedb.JobByRequest(ctx, tx, callerTenant(ctx), req.RequestID, template.OpRedo)
	if err != nil || !found {
		return j, false, err
	}
	if p := j.Plan; p.RequestedTemplate != req.TemplateID || p.RedoMode != redoMode(req) || !slices.Equal(p.Scope, req.DistributionScope) {
		return j, true, fault.New(fault.SubmissionConflict, "request ID %s was already used for job %s", j.RequestID, j.ID)
	}
	return j, true, nil
}

// storeRedo stores a redo job and its dispatch message in one transaction, which validates
// everything again.
func (svc *Service) storeRedo(ctx context.Context, req client.RedoRequest, seen redoState) (template.Job, error) {
	creds := credentials{username: req.RegistryUsername, password: req.RegistryPassword}
	private := seen.rebuildReason != "" && !creds.empty()
	fresh := template.JobID(id.New(template.JobPrefix))
	if private {
		// Before the commit, so that the dispatcher finds them.
		if err := svc.holdCredentials(fresh, creds); err != nil {
			return template.Job{}, err
		}
	}
	var j template.Job
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		var repeated bool
		if j, repeated, err = findRedoJob(ctx, tx, req); err != nil || repeated {
			return err
		}
		r, err := svc.loadRedo(ctx, tx, req)
		if err != nil {
			return err
		}
		if r.hasArtifact != seen.hasArtifact || r.artifact.Version != seen.artifact.Version {
			return errStaleRead
		}
		r.rebuildReason, r.lost = seen.rebuildReason, seen.lost
		if j, err = r.newJob(req, fresh, private); err != nil {
			return err
		}
		j.Tenant, j.Requester = r.latest.Tenant, callerTenant(ctx)
		if r.rebuildReason != "" {
			if err := checkUploads(ctx, tx, j.Tenant, uploadsOf(r.request.Build)); err != nil {
				return err
			}
		}
		if err := beginRedo(ctx, tx, r, &j, private); err != nil {
			return err
		}
		return audit.Record(audit.For(ctx, j.Tenant), tx, audit.ActionTemplateRedo, string(r.id()), "job", string(j.ID), "mode", string(redoMode(req)), "scope", strings.Join(req.DistributionScope, " "), "rebuild", r.rebuildReason)
	})
	if err != nil || j.ID != fresh {
		svc.dropCredentials(fresh)
		return j, err
	}
	if err := svc.Failpoint("master.redo.after_commit"); err != nil {
		return j, err
	}
	switch {
	case seen.rebuildReason == "":
		svc.startDistribution(ctx, j.ID)
	case private:
		svc.Tasks.Go(ctx, func(ctx context.Context) { svc.dispatchPrivate(ctx, fresh) })
	}
	svc.Outbox.Notify(outbox.TopicBuild)
	return j, nil
}

func (r *redoState) newJob(req client.RedoRequest, fresh template.JobID, private bool) (template.Job, error) {
	source := r.request
	source.RequestID, source.Private = req.RequestID, private || source.Private
	resume := template.PhaseDistributing
	if r.rebuildReason != "" {
		resume = template.PhasePulling
		source.SourceImageRef = pinDigest(source.SourceImageRef, r.digest)
	}
	if r.onlyTrial() {
		resume = template.PhaseSnapshotting
	}
	stored, err := json.Marshal(source)
	j := template.Job{
		ID: fresh, TemplateID: r.id(), RequestID: req.RequestID, Operation: template.OpRedo, AttemptNo: r.latest.AttemptNo + 1, RetryOf: r.latest.ID, Alias: r.alias,
		Plan:  template.Plan{RedoMode: redoMode(req), RequestedTemplate: req.TemplateID, Scope: req.DistributionScope, ResumePhase: resume, AliasRequestedAt: r.aliasRequestedAt},
		Phase: resume, Request: stored, ImageRef: r.ref, Digest: r.digest, PhaseTimes: template.PhaseTimes{},
	}
	for _, f := range r.targets {
		j.Plan.Targets = append(j.Plan.Targets, f.ID)
	}
	if r.rebuildReason == "" {
		j.ArtifactID, j.Spec = r.artifact.ID, r.latest.Spec
	}
	return j, err
}

// onlyTrial reports whether every target already has the artifact, so that only the trial remains.
func (r *redoState) onlyTrial() bool {
	if r.rebuildReason != "" || r.request.Overrides == nil || r.request.Overrides.Probe == nil {
		return false
	}
	return !slices.ContainsFunc(r.targets, func(f host.Record) bool { return !slices.Contains(f.Artifacts, string(r.artifact.ID)) })
}

// beginRedo inserts a redo job and bumps the versions that make a concurrent delete conflict.
func beginRedo(ctx context.Context, tx *store.Tx, r redoState, j *template.Job, private bool) (err error) {
	if r.published {
		_, err = templatedb.TouchDefinition(ctx, tx, r.definition)
	} else {
		_, err = templatedb.TouchJob(ctx, tx, r.latest)
	}
	switch {
	case err != nil:
		return err
	case r.lost:
		err = markLost(ctx, tx, r.artifact, r.rebuildReason)
	case r.rebuildReason == "":
		_, err = templatedb.MoveArtifact(ctx, tx, r.artifact, template.OnArtifactStored)
	}
	if err != nil {
		return err
	}
	*j, err = insertJob(ctx, tx, *j)
	switch {
	case err != nil || private:
		return err
	case r.rebuildReason != "":
		return outbox.Enqueue(ctx, tx, outbox.TopicBuild, j.ID, 0)
	}
	enterPhase(j, j.Plan.ResumePhase, progressDistributing, tx)
	j.Expected = len(r.targets)
	*j, err = templatedb.MoveJob(ctx, tx, *j, template.OnJobResumed)
	return err
}

// pinDigest pins an image reference, because its tag may have moved and a redo must not change the
// template's content.
func pinDigest(ref, digest string) string {
	if digest == "" || strings.Contains(ref, "@") || strings.HasPrefix(ref, client.BuildRefPrefix) {
		return ref
	}
	return ref + "@" + digest
}

// planRedo is the dry run of a redo.
func (svc *Service) planRedo(ctx context.Context, req client.RedoRequest) (*client.RedoPlan, error) {
	var r redoState
	var shared []string
	var sandboxes int
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if r, err = svc.loadRedo(ctx, tx, req); err != nil {
			return err
		}
		if shared, err = templatesSharing(ctx, tx, r.definition); err != nil {
			return err
		}
		users, err := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{Owners: sandboxdb.AllOwners(), TemplateID: r.id(), States: masterdb.LiveStates, Limit: masterdb.ListLimit})
		sandboxes = len(users)
		return err
	})
	if err == nil {
		err = svc.decideRebuild(ctx, req, &r)
	}
	if err != nil {
		return nil, err
	}
	p := &client.RedoPlan{
		TemplateID: string(r.id()), RedoMode: roleapi.RedoModes.WireName(redoMode(req)), Rebuild: r.rebuildReason != "", Reason: r.rebuildReason, ArtifactID: string(r.artifact.ID), ArtifactBytes: r.artifact.SizeBytes,
		Sandboxes: sandboxes, Templates: shared,
	}
	if r.published {
		p.TemplateState = roleapi.TemplateStatus.WireName(r.definition.State)
	}
	if !p.Rebuild {
		p.Reason = fmt.Sprintf("the store has all %d bytes", r.artifact.SizeBytes)
	}
	for _, f := range r.targets {
		t := client.RedoTarget{NodeID: string(f.ID), NodeIP: hostAddress(ctx, f.IP), Replica: roleapi.ReplicaPhase.WireName(r.replicas[f.ID].State), HasArtifact: r.hasArtifact && slices.Contains(f.Artifacts, string(r.artifact.ID))}
		if !t.HasArtifact {
			p.BytesToMove += r.artifact.SizeBytes
		}
		p.Targets = append(p.Targets, t)
	}
	return p, nil
}

const maxSharingTemplates = 1000

// templatesSharing returns up to maxSharingTemplates other templates with the same artifact.
func templatesSharing(ctx context.Context, tx *store.Tx, d template.Definition) (names []string, err error) {
	if d.ArtifactID == "" {
		return nil, nil
	}
	list, err := templatedb.DefinitionsOf(ctx, tx, d.ArtifactID, maxSharingTemplates)
	for _, other := range list {
		if other.ID != d.ID && auth.PrincipalOf(ctx).Sees(other.Tenant) {
			names = append(names, string(other.ID))
		}
	}
	return names, err
}
