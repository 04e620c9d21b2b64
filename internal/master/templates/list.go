package templates

import (
	"context"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

// maxPageReads limits the queries made to fill one page.
const maxPageReads = 20

func parseFilter(r *http.Request) (f templatedb.Filter, err error) {
	q := r.URL.Query()
	f = templatedb.Filter{InstanceType: q.Get("instance_type"), AliasPrefix: q.Get("alias"), Image: q.Get("image")}
	if len(f.InstanceType) > spec.MaxTypeLength || len(f.AliasPrefix) > spec.MaxTypeLength || len(f.Image) > maxImageRefLength {
		return f, fault.New(fault.InvalidInput, "instance_type, alias or image is too long")
	}
	if words := q.Get("status"); words != "" {
		for word := range strings.SplitSeq(words, ",") {
			s, err := cubeapi.TemplateStatus.Of(strings.ToUpper(strings.TrimSpace(word)))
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
	answer := cubeapi.TemplateListAnswer{Envelope: cubeapi.OK(httpapi.RequestID(r))}
	limit, after, err := httpapi.ParsePage(r)
	var f templatedb.Filter
	if err == nil {
		f, err = parseFilter(r)
	}
	if err == nil {
		err = svc.DB.View(r.Context(), func(tx *store.Tx) (err error) {
			answer.Data, answer.NextCursor, err = templatePage(r.Context(), tx, f, limit, after)
			return err
		})
	}
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	serve.WriteJSON(w, http.StatusOK, answer)
}

// templatePage returns the templates after a cursor, newest first, followed by the unpublished
// ones, which exist only as jobs.
func templatePage(ctx context.Context, tx *store.Tx, f templatedb.Filter, limit int, after httpapi.Cursor) (page []cubeapi.Template, next string, err error) {
	page = []cubeapi.Template{}
	f.Limit = limit + 1
	if !after.Pending {
		f.After = after.Place
		list, err := templatedb.PageOfDefinitions(ctx, tx, f)
		if err != nil {
			return nil, "", err
		}
		if len(list) > limit {
			last := list[limit-1]
			list, next = list[:limit], httpapi.Cursor{Place: templatedb.Place{At: last.CreatedAt, ID: string(last.ID)}}.String()
		}
		if page, err = templateViews(ctx, tx, list); err != nil || next != "" {
			return page, next, err
		}
		after = httpapi.Cursor{}
	}
	f.After = after.Place
	for range maxPageReads {
		jobs, err := templatedb.PageOfPending(ctx, tx, f)
		if err != nil {
			return nil, "", err
		}
		for _, j := range jobs {
			if len(page) == limit {
				return page, httpapi.Cursor{Place: f.After, Pending: true}.OrFirst(), nil
			}
			f.After = templatedb.Place{At: j.CreatedAt, ID: string(j.ID)}
			if t := unpublishedView(j); f.InstanceType == "" || t.InstanceType == f.InstanceType {
				page = append(page, t)
			}
		}
		if len(jobs) < f.Limit {
			return page, "", nil
		}
	}
	return page, httpapi.Cursor{Place: f.After, Pending: true}.String(), nil
}

func templateViews(ctx context.Context, tx *store.Tx, list []template.Definition) ([]cubeapi.Template, error) {
	ids := make([]template.ArtifactID, 0, len(list))
	for _, d := range list {
		ids = append(ids, d.ArtifactID)
	}
	backends, err := templatedb.Backends(ctx, tx, ids)
	page := make([]cubeapi.Template, 0, len(list))
	for _, d := range list {
		t := templateView(d)
		t.Backend = backends[d.ArtifactID]
		page = append(page, t)
	}
	return page, err
}
