package templates

import (
	"context"
	"net/http"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

func (svc *Service) serveGetUpload(r *http.Request) (resp client.UploadResponse, err error) {
	ref := r.PathValue("ref")
	if err := template.CheckUploadRef(ref); err != nil {
		return resp, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), centerCallTimeout)
	defer cancel()
	u, err := svc.Center.GetUpload(ctx, callerTenant(ctx), ref)
	return client.UploadResponse{Envelope: httpapi.OK(r, ""), Upload: u}, err
}

// servePutUpload streams the body to the template center, which asks for it only after it has
// checked the size limit and the quota.
func (svc *Service) servePutUpload(r *http.Request) (resp client.UploadResponse, err error) {
	ref := r.PathValue("ref")
	if err := template.CheckUploadRef(ref); err != nil {
		return resp, err
	}
	if r.ContentLength < 0 {
		return resp, fault.New(fault.InvalidInput, "upload %s: the request needs a Content-Length", ref)
	}
	u, err := svc.Center.PutUpload(r.Context(), callerTenant(r.Context()), ref, r.Body, r.ContentLength)
	return client.UploadResponse{Envelope: httpapi.OK(r, ""), Upload: u}, err
}

// checkUploads fails unless the tenant has every upload. Call it in the transaction that adds the
// job that needs them: they are then kept until that job has been built.
func checkUploads(ctx context.Context, tx *store.Tx, tenant string, refs []string) error {
	for _, ref := range slices.Compact(slices.Sorted(slices.Values(refs))) { // rows are locked in one order
		if err := template.CheckUploadRef(ref); err != nil {
			return err
		}
		if _, err := templatedb.UseUpload(ctx, tx, tenant, ref); err != nil {
			return err
		}
	}
	return nil
}

func (svc *Service) serveUploadLimits(r *http.Request) (client.UploadLimitsResponse, error) {
	ctx, cancel := context.WithTimeout(r.Context(), centerCallTimeout)
	defer cancel()
	limits, err := svc.Center.UploadLimits(ctx, callerTenant(ctx))
	return client.UploadLimitsResponse{Envelope: httpapi.OK(r, ""), Limits: limits}, err
}

func (svc *Service) servePruneUploads(r *http.Request) (resp client.PruneUploadsResponse, err error) {
	dryRun, err := httpapi.ParseBool(r.URL.Query(), "dry_run")
	if err != nil {
		return resp, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), centerCallTimeout)
	defer cancel()
	tenant := callerTenant(ctx)
	if !dryRun { // The entry comes first, so that nothing is removed without one.
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return audit.Record(ctx, tx, audit.ActionUploadPrune, tenant) })
		if err != nil {
			return resp, err
		}
	}
	pruned, err := svc.Center.PruneUploads(ctx, tenant, dryRun)
	return client.PruneUploadsResponse{Envelope: httpapi.OK(r, ""), Pruned: pruned}, err
}

var uploadedImageForm = lazyregexp.New(`^` + client.UploadRefPrefix + `[\w./:-]{1,200}@(sha256:[0-9a-f]{64})$`)

// checkUploadedImage validates a request whose image starts with client.UploadRefPrefix.
func checkUploadedImage(r *client.FromImageRequest) error {
	switch {
	case !uploadedImageForm.MatchString(r.SourceImageRef):
		return fault.New(fault.ImageRefInvalid, "source_image_ref %.100q: must be %sNAME@sha256:HEX, with the digest of an uploaded manifest", r.SourceImageRef, client.UploadRefPrefix)
	case r.RegistryUsername != "":
		return fault.New(fault.InvalidInput, "an uploaded image needs no registry credentials")
	}
	return nil
}

// checkManifestUpload is checkUploads for the manifest of an image, if that was uploaded. The
// template center checks the blobs that the manifest names.
func checkManifestUpload(ctx context.Context, tx *store.Tx, tenant, image string) error {
	match := uploadedImageForm.FindStringSubmatch(image)
	if match == nil {
		return nil
	}
	return checkUploads(ctx, tx, tenant, match[1:])
}
