package overview

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

func (svc Service) serveLookup(r *http.Request) (client.LookupResponse, error) {
	resp := client.LookupResponse{Envelope: httpapi.OK(r, ""), Data: []client.LookupMatch{}}
	text, err := httpapi.ParseText(r.URL.Query(), "q")
	switch {
	case err != nil:
	case text == "":
		err = fault.New(fault.InvalidInput, "q is missing")
	case !strings.ContainsFunc(text, func(r rune) bool { return r > '~' }): // IDs and names are ASCII, as are MySQL's columns for them
		resp.Data, err = store.Read(r.Context(), svc.DB, func(tx *store.Tx) ([]client.LookupMatch, error) { return svc.lookup(r.Context(), tx, text) })
	}
	return resp, err
}

// matches collects the results of the reads of a lookup.
type matches struct {
	list []client.LookupMatch
	err  error
}

// add keeps m if its read succeeded and the caller may see it. A missing object is no error.
func (all *matches) add(err error, visible bool, m client.LookupMatch) {
	switch {
	case err == nil && visible:
		all.list = append(all.list, m)
	case err != nil && fault.Of(err).HTTPStatus() >= http.StatusInternalServerError:
		all.err = errors.Join(all.err, err)
	}
}

// lookup reads one row of each kind by its key.
func (svc Service) lookup(ctx context.Context, tx *store.Tx, text string) ([]client.LookupMatch, error) {
	p, all := auth.PrincipalOf(ctx), matches{list: []client.LookupMatch{}}

	s, err := masterdb.FindSandbox(ctx, tx, text)
	all.add(err, p.Sees(s.Tenant), client.LookupMatch{Kind: "sandbox", ID: string(s.ID), Name: s.Name})

	d, err := masterdb.Template(ctx, tx, text)
	all.add(err, true, client.LookupMatch{Kind: "template", ID: string(d.ID), Name: d.Alias})
	if errors.Is(err, fault.TemplateNotFound) { // until its build succeeds, a template exists only as a job
		j, found, err := templatedb.LatestJob(ctx, tx, template.ID(text))
		all.add(err, found && p.Sees(j.Tenant), client.LookupMatch{Kind: "template", ID: text, Name: j.Alias})
	}

	j, err := templatedb.GetJob(ctx, tx, template.JobID(text))
	all.add(err, p.Sees(j.Tenant), client.LookupMatch{Kind: "job", ID: text, ParentID: string(j.TemplateID)})

	var n sandbox.Snapshot
	snapshotID, err := masterdb.SnapshotID(ctx, tx, text)
	if err == nil {
		n, err = sandboxdb.GetSnapshot(ctx, tx, snapshotID)
	}
	all.add(err, p.Sees(n.Tenant) && n.State != sandbox.SnapGone, client.LookupMatch{Kind: "snapshot", ID: string(n.ID), Name: n.Name, ParentID: string(n.SandboxID)})

	_, err = sandboxdb.GetVolume(ctx, tx, p.Tenant, text)
	all.add(err, true, client.LookupMatch{Kind: "volume", ID: text, Name: text})

	owner := svc.DB.Operator.OwnerOf(text)
	t, err := svc.DB.TenantOf(ctx, tx, owner)
	all.add(err, p.Sees(owner) && !t.Deleted, client.LookupMatch{Kind: "tenant", ID: string(t.ID), Name: t.Slug})

	if p.IsOperator() {
		_, err = sandboxdb.GetHost(ctx, tx, host.ID(text))
		all.add(err, true, client.LookupMatch{Kind: "host", ID: text})
		k, err := tenantdb.GetKey(ctx, tx, text)
		all.add(err, true, client.LookupMatch{Kind: "key", ID: text, Name: k.Name})
	}
	return all.list, all.err
}
