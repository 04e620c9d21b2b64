package templates

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/buildplan"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

// sandboxImageRef marks the empty templates that build sandboxes start from. Lists omit them.
const sandboxImageRef = client.BuildRefPrefix + "sandbox"

func (svc *Service) serveBuild(w http.ResponseWriter, r *http.Request) {
	var b client.BuildRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &b)
	req := client.FromImageRequest{
		RequestID: httpapi.ResponseID(r, b.RequestID), Build: &b.Build, BuildSecrets: b.Secrets, SourceImageRef: client.BuildRefPrefix + "dockerfile",
		RegistryUsername: b.RegistryUsername, RegistryPassword: b.RegistryPassword, Alias: b.Alias, InstanceType: b.InstanceType, Driver: b.Driver,
		WritableLayerSize: b.WritableLayerSize, ExposedPorts: b.ExposedPorts, DistributionScope: b.DistributionScope, Overrides: b.Overrides,
		Priority: b.Priority, WithCubeCA: b.WithCubeCA, Network: b.Network,
	}
	if b.Build.Dockerfile == "" {
		req.SourceImageRef = client.BuildRefPrefix + "steps"
	}
	if err == nil {
		err = cmp.Or(spec.CheckBuildSpec(&b.Build, b.Secrets), normalizeSpec(&req))
	}
	if err == nil {
		_, err = buildplan.Parse(b.Build)
	}
	var j template.Job
	if err == nil {
		j, err = svc.submit(r.Context(), callerTenant(r.Context()), req)
	}
	svc.respondJob(w, r, req.RequestID, j, err, httpapi.UnknownFieldWarnings(unknown)...)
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

// applyBuildResult adds a build's EXPOSE and HEALTHCHECK to its job's request, where the request
// has no such setting.
func applyBuildResult(ctx context.Context, tx *store.Tx, j *template.Job, rep cubeapi.JobReport) error {
	if len(rep.ExposedPorts) == 0 && rep.Probe == nil {
		return nil
	}
	k, err := spec.DecodeTemplate(j.Request)
	if err != nil {
		return err
	}
	k.Submitted = submittedDigest(j.Request)
	if len(k.ExposedPorts) == 0 {
		k.ExposedPorts = rep.ExposedPorts
	}
	if rep.Probe != nil {
		k.Overrides = cmp.Or(k.Overrides, &client.ContainerOverride{})
		k.Overrides.Probe = cmp.Or(k.Overrides.Probe, rep.Probe)
	}
	if err := cmp.Or(checkPorts(&k.FromImageRequest), spec.CheckProbe(k.Overrides)); err != nil {
		return fmt.Errorf("the image's EXPOSE, HEALTHCHECK or ready command: %w", err)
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

// SandboxTemplate returns the empty template for build sandboxes with the given guest. If there is
// none, it returns the job that makes it. ctx must be the operator's.
func (svc *Service) SandboxTemplate(ctx context.Context, instanceType, guestSHA256 string) (template.ID, template.JobID, error) {
	alias := "paddock-build-" + submittedDigest([]byte(instanceType + " " + guestSHA256))[:16]
	var all []template.Definition
	err := svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		all, err = templatedb.PageOfDefinitions(ctx, tx, templatedb.Filter{Image: sandboxImageRef, InstanceType: instanceType})
		return err
	})
	if err != nil {
		return "", "", err
	}
	// A template that a user made from the same artifact has the same image, but no build.
	all = slices.DeleteFunc(all, func(d template.Definition) bool {
		k, err := spec.DecodeTemplate(d.Request)
		return err != nil || k.Build == nil || d.ImageRef != sandboxImageRef
	})
	if i := slices.IndexFunc(all, func(d template.Definition) bool { return d.Alias == alias && d.State.Usable() }); i >= 0 {
		svc.deleteUnused(ctx, all[i+1:]) // older ones
		return all[i].ID, "", nil
	}
	noCA := false
	req := client.FromImageRequest{
		RequestID: id.New("build-sandbox-"), Alias: alias, InstanceType: instanceType, Driver: host.DriverRunsc, Priority: maxPriority, WithCubeCA: &noCA,
		SourceImageRef: sandboxImageRef, Build: &client.BuildSpec{Dockerfile: "# " + alias + "\nFROM scratch\n"},
	}
	if err := normalizeSpec(&req); err != nil {
		return "", "", err
	}
	j, err := svc.submit(ctx, auth.OperatorTenant, req)
	return "", j.ID, err
}

// deleteUnused deletes those of the templates that have no sandboxes.
func (svc *Service) deleteUnused(ctx context.Context, list []template.Definition) {
	for _, d := range list {
		if d.State == template.Deleting {
			continue
		}
		if _, err := svc.deleteTemplate(ctx, client.TemplateDeleteRequest{TemplateID: string(d.ID)}); err != nil && !errors.Is(err, fault.TemplateInUse) {
			svc.Log.WarnContext(ctx, "failed to delete an outdated template for build sandboxes", slog.String("template_id", string(d.ID)), slog.String("error", err.Error()))
		}
	}
}

// hiddenImage returns the image of the templates that a list omits: those for build sandboxes,
// unless the list asks for them.
func hiddenImage(f templatedb.Filter) string {
	if strings.HasPrefix(f.Image, sandboxImageRef) {
		return ""
	}
	return sandboxImageRef
}

// EndBuildSandboxes starts to delete the sandboxes of a job, and returns their IDs.
func (svc *Service) EndBuildSandboxes(ctx context.Context, tx *store.Tx, j template.Job) (ids []sandbox.ID, err error) {
	if !strings.HasPrefix(j.ImageRef, client.BuildRefPrefix) {
		return nil, nil
	}
	list, err := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{Labels: map[string]string{spec.LabelBuildJob: string(j.ID)}})
	for _, s := range list {
		if err == nil && s.Tenant == j.Tenant && s.State != sandbox.Terminated {
			ids, err = append(ids, s.ID), svc.Sandboxes.DeleteTx(ctx, tx, s.ID)
		}
	}
	return ids, err
}
