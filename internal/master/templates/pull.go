package templates

import (
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// servePull builds the template of an image, unless it exists.
func (svc *Service) servePull(r *http.Request, req client.PullRequest) (client.TemplateResponse, error) {
	ctx, stop := serve.UntilShutdown(r.Context())
	defer stop()
	id, err := svc.ImageTemplate(ctx, spec.Image{Reference: req.Image, Username: req.RegistryUsername, Password: req.RegistryPassword})
	if err != nil && ctx.Err() != nil && r.Context().Err() == nil {
		err = fault.New(fault.ServerStopping, "the master stopped during the pull of %.200q", req.Image)
	}
	if err != nil {
		return client.TemplateResponse{}, err
	}
	resp, err := svc.touchPulled(r, id)
	resp.Envelope = httpapi.OK(r, req.RequestID)
	return resp, err
}

// touchPulled records a use, which also makes the template the one that its image's name stands for.
func (svc *Service) touchPulled(r *http.Request, id template.ID) (client.TemplateResponse, error) {
	return svc.changeTemplate(r, func(tx *store.Tx) (template.Definition, error) {
		if err := templatedb.TouchImageTemplate(r.Context(), tx, id); err != nil {
			return template.Definition{}, err
		}
		d, err := templatedb.GetDefinition(r.Context(), tx, id)
		if err == nil {
			err = templatedb.IndexImageName(r.Context(), tx, d)
		}
		return d, err
	})
}

// servePulled returns the template that an image's name stands for.
func (svc *Service) servePulled(r *http.Request) (resp client.TemplateResponse, err error) {
	ctx, image := r.Context(), r.URL.Query().Get("image")
	if image == "" || len(image) > maxImageRefLength || !spec.IsName(image) {
		return resp, fault.New(fault.InvalidInput, "image must be text of 1 to %d bytes", maxImageRefLength)
	}
	var id template.ID
	var unused time.Duration
	err = svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		var used time.Time
		if id, used, err = templatedb.FindPulledTemplate(ctx, tx, callerTenant(ctx), image); err != nil {
			return err
		}
		if id == "" {
			return &fault.Error{Code: fault.ImageNotFound, Message: "image " + image + " has not been pulled", Remedy: "pull it first"}
		}
		unused = tx.Now.Sub(used)
		d, err := templatedb.GetDefinition(ctx, tx, id)
		if err == nil {
			resp.Template, err = templateDetail(ctx, tx, d, false)
		}
		return err
	})
	if err == nil && unused > imageTouchInterval {
		return svc.touchPulled(r, id)
	}
	svc.nameOwners(ctx, &resp.Template)
	resp.Envelope = httpapi.OK(r, "")
	return resp, err
}
