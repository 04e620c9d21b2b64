package templates

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

func (svc *Service) serveBuild(r *http.Request, b client.BuildRequest) (resp client.JobResponse, err error) {
	req := client.FromImageRequest{
		RequestID: httpapi.ResponseID(r, b.RequestID), Build: &b.Build, BuildSecrets: b.Secrets, SourceImageRef: client.BuildRefPrefix + "dockerfile",
		RegistryUsername: b.RegistryUsername, RegistryPassword: b.RegistryPassword, Alias: b.Alias, InstanceType: b.InstanceType, Driver: b.Driver,
		WritableLayerSize: b.WritableLayerSize, ExposedPorts: b.ExposedPorts, DistributionScope: b.DistributionScope, Overrides: b.Overrides,
		Priority: b.Priority, Distribution: b.Distribution, WithCubeCA: b.WithCubeCA, Network: b.Network,
	}
	if len(b.Build.Labels) > 0 && !b.Build.AsImage {
		return resp, fault.New(fault.InvalidInput, "build.labels needs build.as_image, because other templates keep no labels")
	}
	if b.Build.Dockerfile == "" {
		req.SourceImageRef = client.BuildRefPrefix + "steps"
	}
	if err := cmp.Or(spec.CheckBuildSpec(&b.Build, b.Secrets), normalizeSpec(&req)); err != nil {
		return resp, err
	}
	plan, err := buildplan.Parse(b.Build)
	if err != nil {
		return resp, err
	}
	if err := svc.inherit(r.Context(), &req, plan.Base(), b.WritableLayerSize); err != nil {
		return resp, err
	}
	j, err := svc.submit(r.Context(), callerTenant(r.Context()), req)
	return svc.jobResponse(r, req.RequestID, j, err)
}

// inherit gives a build the disk size and confined capabilities of its base, if that is a template.
// A repeated request keeps its first ones, because the base may have been replaced since.
func (svc *Service) inherit(ctx context.Context, req *client.FromImageRequest, base buildplan.Source, ownDisk string) error {
	if base.Kind != buildplan.FromName && base.Kind != buildplan.FromTemplate {
		return nil
	}
	tenant := callerTenant(ctx)
	stored, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]byte, error) {
		if j, found, err := templatedb.JobByRequest(ctx, tx, tenant, req.RequestID, template.OpCreate); err != nil || found {
			return j.Request, err
		}
		d, err := templatedb.Resolve(ctx, tx, tenant, base.Ref)
		if errors.Is(err, fault.TemplateNotFound) || err == nil && !d.Shared && d.Tenant != tenant {
			return nil, nil // an image, or a mistake that the build reports with its line
		}
		return d.Request, err
	})
	if err != nil || stored == nil {
		return err
	}
	k, err := spec.DecodeTemplate(stored)
	if err != nil {
		return err
	}
	req.WritableLayerSize = cmp.Or(ownDisk, k.WritableLayerSize, req.WritableLayerSize)
	inheritCapabilities(req, k.Overrides)
	req.Driver, err = spec.Driver(req.Driver, spec.TemplateSecurity(req.Overrides))
	return err
}

// uploadsOf returns the uploads that a build refers to.
func uploadsOf(b *client.BuildSpec) []string {
	if b == nil {
		return nil
	}
	refs := slices.Clone(b.Context)
	for _, s := range b.Steps {
		if s.Upload != "" {
			refs = append(refs, s.Upload)
		}
	}
	return refs
}

// applyBuildResult adds a build's HEALTHCHECK to its job's request, unless the request has a probe.
func applyBuildResult(ctx context.Context, tx *store.Tx, j *template.Job, rep roleapi.JobReport) error {
	if rep.Probe == nil {
		return nil
	}
	k, err := spec.DecodeTemplate(j.Request)
	if err != nil {
		return err
	}
	k.Submitted = submittedDigest(j.Request)
	k.Overrides = cmp.Or(k.Overrides, &client.ContainerOverride{})
	k.Overrides.Probe = cmp.Or(k.Overrides.Probe, rep.Probe)
	if err := spec.CheckProbe(k.Overrides); err != nil {
		return fmt.Errorf("the image's HEALTHCHECK or ready command: %w", err)
	}
	if j.Request, err = json.Marshal(k); err != nil {
		return err
	}
	return templatedb.SetJobRequest(ctx, tx, *j)
}

func submittedDigest(stored []byte) string {
	sum := sha256.Sum256(stored)
	return hex.EncodeToString(sum[:])
}

// EndBuildSandboxes starts to delete the sandboxes of a job, except those kept for debugging, and
// returns their IDs.
func (svc *Service) EndBuildSandboxes(ctx context.Context, tx *store.Tx, j template.Job) (ids []sandbox.ID, err error) {
	if !strings.HasPrefix(j.ImageRef, client.BuildRefPrefix) {
		return nil, nil
	}
	list, err := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{States: masterdb.LiveStates, Labels: map[string]string{spec.LabelBuildJob: string(j.ID), spec.LabelBuildRunning: "true"}})
	for _, s := range list {
		if err == nil && s.Tenant == j.Tenant {
			ids, err = append(ids, s.ID), svc.Sandboxes.DeleteTx(ctx, tx, s.ID)
		}
	}
	return ids, err
}
