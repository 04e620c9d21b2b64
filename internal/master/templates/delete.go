package templates

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// cleanupLockWait is how long a delete waits for a distribution of the same artifact.
	cleanupLockWait = 10 * time.Second
	// syncDeleteWait is how long a synchronous delete waits for its hosts.
	syncDeleteWait = time.Minute
	// maxListedUsers limits the sandboxes and snapshots reported as blocking a delete.
	maxListedUsers = 100
)

func (svc *Service) serveTemplateDelete(w http.ResponseWriter, r *http.Request) {
	var req client.TemplateDeleteRequest
	_, err := httpapi.Strict.ReadCall(r, &req)
	if err == nil && req.TemplateID == "" {
		err = fault.New(fault.InvalidInput, "template_id is required")
	}
	var resp client.TemplateDeleteResponse
	if err == nil {
		resp, err = svc.deleteTemplate(r.Context(), req)
	}
	if err != nil {
		serve.WriteErrorWith(w, r, err, resp)
		return
	}
	status := http.StatusOK
	if resp.Outcome == client.DeletePending {
		status = http.StatusAccepted
	}
	resp.Envelope = httpapi.OK(r, req.RequestID)
	serve.WriteJSON(w, status, resp)
}

// deletion describes what a template delete affects and what blocks it.
type deletion struct {
	definition template.Definition
	published  bool // false if the template exists only as jobs
	jobs       []template.Job
	users      []sandbox.Sandbox
	snapshots  []sandbox.Snapshot // that sandboxes can still start from
	foreign    bool               // another tenant uses it too; users and snapshots omit those
	artifact   template.Artifact  // zero if there is none
	shared     bool               // something else references the artifact
	placements []template.Placement
}

// deleteTemplate takes a template out of use immediately, cleans its hosts and releases its
// artifact unless that is shared. An unresponsive host does not block the call: the template stays
// DELETING, and a sweep finishes when the host returns or is deregistered.
func (svc *Service) deleteTemplate(ctx context.Context, req client.TemplateDeleteRequest) (resp client.TemplateDeleteResponse, err error) {
	var d deletion
	apply := func(tx *store.Tx) error {
		d = deletion{}
		err := d.apply(ctx, tx, req)
		if err == nil && !req.DryRun && len(d.jobs) > 0 {
			_, err = svc.EndBuildSandboxes(ctx, tx, d.jobs[0])
		}
		return err
	}
	if req.DryRun {
		err = svc.DB.View(ctx, apply)
	} else {
		err = svc.DB.UpdateWithRetry(ctx, apply)
	}
	resp = d.response(req)
	if err != nil || req.DryRun {
		return resp, err
	}
	if err := svc.Failpoint("master.delete.after_commit"); err != nil {
		return resp, err
	}
	svc.Sweeper.Trigger() // the sweep finishes the delete if this call does not
	resp.PendingHosts, err = svc.awaitDelete(ctx, d, req.Sync)
	if len(resp.PendingHosts) > 0 {
		resp.Outcome = client.DeletePending
	}
	return resp, err
}

// apply loads the deletion and, except in a dry run, makes its database changes. Nothing, not even
// force, bypasses the in-use check.
func (d *deletion) apply(ctx context.Context, tx *store.Tx, req client.TemplateDeleteRequest) error {
	if err := d.find(ctx, tx, req.TemplateID); err != nil {
		return err
	}
	var err error
	if d.published && !req.DryRun {
		// Update the row first, to detect a concurrent create that pins it.
		if d.definition, err = templatedb.MoveDefinition(ctx, tx, d.definition, template.OnDeleteRequested); err != nil {
			return err
		}
	}
	if err := d.loadDependents(ctx, tx); err != nil || req.DryRun {
		return err
	}
	if err := d.checkBlockers(req.Force); err != nil {
		return err
	}
	action := audit.ActionTemplateDelete
	for _, j := range d.jobs {
		action = audit.ActionTemplateForceDelete
		if _, err := cancelJob(ctx, tx, j, "its template was deleted"); err != nil {
			return err
		}
		if j.ArtifactID != d.artifact.ID { // built by a redo; no row will reference it
			if err := releaseIfUnused(ctx, tx, j.ArtifactID); err != nil {
				return err
			}
		}
	}
	if err := audit.Record(audit.For(ctx, d.definition.Tenant), tx, action, string(d.id()), "alias", d.definition.Alias, "artifact", string(d.artifact.ID), "jobs", strings.Join(d.jobIDs(), " ")); err != nil {
		return err
	}
	if err := templatedb.RemoveTagsOf(ctx, tx, d.id()); err != nil {
		return err
	}
	if d.published && d.definition.Alias != "" {
		if d.definition, err = templatedb.ClearAlias(ctx, tx, d.definition); err != nil {
			return err
		}
	}
	if !d.published {
		if err := templatedb.RemoveReplicas(ctx, tx, d.id()); err != nil {
			return err
		}
		if err := templatedb.DeleteJobs(ctx, tx, d.id()); err != nil {
			return err
		}
	}
	return releaseIfUnused(ctx, tx, d.artifact.ID)
}

// find resolves the template, falling back on the jobs of one that was never published.
func (d *deletion) find(ctx context.Context, tx *store.Tx, name string) (err error) {
	d.definition, err = templateToChange(ctx, tx, name)
	if err == nil {
		d.published = true
		return nil
	}
	if !errors.Is(err, fault.TemplateNotFound) {
		return err
	}
	j, found, jobErr := latestVisibleJob(ctx, tx, template.ID(name))
	if jobErr != nil || !found {
		return errors.Join(jobErr, err)
	}
	d.definition = template.Definition{ID: j.TemplateID, Tenant: j.Tenant, ArtifactID: j.ArtifactID}
	return nil
}

func (d *deletion) id() template.ID { return d.definition.ID }

// loadDependents loads the template's sandboxes, snapshots and active job, and what the delete
// frees.
func (d *deletion) loadDependents(ctx context.Context, tx *store.Tx) error {
	var err error
	if d.users, err = sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{Owners: sandboxdb.AllOwners(), TemplateID: d.id(), States: masterdb.LiveStates, Limit: maxListedUsers}); err != nil {
		return err
	}
	if d.snapshots, err = sandboxdb.ListSnapshots(ctx, tx, sandboxdb.SnapshotFilter{Owners: sandboxdb.AllOwners(), TemplateID: d.id(), States: []sandbox.SnapshotState{sandbox.SnapCreating, sandbox.SnapReady}, Limit: maxListedUsers}); err != nil {
		return err
	}
	p, all := auth.PrincipalOf(ctx), len(d.users)+len(d.snapshots)
	d.users = slices.DeleteFunc(d.users, func(s sandbox.Sandbox) bool { return !p.Sees(s.Tenant) })
	d.snapshots = slices.DeleteFunc(d.snapshots, func(n sandbox.Snapshot) bool { return !p.Sees(n.Tenant) })
	d.foreign = len(d.users)+len(d.snapshots) < all
	j, active, err := templatedb.ActiveJob(ctx, tx, d.id())
	if err == nil && active {
		j, err = templatedb.LockJob(ctx, tx, j.ID)
		if errors.Is(err, fault.JobNotFound) || err == nil && !j.State.Active() {
			err = store.ErrLostRace // the earlier reads may be stale too
		}
	}
	if err != nil {
		return err
	}
	own := int64(0)
	if active {
		d.jobs = []template.Job{j}
		if j.ArtifactID == d.definition.ArtifactID {
			own++
		}
	}
	if d.published && d.definition.State != template.Deleting {
		own++
	}
	if d.definition.ArtifactID == "" {
		return nil
	}
	d.artifact, err = templatedb.GetArtifact(ctx, tx, d.definition.ArtifactID)
	if errors.Is(err, fault.ArtifactNotFound) {
		d.artifact = template.Artifact{}
		return nil
	}
	if err != nil {
		return err
	}
	n, err := templatedb.ArtifactReferences(ctx, tx, d.artifact.ID)
	if d.shared = n > own; err != nil || d.shared {
		return err
	}
	d.placements, err = templatedb.ListPlacements(ctx, tx, d.artifact.ID)
	return err
}

// checkBlockers returns an error if the delete is blocked. force overrides an active job, but never
// a sandbox or snapshot.
func (d *deletion) checkBlockers(force bool) error {
	switch {
	case len(d.users) == maxListedUsers:
		return fault.New(fault.TemplateInUse, "template %s is used by at least %d sandboxes, including %s", d.id(), maxListedUsers, strings.Join(d.userIDs()[:20], ", "))
	case len(d.users)+len(d.snapshots) > 0:
		return fault.New(fault.TemplateInUse, "template %s is used by these sandboxes and snapshots: %s", d.id(), strings.Join(d.userIDs(), ", "))
	case d.foreign:
		return &fault.Error{Code: fault.TemplateInUse, Message: "template " + string(d.id()) + " is used by sandboxes or snapshots of other tenants", Remedy: "ask the operator, who can list and delete them"}
	case len(d.jobs) > 0 && !force:
		j := d.jobs[0]
		return &fault.Error{Code: fault.AttemptInProgress, Message: "template " + string(d.id()) + ": job " + string(j.ID) + " is " + roleapi.JobStatus[j.State], Remedy: "wait for the job, or cancel it with `paddock tpl delete --force`"}
	}
	return nil
}

func (d *deletion) userIDs() (ids []string) {
	for _, s := range d.users {
		ids = append(ids, string(s.ID))
	}
	for _, n := range d.snapshots {
		ids = append(ids, string(n.ID))
	}
	return ids
}

func (d *deletion) jobIDs() (ids []string) {
	for _, j := range d.jobs {
		ids = append(ids, string(j.ID))
	}
	return ids
}

func (d *deletion) response(req client.TemplateDeleteRequest) client.TemplateDeleteResponse {
	a := client.TemplateDeleteResponse{TemplateID: string(d.id()), ArtifactID: string(d.artifact.ID), Users: d.userIDs(), Jobs: d.jobIDs(), Outcome: client.DeleteDone}
	if !d.shared {
		a.FreedBytes = d.artifact.SizeBytes
	}
	if !req.DryRun {
		return a
	}
	a.Outcome = client.DeletePlanned
	a.Hosts = sortedHostIDs(d.placements)
	if err := d.checkBlockers(req.Force); err != nil {
		a.BlockedBy = fault.Of(err).Name
	}
	return a
}

// awaitDelete runs finishDelete in the background and waits for it up to a timeout. After that,
// this process or any master's sweep completes the delete.
func (svc *Service) awaitDelete(ctx context.Context, d deletion, sync bool) ([]client.PendingHost, error) {
	type outcome struct {
		pending []client.PendingHost
		err     error
	}
	ended := make(chan outcome, 1)
	svc.Tasks.Go(ctx, func(ctx context.Context) {
		pending, err := svc.finishDelete(ctx, d)
		ended <- outcome{pending, err}
	})
	wait := svc.Timings.DeleteWait
	if sync {
		wait = syncDeleteWait
	}
	select {
	case o := <-ended:
		return o.pending, o.err
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(wait):
	}
	pending, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]client.PendingHost, error) {
		return pendingHosts(ctx, tx, d.artifact.ID)
	})
	if err == nil && len(pending) == 0 {
		pending = []client.PendingHost{{Reason: "the delete is still being finalized"}}
	}
	return pending, err
}

// pendingHosts returns the hosts that still have a released artifact.
func pendingHosts(ctx context.Context, tx *store.Tx, id template.ArtifactID) ([]client.PendingHost, error) {
	a, err := templatedb.GetArtifact(ctx, tx, id)
	if errors.Is(err, fault.ArtifactNotFound) || err == nil && a.State != template.ArtifactCleanup {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	placements, err := templatedb.ListPlacements(ctx, tx, id)
	var list []client.PendingHost
	for _, p := range placements {
		list = append(list, client.PendingHost{NodeID: string(p.HostID)})
	}
	return list, err
}

// finishDelete cleans the hosts and purges the template. It is idempotent.
func (svc *Service) finishDelete(ctx context.Context, d deletion) ([]client.PendingHost, error) {
	if d.artifact.ID != "" && !d.shared {
		pending, done, err := svc.Cleaner.cleanArtifact(ctx, d.artifact.ID, cleanupLockWait)
		if err != nil || len(pending) > 0 {
			return pending, err
		}
		if !done {
			return []client.PendingHost{{Reason: "the artifact is locked by another operation"}}, nil
		}
	}
	if !d.published {
		return nil, nil
	}
	purged, err := svc.Cleaner.purgeTemplate(ctx, d.definition)
	if err == nil && !purged {
		return []client.PendingHost{{Reason: "the artifact was distributed again during its cleanup"}}, nil
	}
	return nil, err
}

func sortedHostIDs(placements []template.Placement) []string {
	var names []string
	for _, p := range placements {
		names = append(names, string(p.HostID))
	}
	slices.Sort(names)
	return names
}
