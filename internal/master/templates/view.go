package templates

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

func jobView(j template.Job) *cubeapi.Job {
	began := map[string]int64{}
	for p, t := range j.PhaseTimes {
		began[cubeapi.Phases.Word(p)] = t.UnixMilli()
	}
	k, _ := spec.DecodeTemplate(j.Request) // an undecodable request must not hide its job
	return &cubeapi.Job{
		Resources: templateSizes(k.FromImageRequest), Warnings: jobWarnings(j),
		JobID: string(j.ID), TemplateID: string(j.TemplateID), RequestID: j.RequestID, AttemptNo: j.AttemptNo, RetryOfJobID: string(j.RetryOf), Operation: cubeapi.Operations.Word(j.Operation),
		RedoMode: cubeapi.RedoModes.Word(j.Plan.RedoMode), RedoScope: j.Plan.Scope, ResumePhase: cubeapi.Phases.Word(j.Plan.ResumePhase),
		ArtifactID: string(j.ArtifactID), SpecFingerprint: j.Spec, Priority: j.Priority, Status: cubeapi.JobStatus[j.State], Phase: cubeapi.Phases.Word(j.Phase), Progress: j.Progress, ErrorMessage: j.Error, ErrorCode: j.ErrorCode,
		ExpectedNodeCount: j.Expected, ReadyNodeCount: j.Ready, FailedNodeCount: j.Failed, Alias: j.Alias, SourceImageRef: j.ImageRef, SourceImageDigest: j.Digest,
		PullTotalBytes: j.Pull.TotalBytes, PullDoneBytes: j.Pull.DoneBytes, PullTotalLayers: j.Pull.TotalLayers, PullDoneLayers: j.Pull.DoneLayers, PullBytesPerSecond: j.Pull.BytesPerSecond,
		PhaseStartedMS: began, CreatedAt: httpapi.Timestamp(j.CreatedAt), UpdatedAt: httpapi.Timestamp(j.ChangedAt),
	}
}

func artifactView(a template.Artifact) *cubeapi.Artifact {
	return &cubeapi.Artifact{ArtifactID: string(a.ID), ContentKey: a.ContentKey, SourceImageRef: a.ImageRef, SourceImageDigest: a.Digest, Ext4SHA256: a.SHA256, Ext4SizeBytes: a.SizeBytes, Status: cubeapi.ArtifactStatus.Word(a.State), LastError: a.Error}
}

func templateView(d template.Definition) cubeapi.Template {
	info := d.ImageRef
	if d.Digest != "" {
		info += "@" + d.Digest
	}
	k, _ := spec.DecodeTemplate(d.Request) // an undecodable request must not hide its template
	return cubeapi.Template{
		TemplateID: string(d.ID), Alias: d.Alias, DisplayName: d.Alias, InstanceType: d.InstanceType, Version: "v2", Status: cubeapi.TemplateStatus.Word(d.State), LastError: d.Error,
		ArtifactID: string(d.ArtifactID), CreatedAt: httpapi.Timestamp(d.CreatedAt), ImageInfo: info, JobID: string(d.JobID), Driver: k.Driver, Resources: templateSizes(k.FromImageRequest),
	}
}

// unpublishedView describes a template that exists only as a running or failed job.
func unpublishedView(j template.Job) cubeapi.Template {
	d := template.Definition{ID: j.TemplateID, State: template.Creating, ArtifactID: j.ArtifactID, JobID: j.ID, ImageRef: j.ImageRef, Digest: j.Digest, CreatedAt: j.CreatedAt}
	if !j.State.Active() {
		d.State, d.Error = template.Failed, j.Error
	}
	if k, err := spec.DecodeTemplate(j.Request); err == nil {
		d.InstanceType, d.Request = k.InstanceType, j.Request
	}
	return templateView(d)
}

func (svc *Service) respondJob(w http.ResponseWriter, r *http.Request, id string, j template.Job, err error, warnings ...string) {
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	answer := cubeapi.JobAnswer{Envelope: cubeapi.OK(httpapi.ResponseID(r, id)), Job: jobView(j)}
	answer.Warnings = append(warnings, svc.sizeWarnings(r.Context(), j.Request)...)
	serve.WriteJSON(w, http.StatusOK, answer)
}

func (svc *Service) serveJob(w http.ResponseWriter, r *http.Request) {
	id := r.URL.Query().Get("job_id")
	if id == "" {
		serve.WriteError(w, r, fault.New(fault.InvalidInput, "job_id is required"))
		return
	}
	answer := cubeapi.JobAnswer{Envelope: cubeapi.OK(httpapi.RequestID(r))}
	pull, sooner := svc.cachedPull(r.Context(), template.JobID(id))
	var ready []byte // the job's request, once it has succeeded
	err := svc.DB.View(r.Context(), func(tx *store.Tx) error {
		j, err := templatedb.GetJob(r.Context(), tx, template.JobID(id))
		if err != nil {
			return err
		}
		if sooner && isBuilding(j.State) && pull.DoneBytes >= j.Pull.DoneBytes {
			j.Pull = pull
		}
		answer.Job = jobView(j)
		if j.State == template.JobReady {
			ready = j.Request
		}
		if err := setQueuePosition(r.Context(), tx, j, answer.Job); err != nil {
			return err
		}
		d, err := templatedb.GetDefinition(r.Context(), tx, j.TemplateID)
		if err == nil {
			answer.Job.TemplateStatus = cubeapi.TemplateStatus.Word(d.State)
		} else if !errors.Is(err, fault.TemplateNotFound) {
			return err
		}
		a, err := templatedb.GetArtifact(r.Context(), tx, j.ArtifactID)
		if errors.Is(err, fault.ArtifactNotFound) {
			return nil
		}
		answer.Job.Artifact, answer.Job.ArtifactStatus = artifactView(a), cubeapi.ArtifactStatus.Word(a.State)
		return err
	})
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	answer.Warnings = svc.sizeWarnings(r.Context(), ready)
	serve.WriteJSON(w, http.StatusOK, answer)
}

// cachedPull returns a job's pull progress from the cache. A cache failure is only logged, because
// the job's row has the last reported progress.
func (svc *Service) cachedPull(ctx context.Context, id template.JobID) (template.Pull, bool) {
	if svc.Progress == nil {
		return template.Pull{}, false
	}
	p, ok, err := svc.Progress.Get(ctx, id)
	if err != nil && ctx.Err() == nil {
		svc.Log.DebugContext(ctx, "failed to read the progress cache", slog.String("error", err.Error()))
	}
	return p, ok && err == nil
}

func (svc *Service) serveBuildStatus(w http.ResponseWriter, r *http.Request) {
	j, err := svc.DB.Job(r.Context(), template.JobID(r.PathValue("build_id")))
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	answer := cubeapi.BuildStatusAnswer{Envelope: cubeapi.OK(httpapi.RequestID(r)), BuildID: string(j.ID), TemplateID: string(j.TemplateID), AttemptNo: j.AttemptNo, RetryOfJobID: string(j.RetryOf), Status: "building", Progress: j.Progress, Message: j.Error}
	switch j.State {
	case template.JobReady:
		answer.Status = "ready"
	case template.JobFailed:
		answer.Status = "error"
	}
	if answer.Message == "" {
		answer.Message = cubeapi.Phases.Word(j.Phase)
	}
	serve.WriteJSON(w, http.StatusOK, answer)
}

func (svc *Service) serveTemplate(w http.ResponseWriter, r *http.Request, name string) {
	answer := cubeapi.TemplateAnswer{Envelope: cubeapi.OK(httpapi.RequestID(r))}
	var request []byte
	err := svc.DB.View(r.Context(), func(tx *store.Tx) error {
		d, err := templatedb.Resolve(r.Context(), tx, name)
		if errors.Is(err, fault.TemplateNotFound) {
			j, found, late := templatedb.LatestJob(r.Context(), tx, template.ID(name))
			if late == nil && found {
				answer.Template = unpublishedView(j)
				return nil
			}
			return errors.Join(err, late)
		}
		if err != nil {
			return err
		}
		request = d.Request
		if j, err := templatedb.GetJob(r.Context(), tx, d.JobID); err == nil { // old jobs are purged
			answer.Warnings = jobWarnings(j)
		}
		v := r.URL.Query().Get("include_request")
		answer.Template, err = templateDetail(r.Context(), tx, d, v == "true" || v == "1")
		return err
	})
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	answer.Warnings = append(answer.Warnings, svc.sizeWarnings(r.Context(), request)...)
	serve.WriteJSON(w, http.StatusOK, answer)
}

// templateDetail describes a template with its replicas.
func templateDetail(ctx context.Context, tx *store.Tx, d template.Definition, request bool) (cubeapi.Template, error) {
	page, err := templateViews(ctx, tx, []template.Definition{d})
	if err != nil {
		return cubeapi.Template{}, err
	}
	t := page[0]
	if request {
		t.CreateRequest = rawJSON(d.Request)
	}
	if d.State == template.Deleting {
		if t.PendingHosts, err = pendingHosts(ctx, tx, d.ArtifactID); err != nil {
			return t, err
		}
	}
	list, err := templatedb.ListReplicas(ctx, tx, d.ID)
	for _, p := range list {
		shown := cubeapi.Replica{NodeID: string(p.HostID), Status: cubeapi.ReplicaStatus(p.State), Phase: cubeapi.ReplicaPhaseOf(p), ArtifactID: string(p.ArtifactID), LastJobID: string(p.JobID), LastErrorPhase: cubeapi.ReplicaErrorPhase(p), CleanupRequired: p.State != template.ReplicaReady, ErrorMessage: p.Error}
		f, unknown := sandboxdb.GetHost(ctx, tx, p.HostID)
		if unknown != nil && !errors.Is(unknown, fault.HostUnknown) {
			return t, unknown
		}
		shown.NodeIP, shown.InstanceType = f.IP, f.InstanceType
		t.Replicas = append(t.Replicas, shown)
	}
	return t, err
}

type rawJSON []byte

func (j rawJSON) MarshalJSON() ([]byte, error) { return j, nil }

func (svc *Service) serveArtifact(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	id := q.Get("artifact_id")
	if id == "" {
		serve.WriteError(w, r, fault.New(fault.InvalidInput, "artifact_id is required"))
		return
	}
	answer := cubeapi.JobAnswer{Envelope: cubeapi.OK(httpapi.RequestID(r))}
	err := svc.DB.View(r.Context(), func(tx *store.Tx) error {
		a, err := templatedb.GetArtifact(r.Context(), tx, template.ArtifactID(id))
		if err == nil && q.Get("link") == "true" {
			answer.Download, err = svc.Distributor.downloadLink(a, tx.Now)
		}
		answer.Job = &cubeapi.Job{ArtifactID: id, ArtifactStatus: cubeapi.ArtifactStatus.Word(a.State), Artifact: artifactView(a)}
		return err
	})
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	serve.WriteJSON(w, http.StatusOK, answer)
}

const receiptTimeout = 2 * time.Minute

// serveReceipt relays a template's build receipt from the template center.
func (svc *Service) serveReceipt(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), receiptTimeout)
	defer cancel()
	receipt, err := svc.receipt(ctx, r.PathValue("template_id"))
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	defer receipt.Close()
	w.Header().Set("Content-Type", "application/json")
	if _, err := io.Copy(w, receipt); err != nil {
		panic(http.ErrAbortHandler) // a truncated receipt must not look complete
	}
}

func (svc *Service) receipt(ctx context.Context, name string) (io.ReadCloser, error) {
	var d template.Definition
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		d, err = templatedb.Resolve(ctx, tx, name)
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case d.ArtifactID == "":
		return nil, fault.New(fault.TemplateNotReady, "template %s is %s", d.ID, d.State)
	}
	return svc.Center.Receipt(ctx, string(d.ArtifactID))
}
