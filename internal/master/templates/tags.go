package templates

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const maxTagsOfTemplate = 1000 // for each tenant

// TagRoutes returns the routes of template tags.
func (svc *Service) TagRoutes() []httpapi.Route {
	route := func(method, summary string, access httpapi.Access, change tagChange) httpapi.Route {
		op := openapi.Operation{Method: method, Path: "/cube/template/tags", Tag: "templates", Summary: summary, Out: openapi.JSON(client.TagListResponse{}), Security: httpapi.AuthAPIKey}
		if change == nil {
			op.Params = []openapi.Param{httpapi.Required("name")}
		} else {
			op.In = openapi.JSON(client.TagRequest{})
		}
		return httpapi.Route{Operation: op, Access: access, Handler: func(w http.ResponseWriter, r *http.Request) { svc.serveTags(w, r, change) }}
	}
	return []httpapi.Route{
		route("GET", "Lists the tags of a name.", httpapi.Read, nil),
		route("PUT", "Makes NAME:TAG refer to a template, for each of the tags.", httpapi.Write, assignTags),
		route("DELETE", "Removes tags; their templates remain.", httpapi.Write, removeTags),
	}
}

type tagChange func(context.Context, *store.Tx, client.TagRequest) error

// serveTags applies change, if there is one, and returns the tags of the name.
func (svc *Service) serveTags(w http.ResponseWriter, r *http.Request, change tagChange) {
	ctx, transact := r.Context(), svc.DB.View
	req := client.TagRequest{Name: r.URL.Query().Get("name")}
	var err error
	if change != nil {
		transact = svc.DB.UpdateWithRetry
		if err = httpapi.Strict.OrAbsent().Read(r.Body, &req); err == nil && len(req.Tags) == 0 {
			err = fault.New(fault.InvalidInput, "tags is empty")
		}
	}
	resp := client.TagListResponse{Envelope: httpapi.OK(r, "")}
	if err = cmp.Or(err, template.CheckTags(req.Name, req.Tags)); err == nil {
		err = transact(ctx, func(tx *store.Tx) error {
			if change != nil {
				if err := change(ctx, tx, req); err != nil {
					return err
				}
			}
			tags, err := templatedb.ListTags(ctx, tx, callerTenant(ctx), req.Name)
			resp.Data = make([]client.TemplateTag, len(tags))
			for i, t := range tags {
				resp.Data[i] = client.TemplateTag{Name: t.Name, Tag: t.Tag, TemplateID: string(t.TemplateID), CreatedAt: httpapi.Timestamp(t.CreatedAt)}
			}
			return err
		})
	}
	serve.Reply(w, r, resp, err)
}

func assignTags(ctx context.Context, tx *store.Tx, req client.TagRequest) error {
	id, published, err := tagTarget(ctx, tx, req.TemplateID)
	if err != nil {
		return err
	}
	tenant := callerTenant(ctx)
	for _, tag := range req.Tags {
		if err := templatedb.AddTag(ctx, tx, templatedb.Tag{Tenant: tenant, Name: req.Name, Tag: tag, TemplateID: id}); err != nil {
			return err
		}
	}
	all, err := templatedb.TagsOf(ctx, tx, id)
	own := 0
	for _, t := range all {
		if t.Tenant == tenant {
			own++
		}
	}
	if own > maxTagsOfTemplate {
		return fault.New(fault.InvalidInput, "template %s would have more than %d tags", id, maxTagsOfTemplate)
	}
	if err == nil && published {
		err = templatedb.ActivateTags(ctx, tx, id)
	}
	return errors.Join(err, audit.Record(ctx, tx, audit.ActionTagSet, string(id), "name", req.Name, "tags", strings.Join(req.Tags, " ")))
}

// tagTarget resolves a usable template, or one that so far exists only as a job.
func tagTarget(ctx context.Context, tx *store.Tx, name string) (id template.ID, published bool, err error) {
	d, err := masterdb.Template(ctx, tx, name)
	if errors.Is(err, fault.TemplateNotFound) {
		j, found, jobErr := latestVisibleJob(ctx, tx, template.ID(name))
		if jobErr != nil || !found {
			return "", false, cmp.Or(jobErr, err)
		}
		return j.TemplateID, false, nil
	}
	if err == nil && !d.State.Usable() {
		err = fault.New(fault.TemplateNotReady, "template %s is %s", d.ID, d.State)
	}
	return d.ID, true, err
}

func removeTags(ctx context.Context, tx *store.Tx, req client.TagRequest) error {
	var removed []string
	for _, tag := range req.Tags {
		found, err := templatedb.RemoveTag(ctx, tx, templatedb.Tag{Tenant: callerTenant(ctx), Name: req.Name, Tag: tag})
		if err != nil {
			return err
		}
		if found {
			removed = append(removed, tag)
		}
	}
	if len(removed) == 0 {
		return nil
	}
	return audit.Record(ctx, tx, audit.ActionTagRemove, req.Name, "tags", strings.Join(removed, " "))
}
