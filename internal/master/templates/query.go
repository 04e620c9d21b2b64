package templates

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// maxPageReads limits the queries made to fill one page.
const maxPageReads = 20

func parseFilter(r *http.Request) (f templatedb.Filter, err error) {
	q := r.URL.Query()
	f = templatedb.Filter{Tenant: httpapi.TenantFilter(r.Context()), InstanceType: q.Get("instance_type"), AliasPrefix: q.Get("alias"), Image: q.Get("image")}
	if len(f.InstanceType) > spec.MaxTypeLength || len(f.AliasPrefix) > spec.MaxTypeLength || len(f.Image) > maxImageRefLength {
		return f, fault.New(fault.InvalidInput, "instance_type, alias or image is too long")
	}
	if f.Search, err = httpapi.ParseText(q, "q"); err != nil {
		return f, err
	}
	f.NotImage = hiddenImage(f)
	f.Pulled = q.Get("pulled") == "true"
	if statuses := q.Get("status"); statuses != "" {
		for status := range strings.SplitSeq(statuses, ",") {
			s, err := roleapi.TemplateStatus.Parse(strings.ToUpper(strings.TrimSpace(status)))
			if err != nil {
				return f, err
			}
			f.States = append(f.States, s)
		}
	}
	return f, nil
}

// serveTemplates returns one template if template_id is set, and a page otherwise.
func (svc *Service) serveTemplates(w http.ResponseWriter, r *http.Request) {
	if name := r.URL.Query().Get("template_id"); name != "" {
		svc.serveTemplate(w, r, name)
		return
	}
	resp := client.TemplateListResponse{Envelope: httpapi.OK(r, "")}
	limit, after, err := httpapi.ParsePage(r)
	var f templatedb.Filter
	if err == nil {
		f, err = parseFilter(r)
	}
	if err == nil {
		err = svc.DB.View(r.Context(), func(tx *store.Tx) (err error) {
			resp.Data, resp.NextCursor, err = templatePage(r.Context(), tx, f, limit, after)
			return err
		})
	}
	page := make([]*client.Template, len(resp.Data))
	for i := range page {
		page[i] = &resp.Data[i]
	}
	svc.nameOwners(r.Context(), page...)
	serve.Reply(w, r, resp, err)
}

func (svc *Service) serveTemplate(w http.ResponseWriter, r *http.Request, name string) {
	resp := client.TemplateResponse{Envelope: httpapi.OK(r, "")}
	var request []byte
	err := svc.DB.View(r.Context(), func(tx *store.Tx) error {
		d, err := masterdb.Template(r.Context(), tx, name)
		if errors.Is(err, fault.TemplateNotFound) {
			j, found, jobErr := latestVisibleJob(r.Context(), tx, template.ID(name))
			if jobErr == nil && found {
				resp.Template = unpublishedView(j)
				return nil
			}
			return errors.Join(err, jobErr)
		}
		if err != nil {
			return err
		}
		if auth.PrincipalOf(r.Context()).Sees(d.Tenant) {
			request = d.Request
		}
		if j, err := visibleJob(r.Context(), tx, d.JobID); err == nil { // old jobs are purged
			resp.Warnings = jobWarnings(j)
		}
		v := r.URL.Query().Get("include_request")
		resp.Template, err = templateDetail(r.Context(), tx, d, v == "true" || v == "1")
		return err
	})
	svc.nameOwners(r.Context(), &resp.Template)
	resp.Warnings = append(resp.Warnings, svc.sizeWarnings(r.Context(), request)...)
	serve.Reply(w, r, resp, err)
}

// templatePage returns the templates after a cursor, newest first, followed by the unpublished
// ones, which exist only as jobs.
func templatePage(ctx context.Context, tx *store.Tx, f templatedb.Filter, limit int, after httpapi.Cursor) (page []client.Template, next string, err error) {
	page = []client.Template{}
	f.Limit = limit + 1
	if !after.Pending {
		f.After = after.Cursor
		list, err := templatedb.PageOfDefinitions(ctx, tx, f)
		if err != nil {
			return nil, "", err
		}
		if len(list) > limit {
			last := list[limit-1]
			list, next = list[:limit], httpapi.Cursor{Cursor: templatedb.Cursor{At: last.CreatedAt, ID: string(last.ID)}}.String()
		}
		if page, err = templateViews(ctx, tx, list); err != nil || next != "" {
			return page, next, err
		}
		after = httpapi.Cursor{}
	}
	f.After = after.Cursor
	for range maxPageReads {
		jobs, err := templatedb.PageOfPending(ctx, tx, f)
		if err != nil {
			return nil, "", err
		}
		for _, j := range jobs {
			if len(page) == limit {
				return page, httpapi.Cursor{Cursor: f.After, Pending: true}.OrFirst(), nil
			}
			f.After = templatedb.Cursor{At: j.CreatedAt, ID: string(j.ID)}
			if t := unpublishedView(j); f.InstanceType == "" || t.InstanceType == f.InstanceType {
				page = append(page, t)
			}
		}
		if len(jobs) < f.Limit {
			return page, "", nil
		}
	}
	return page, httpapi.Cursor{Cursor: f.After, Pending: true}.String(), nil
}

func (svc *Service) serveJob(r *http.Request) (resp client.JobResponse, err error) {
	id, err := svc.requestedJob(r)
	if err != nil {
		return resp, err
	}
	pull, cached := svc.cachedPull(r.Context(), template.JobID(id))
	var ready []byte // the job's request, once it has succeeded
	err = svc.DB.View(r.Context(), func(tx *store.Tx) error {
		j, err := visibleJob(r.Context(), tx, template.JobID(id))
		if err != nil {
			return err
		}
		if cached && isBuilding(j.State) && pull.DoneBytes >= j.Pull.DoneBytes {
			j.Pull = pull
		}
		resp.Job = jobView(j)
		if j.State == template.JobReady {
			ready = j.Request
		}
		if err := setQueuePosition(r.Context(), tx, j, resp.Job); err != nil {
			return err
		}
		d, err := templatedb.GetDefinition(r.Context(), tx, j.TemplateID)
		if err == nil {
			resp.Job.TemplateStatus = roleapi.TemplateStatus.WireName(d.State)
		} else if !errors.Is(err, fault.TemplateNotFound) {
			return err
		}
		a, err := templatedb.GetArtifact(r.Context(), tx, j.ArtifactID)
		if errors.Is(err, fault.ArtifactNotFound) {
			return nil
		}
		resp.Job.Artifact, resp.Job.ArtifactStatus = artifactView(a), roleapi.ArtifactStatus.WireName(a.State)
		return err
	})
	resp.Envelope = httpapi.OK(r, "", svc.sizeWarnings(r.Context(), ready)...)
	return resp, err
}

// requestedJob returns the job_id of the query, or the job that the caller's request_id created.
func (svc *Service) requestedJob(r *http.Request) (id string, err error) {
	id, request := r.URL.Query().Get("job_id"), r.URL.Query().Get("request_id")
	switch {
	case id != "":
		return id, nil
	case request == "":
		return "", fault.New(fault.InvalidInput, "job_id is required")
	}
	err = svc.DB.View(r.Context(), func(tx *store.Tx) error {
		j, found, err := templatedb.JobByRequest(r.Context(), tx, callerTenant(r.Context()), request, template.OpCreate)
		if id = string(j.ID); err == nil && !found {
			err = fault.New(fault.JobNotFound, "the job of request %.128q", request)
		}
		return err
	})
	return id, err
}

// setQueuePosition fills in the position of a job that waits for a builder.
func setQueuePosition(ctx context.Context, tx *store.Tx, j template.Job, view *client.Job) (err error) {
	if j.State != template.JobQueued || !j.NeedsBuilder() {
		return nil
	}
	view.QueuePosition, view.QueueLength, err = templatedb.QueuePosition(ctx, tx, j)
	return err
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

func (svc *Service) serveBuildStatus(r *http.Request) (client.BuildStatusResponse, error) {
	j, err := svc.readVisibleJob(r.Context(), r.PathValue("build_id"))
	resp := client.BuildStatusResponse{Envelope: httpapi.OK(r, ""), BuildID: string(j.ID), TemplateID: string(j.TemplateID), AttemptNo: j.AttemptNo, RetryOfJobID: string(j.RetryOf), Status: "building", Progress: j.Progress, Message: j.Error}
	switch j.State {
	case template.JobReady:
		resp.Status = "ready"
	case template.JobFailed:
		resp.Status = "error"
	}
	resp.Message = cmp.Or(resp.Message, roleapi.Phases.WireName(j.Phase))
	return resp, err
}
