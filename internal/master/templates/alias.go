package templates

import (
	"context"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

func (svc *Service) serveAlias(w http.ResponseWriter, r *http.Request) {
	var req client.AliasRequest
	err := serve.ReadOptionalJSON(r, httpapi.MaxBodyBytes, &req) // an empty body clears the alias, like null
	if err == nil && req.Alias != "" {
		err = template.CheckAlias(req.Alias)
	}
	resp := client.TemplateResponse{Envelope: cubeapi.OK(httpapi.RequestID(r))}
	if err == nil {
		err = svc.DB.UpdateWithRetry(r.Context(), func(tx *store.Tx) error {
			d, err := setAlias(r.Context(), tx, r.PathValue("template_id"), req.Alias)
			if err != nil {
				return err
			}
			resp.Template, err = templateDetail(r.Context(), tx, d, false)
			return err
		})
	}
	svc.nameOwners(r.Context(), &resp.Template)
	serve.Reply(w, r, resp, err)
}

// setAlias sets or clears a template's alias, taking it from another template if necessary. Only a
// usable template can claim one. The call is idempotent.
func setAlias(ctx context.Context, tx *store.Tx, name, alias string) (template.Definition, error) {
	d, err := templateToChange(ctx, tx, name)
	if err != nil {
		return d, err
	}
	if alias != "" && !d.State.Usable() || d.State == template.Deleting {
		return d, fault.New(fault.TemplateNotReady, "template %s is %s", d.ID, d.State)
	}
	if err := checkAliasMove(ctx, tx, alias); err != nil {
		return d, err
	}
	if d.Shared {
		if err := checkSharedAlias(ctx, tx, d, alias); err != nil {
			return d, err
		}
	}
	if alias == d.Alias {
		if alias != "" { // renew the claim, so that a job submitted earlier cannot take the alias
			d, _, err = templatedb.ClaimAlias(ctx, tx, d, alias, tx.Now)
		}
		return d, err
	}
	action, before, from := audit.ActionAliasSet, d.Alias, template.ID("")
	if alias == "" {
		action = audit.ActionAliasClear
		d, err = templatedb.ClearAlias(ctx, tx, d)
	} else if d, from, err = templatedb.ClaimAlias(ctx, tx, d, alias, tx.Now); from != "" {
		action = audit.ActionAliasMove
	}
	if err != nil {
		return d, err
	}
	return d, audit.Record(audit.For(ctx, d.Tenant), tx, action, string(d.ID), "alias", alias, "before", before, "from", string(from))
}
