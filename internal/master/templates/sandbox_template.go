package templates

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// The templates of build sandboxes are a cache, and these are its limits.
const (
	maxSandboxTemplates   = 8 // per tenant
	sandboxTemplateTTL    = 24 * time.Hour
	sandboxTemplateSweeps = time.Minute
)

// SandboxTemplate returns the template that gives the sandboxes of a build the files of an artifact,
// or else the job that makes it. built, if not nil, registers that artifact; the caller then holds
// its build lock. The error is fault.ArtifactNotFound if the artifact must be built first.
func (svc *Service) SandboxTemplate(ctx context.Context, build template.Job, artifact template.ArtifactID, built *roleapi.JobReport) (ready template.ID, await template.JobID, err error) {
	of, err := spec.DecodeTemplate(build.Request)
	if err != nil {
		return "", "", err
	}
	k := spec.StoredTemplate{ArtifactID: string(artifact), FromImageRequest: client.FromImageRequest{
		SourceImageRef: template.BuildSandboxImage, InstanceType: of.InstanceType, DistributionScope: of.DistributionScope, Driver: host.DriverRunsc, Distribution: of.Distribution,
	}}
	if err := normalizeSpec(&k.FromImageRequest); err != nil {
		return "", "", err
	}
	request, err := json.Marshal(k)
	if err != nil {
		return "", "", err
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if built != nil {
			if err := checkBuilt(*built); err != nil {
				return err
			}
			if err := registerArtifact(ctx, tx, build, *built); err != nil {
				return err
			}
		}
		await = ""
		if ready, err = findSandboxTemplate(ctx, tx, build.Tenant, request); err != nil || ready != "" {
			return err
		}
		await, err = sandboxTemplateJob(ctx, tx, build, artifact, request)
		return err
	})
	if err == nil && await != "" {
		svc.startDistribution(ctx, await)
		svc.nextSandboxSweep.Store(0)
	}
	return ready, await, err
}

// findSandboxTemplate returns a tenant's usable template with that request, or "".
func findSandboxTemplate(ctx context.Context, tx *store.Tx, owner string, request []byte) (template.ID, error) {
	all, err := templatedb.PageOfDefinitions(ctx, tx, templatedb.Filter{Tenant: &owner, Image: template.BuildSandboxImage})
	for _, d := range all {
		if d.Tenant == owner && d.State.Usable() && slices.Equal(d.Request, request) {
			return d.ID, nil
		}
	}
	return "", err
}

// sandboxTemplateJob returns the active job that distributes an artifact for a build, and adds one
// if there is none.
func sandboxTemplateJob(ctx context.Context, tx *store.Tx, build template.Job, artifact template.ArtifactID, request []byte) (template.JobID, error) {
	key := sha256.Sum256(append([]byte(build.Tenant), request...))
	if j, active, err := templatedb.JobBySpec(ctx, tx, key[:]); err != nil || active {
		return j.ID, err
	}
	a, err := templatedb.GetArtifact(ctx, tx, artifact)
	if err == nil {
		err = checkServable(a)
	}
	if err == nil { // bump the version, so that a concurrent release of the artifact conflicts
		_, err = templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactStored)
	}
	if err != nil {
		return "", err
	}
	j, err := insertJob(ctx, tx, template.Job{
		ID: template.JobID(id.New(template.JobPrefix)), TemplateID: template.ID(id.New(template.IDPrefix)), RequestID: id.New("build-sandbox-"), Operation: template.OpCreate, AttemptNo: 1,
		Tenant: build.Tenant, Requester: build.Tenant, Request: request, SpecKey: key[:], ImageRef: template.BuildSandboxImage, Digest: a.Digest, ArtifactID: a.ID,
		Phase: template.PhaseDistributing, PhaseTimes: template.PhaseTimes{},
	})
	if err != nil {
		return "", err
	}
	enterPhase(&j, template.PhaseDistributing, progressDistributing, tx)
	if _, err := templatedb.MoveJob(ctx, tx, j, template.OnJobResumed); err != nil {
		return "", err
	}
	return j.ID, errors.Join(audit.Record(audit.For(ctx, j.Tenant), tx, audit.ActionTemplateCreate, string(j.TemplateID), "job", string(j.ID), "image", j.ImageRef),
		logJob(ctx, tx, j.ID, "using artifact %s for the sandboxes of job %s", a.ID, build.ID))
}

// sweepSandboxTemplates deletes the templates of build sandboxes that have expired, exceed their
// tenant's limit, failed, or belong to a deleted tenant. One that is in use stays until a later sweep.
func (svc *Service) sweepSandboxTemplates(ctx context.Context) error {
	if time.Now().Unix() < svc.nextSandboxSweep.Load() {
		return nil
	}
	svc.nextSandboxSweep.Store(time.Now().Add(sandboxTemplateSweeps).Unix())
	surplus, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]template.ID, error) { return surplusSandboxTemplates(ctx, tx) })
	errs := []error{err}
	for _, name := range surplus {
		err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
			return new(deletion).apply(ctx, tx, client.TemplateDeleteRequest{TemplateID: string(name)})
		})
		if err == nil {
			svc.Sweeper.Trigger() // the Cleaner does the rest
		} else if !errors.Is(err, fault.TemplateInUse) && !errors.Is(err, fault.TemplateNotFound) && !errors.Is(err, fault.AttemptInProgress) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func surplusSandboxTemplates(ctx context.Context, tx *store.Tx) (surplus []template.ID, _ error) {
	f := templatedb.Filter{Image: template.BuildSandboxImage, Limit: sweep.BatchSize}
	pending, err := templatedb.PageOfPending(ctx, tx, f)
	if err != nil {
		return nil, err
	}
	count, limit := map[string]int{}, map[string]int{} // by tenant
	for _, j := range pending {
		switch {
		case j.ImageRef != f.Image:
		case j.State.Active():
			count[j.Tenant]++
		case tx.Now.Sub(j.ChangedAt) > sandboxTemplateSweeps: // its build has had time to read the error
			surplus = append(surplus, j.TemplateID)
		}
	}
	for more := true; more; {
		page, err := templatedb.PageOfDefinitions(ctx, tx, f) // newest first
		if err != nil {
			return nil, err
		}
		for _, d := range page {
			f.After = templatedb.Cursor{At: d.CreatedAt, ID: string(d.ID)}
			if d.ImageRef != f.Image || d.State == template.Deleting {
				continue
			}
			if _, seen := limit[d.Tenant]; !seen {
				if limit[d.Tenant], err = sandboxTemplateLimit(ctx, tx, d.Tenant); err != nil {
					return nil, err
				}
			}
			if count[d.Tenant]++; count[d.Tenant] > limit[d.Tenant] || tx.Now.Sub(d.CreatedAt) > sandboxTemplateTTL {
				surplus = append(surplus, d.ID)
			}
		}
		more = len(page) == f.Limit
	}
	return surplus, nil
}

func sandboxTemplateLimit(ctx context.Context, tx *store.Tx, owner string) (int, error) {
	if owner == tenant.OperatorOwner {
		return maxSandboxTemplates, nil
	}
	t, err := tenantdb.OfOwner(ctx, tx, owner)
	if err != nil || t.Deleted {
		return 0, err
	}
	return maxSandboxTemplates, nil
}

// hiddenImage returns the image of the templates that a list omits: those for build sandboxes,
// unless the list asks for them.
func hiddenImage(f templatedb.Filter) string {
	if strings.HasPrefix(f.Image, template.BuildSandboxImage) {
		return ""
	}
	return template.BuildSandboxImage
}
