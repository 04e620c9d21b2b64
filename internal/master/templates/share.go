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

func (svc *Service) serveShare(w http.ResponseWriter, r *http.Request) {
	var req client.ShareRequest
	err := serve.ReadJSON(r, httpapi.MaxBodyBytes, &req)
	resp := client.TemplateResponse{Envelope: cubeapi.OK(httpapi.RequestID(r))}
	if err == nil {
		err = svc.DB.UpdateWithRetry(r.Context(), func(tx *store.Tx) error {
			d, err := setShared(r.Context(), tx, r.PathValue("template_id"), req.Shared)
			if err == nil {
				resp.Template, err = templateDetail(r.Context(), tx, d, false)
			}
			return err
		})
	}
	svc.nameOwners(r.Context(), &resp.Template)
	serve.Reply(w, r, resp, err)
}

// setShared shares a template or stops sharing it. The call is idempotent.
func setShared(ctx context.Context, tx *store.Tx, name string, shared bool) (template.Definition, error) {
	d, err := templateToChange(ctx, tx, name)
	if err != nil || d.Shared == shared {
		return d, err
	}
	action := audit.ActionTemplateUnshare
	if shared {
		if action = audit.ActionTemplateShare; !d.State.Usable() {
			return d, fault.New(fault.TemplateNotReady, "template %s is %s", d.ID, d.State)
		}
		if err := checkSharedAlias(ctx, tx, d, d.Alias); err != nil {
			return d, err
		}
	}
	if d, err = templatedb.SetShared(ctx, tx, d, shared); err != nil {
		return d, err
	}
	return d, audit.Record(audit.For(ctx, d.Tenant), tx, action, string(d.ID), "alias", d.Alias)
}

// checkSharedAlias rejects sharing d under an alias that a shared template of another tenant has.
func checkSharedAlias(ctx context.Context, tx *store.Tx, d template.Definition, alias string) error {
	other, found, err := templatedb.SharedByAlias(ctx, tx, alias)
	if err == nil && found && other.Tenant != d.Tenant {
		return &fault.Error{Code: fault.AliasTaken, Message: "the shared template " + string(other.ID) + " has the alias " + alias, Remedy: "unshare that template, or choose another alias"}
	}
	return err
}
