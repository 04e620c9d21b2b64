package lifecycle

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// parseFilter reads the filter of a list request. Without limit and cursor, the list is bounded
// only by masterdb.ListLimit.
func parseFilter(r *http.Request) (f sandboxdb.Filter, name string, err error) {
	q := r.URL.Query()
	f = sandboxdb.Filter{States: masterdb.LiveStates, HostID: host.ID(q.Get("host_id")), Limit: masterdb.ListLimit}
	if q.Get("all") == "true" {
		f.States = nil
	}
	if given := q["state"]; len(given) > 0 {
		f.States = nil
		for _, words := range given {
			for word := range strings.SplitSeq(words, ",") {
				s, err := roleapi.SandboxStatus.Parse(strings.ToUpper(strings.TrimSpace(word)))
				if err != nil {
					return f, "", err
				}
				f.States = append(f.States, s)
			}
		}
	}
	if f.IdleAsRunning, err = httpapi.ParseBool(q, "idle_as_running"); err != nil {
		return f, "", err
	}
	for _, pair := range q["label"] {
		k, v, ok := strings.Cut(pair, "=")
		if !ok || k == "" {
			return f, "", fault.New(fault.InvalidInput, "label %.64q: must be key=value", pair)
		}
		if f.Labels == nil {
			f.Labels = map[string]string{}
		}
		if had, twice := f.Labels[k]; twice && had != v {
			return f, "", fault.New(fault.InvalidInput, "label %.64q is given twice with different values", k)
		}
		f.Labels[k] = v
	}
	if len(f.Labels) > spec.MaxAnnotations {
		return f, "", fault.New(fault.InvalidInput, "%d labels; the limit is %d", len(f.Labels), spec.MaxAnnotations)
	}
	if q.Get("limit") != "" || q.Get("cursor") != "" {
		if f.Limit, err = httpapi.ParseLimit(r); err != nil {
			return f, "", err
		}
	}
	if given := q.Get("cursor"); given != "" {
		if !httpapi.DecodeCursor(given, &f.After) || f.After.ID == "" || f.After.At.IsZero() {
			return f, "", httpapi.ErrCursor
		}
	}
	if f.Search, err = httpapi.ParseText(q, "q"); err != nil {
		return f, "", err
	}
	return f, q.Get("template_id"), parseOrder(q, &f)
}

// parseOrder reads the direction of a list and its earliest creation time.
func parseOrder(q url.Values, f *sandboxdb.Filter) (err error) {
	order := q.Get("order")
	f.Ascending = order == "asc"
	if order != "" && order != "asc" && order != "desc" {
		return fault.New(fault.InvalidInput, "order %.20q: must be asc or desc", order)
	}
	f.CreatedSince, err = httpapi.ParseTime(q, "created_since")
	return err
}

// cursorAfter returns the cursor of the page that follows s.
func cursorAfter(s sandbox.Sandbox) string {
	return httpapi.EncodeCursor(sandboxdb.Cursor{At: s.CreatedAt, ID: s.ID})
}

// serveList returns a page of sandboxes, ordered by creation so that a cursor stays valid while
// others are created and deleted.
func (svc *Service) serveList(r *http.Request) (client.SandboxListResponse, error) {
	resp := client.SandboxListResponse{Envelope: httpapi.OK(r, ""), Data: []client.Sandbox{}}
	f, name, err := parseFilter(r)
	if err != nil {
		return resp, err
	}
	f.Owners = svc.DB.Owners(r.URL.Query().Get("tenant"))
	var page []sandbox.Sandbox
	var stored map[string]sandbox.Copy
	err = svc.DB.View(r.Context(), func(tx *store.Tx) (err error) {
		var possible bool
		if r.URL.Query().Get("count") == "true" {
			resp.Total = new(int64)
		}
		if f.TemplateID, possible, err = filteredTemplate(r.Context(), tx, name); !possible {
			return err
		}
		page, resp.Next, resp.Partial, err = svc.sandboxPage(r.Context(), tx, f)
		if err == nil {
			stored, err = copies.Of(r.Context(), tx, page)
		}
		if err == nil && resp.Total != nil {
			*resp.Total, err = sandboxdb.CountSandboxes(r.Context(), tx, f)
		}
		return err
	})
	nameOf := svc.DB.TenantNamer(r.Context())
	for _, s := range page {
		view := sandboxView(s, nameOf(s.Tenant))
		view.Durable = copies.View(stored[string(s.ID)])
		view.Unreachable = s.State != sandbox.Terminated && slices.Contains(resp.Partial, string(s.HostID))
		resp.Data = append(resp.Data, view)
	}
	return resp, err
}

// filteredTemplate returns the ID that a list's template_id means. An ID also matches a deleted
// template; an alias does not. possible is false if no sandbox can match.
func filteredTemplate(ctx context.Context, tx *store.Tx, name string) (id template.ID, possible bool, err error) {
	if name == "" {
		return "", true, nil
	}
	d, err := masterdb.Template(ctx, tx, name)
	switch {
	case err != nil && !errors.Is(err, fault.TemplateNotFound) && !errors.Is(err, fault.TemplateNotReady):
		return "", false, err
	case d.ID != "":
		return d.ID, true, nil
	}
	return template.ID(name), template.CheckID(name) == nil && strings.HasPrefix(name, template.IDPrefix), nil
}

func (svc *Service) sandboxPage(
	ctx context.Context, tx *store.Tx, f sandboxdb.Filter,
) (page []sandbox.Sandbox, next string, partial []string, err error) {
	silent, err := sandboxdb.SilentHosts(ctx, tx, tx.Now.Add(-svc.HostStaleAfter))
	if err != nil {
		return nil, "", nil, err
	}
	limit := f.Limit
	f.Limit++
	list, err := sandboxdb.PageSandboxes(ctx, tx, f)
	if len(list) > limit {
		list, next = list[:limit], cursorAfter(list[limit-1])
	}
	return list, next, staleHosts(silent, list), err
}

// staleHosts returns the hosts of list that have no recent heartbeat. Their sandboxes are shown as
// last recorded.
func staleHosts(silent map[host.ID]time.Time, list []sandbox.Sandbox) (names []string) {
	for _, s := range list {
		if _, stale := silent[s.HostID]; stale && s.State != sandbox.Terminated {
			names = append(names, string(s.HostID))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
