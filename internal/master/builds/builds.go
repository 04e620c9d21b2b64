// Package builds gives template centers the sandboxes in which builds execute RUN. A sandbox
// belongs to the tenant of its job, and counts toward that tenant's quota.
package builds

import (
	"context"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/access"
	"github.com/paddock-dev/paddock/internal/master/create"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/templates"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

const (
	// idleSeconds ends the sandbox of a builder that has died. A living one keeps it active.
	idleSeconds   = 120
	maxExtraBytes = 1 << 50
)

// Service serves the routes for build sandboxes.
type Service struct {
	DB        *masterdb.DB
	Failpoint func(name string) error
	Templates *templates.Service
	Create    *create.Service
	Lifecycle *lifecycle.Service
	Access    *access.Service
}

func (svc *Service) Routes() []httpapi.Route {
	return httpapi.Tagged("templates",
		httpapi.RoleToken.Route("POST", roleapi.PathBuildSandbox, "Creates the sandbox of a build stage for the template center.",
			httpapi.JSON(httpapi.Lenient, svc.serveCreate)),
		httpapi.RoleToken.Route("PUT", roleapi.PathBuildSandbox, "Turns the network of a build's sandbox off or on.",
			httpapi.JSON(httpapi.Lenient, svc.serveNetwork)),
		httpapi.RoleToken.Route("DELETE", roleapi.PathBuildSandbox, "Deletes a build's sandbox, or keeps it for debugging.",
			httpapi.JSON(httpapi.Lenient, svc.serveRelease)),
		httpapi.RoleToken.Route("POST", roleapi.PathBuildGuest, "Connects the template center to the guest of a build's sandbox.",
			httpapi.Handler{Serve: httpapi.OrError(svc.serveGuest), In: openapi.Bytes(roleapi.ContentForward), Out: openapi.Bytes("application/octet-stream"), Mode: httpapi.FullDuplex},
			httpapi.Required("sandbox_id")),
		httpapi.RoleToken.Route("GET", roleapi.PathBuildGuest, "Connects the template center to the guest of a build's sandbox over a WebSocket.",
			access.Socket(svc.serveGuest), httpapi.Required("sandbox_id")),
	)
}

func jobOf(r *http.Request) template.JobID { return template.JobID(r.PathValue("job_id")) }

func (svc *Service) serveCreate(r *http.Request, req roleapi.BuildSandboxRequest) (resp roleapi.BuildSandboxResponse, err error) {
	ctx, job := r.Context(), jobOf(r)
	if req.ExtraBytes < 0 || req.ExtraBytes > maxExtraBytes {
		return resp, fault.New(fault.InvalidInput, "extra_bytes %d is out of range", req.ExtraBytes)
	}
	var j template.Job
	var k spec.StoredTemplate
	var owner auth.Principal
	var earlier []sandbox.ID
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if err := tx.Guard(ctx, fenceOf(job, req)); err != nil {
			return err
		}
		if j, k, err = activeBuild(ctx, tx, job); err != nil {
			return err
		}
		if owner, err = principalOf(ctx, tx, j.Tenant); err != nil {
			return err
		}
		earlier, err = svc.Templates.EndBuildSandboxes(ctx, tx, j)
		return err
	})
	if err != nil {
		return resp, err
	}
	for _, id := range earlier {
		_ = svc.Lifecycle.ConfirmRemoval(ctx, id) // frees the quota sooner; the outbox retries
	}
	image, await, err := svc.Templates.SandboxTemplate(ctx, j, template.ArtifactID(req.ArtifactID), req.Built)
	if err != nil || await != "" || req.Built != nil {
		return roleapi.BuildSandboxResponse{AwaitJobID: string(await)}, err
	}
	disk, err := spec.BuildDisk(k.Build)
	if err != nil {
		return resp, err
	}
	if err := svc.Failpoint("master.build.before_create"); err != nil {
		return resp, err
	}
	s, err := svc.Create.CreateHelper(auth.WithPrincipal(ctx, owner), client.SandboxCreateRequest{
		TemplateID: string(image), Timeout: new(int64(idleSeconds)), Throwaway: true, Secure: new(true), Network: netpolicy.ForBuild(k.Build.Network), Scope: k.DistributionScope,
		Labels: map[string]string{spec.LabelBuildJob: string(job), spec.LabelBuildRunning: "true"}, Containers: []client.Container{{Resources: spec.BuildResources(k.Build)}},
	}, (req.ExtraBytes+disk+1<<20-1)&^(1<<20-1))
	if err == nil {
		err = svc.confirm(ctx, job, req, s.ID)
	}
	if err != nil {
		return resp, err
	}
	return roleapi.BuildSandboxResponse{SandboxID: string(s.ID), AccessToken: s.Lifecycle.AccessToken}, nil
}

// confirm deletes a new sandbox if its job has ended or changed builders meanwhile. Whoever did
// that deleted the job's sandboxes, but may have done so before this one had a row.
func (svc *Service) confirm(ctx context.Context, job template.JobID, req roleapi.BuildSandboxRequest, id sandbox.ID) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
	defer cancel()
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if err := tx.Guard(ctx, fenceOf(job, req)); err != nil {
			return err
		}
		if _, err := templatedb.LockJob(ctx, tx, job); err != nil { // waits for a cancel in progress
			return err
		}
		_, _, err := activeBuild(ctx, tx, job)
		return err
	})
	if err != nil {
		_ = svc.release(ctx, job, roleapi.BuildSandboxRelease{SandboxID: string(id)}) // the idle timeout remains
	}
	return err
}

func fenceOf(job template.JobID, req roleapi.BuildSandboxRequest) lease.Fence {
	return lease.Fence{Subject: template.BuildSubject(job), Holder: req.Holder, Epoch: lease.Epoch(req.Epoch)}
}

// activeBuild returns a job that is executing its steps, and its request.
func activeBuild(ctx context.Context, tx *store.Tx, id template.JobID) (j template.Job, k spec.StoredTemplate, err error) {
	if j, err = templatedb.GetJob(ctx, tx, id); err != nil {
		return j, k, err
	}
	if k, err = spec.DecodeTemplate(j.Request); err == nil && (k.Build == nil || j.State != template.JobQueued && j.State != template.JobBuilding) {
		err = fault.New(fault.StateConflict, "job %s is not executing a build's steps", id)
	}
	return j, k, err
}

// principalOf returns a member of a tenant.
func principalOf(ctx context.Context, tx *store.Tx, owner string) (auth.Principal, error) {
	// The job's scope and network policy were checked against its submitter's grants. The master chooses
	// the driver, which need not be the hosts' default.
	p := auth.Principal{Tenant: owner, Role: tenant.RoleMember, Grants: tenant.Grants{Sandboxes: true, Hosts: true, Drivers: true, PrivateNetworks: true}}
	if owner == tenant.OperatorOwner {
		return p, nil
	}
	t, err := tenantdb.OfOwner(ctx, tx, owner)
	if err == nil && t.Deleted {
		err = fault.New(fault.TenantNotFound, "tenant %s was deleted", t.Slug)
	}
	p.TenantName, p.Quota = t.Slug, t.Quota
	return p, err
}

// sandboxOf returns a sandbox that was created for a job.
func sandboxOf(ctx context.Context, tx *store.Tx, job template.JobID, id string) (sandbox.Sandbox, error) {
	s, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(id))
	if err == nil && s.Metadata[spec.LabelBuildJob] != string(job) {
		err = fault.New(fault.SandboxNotFound, "job %.100s has no sandbox %s", job, s.ID)
	}
	return s, err
}

func (svc *Service) serveNetwork(r *http.Request, req roleapi.BuildSandboxNetwork) (roleapi.TCAnswer, error) {
	ctx, policy := r.Context(), &client.NetworkConfig{AllowInternetAccess: new(false)}
	err := svc.DB.View(ctx, func(tx *store.Tx) error {
		_, k, err := activeBuild(ctx, tx, jobOf(r))
		if err != nil {
			return err
		}
		if !req.Offline {
			policy = netpolicy.ForBuild(k.Build.Network)
		}
		_, err = sandboxOf(ctx, tx, jobOf(r), req.SandboxID)
		return err
	})
	if err == nil {
		err = svc.Lifecycle.SetNetwork(ctx, sandbox.ID(req.SandboxID), policy)
	}
	return roleapi.TCAnswer{Status: "ok"}, err
}

func (svc *Service) serveRelease(r *http.Request, req roleapi.BuildSandboxRelease) (roleapi.TCAnswer, error) {
	return roleapi.TCAnswer{Status: "ok"}, svc.release(r.Context(), jobOf(r), req)
}

func (svc *Service) release(ctx context.Context, job template.JobID, req roleapi.BuildSandboxRelease) error {
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxOf(ctx, tx, job, req.SandboxID)
		if err != nil {
			return err
		}
		if !req.Keep {
			return svc.Lifecycle.DeleteTx(ctx, tx, s.ID)
		}
		_, k, err := activeBuild(ctx, tx, job)
		if err != nil {
			return err
		}
		delete(s.Metadata, spec.LabelBuildRunning)
		if s, err = sandboxdb.ChangeSandbox(ctx, tx, s); err != nil {
			return err
		}
		s.Lifecycle.Timeout = time.Duration(max(k.Build.DebugSeconds, 1)) * time.Second
		s.ExpiresAt = spec.ExpiresAt(tx.Now, s.Lifecycle.Timeout)
		_, err = sandboxdb.SetTimeout(ctx, tx, s)
		return err
	})
	if err != nil || req.Keep {
		return err
	}
	return svc.Lifecycle.ConfirmRemoval(ctx, sandbox.ID(req.SandboxID))
}

func (svc *Service) serveGuest(w http.ResponseWriter, r *http.Request) error {
	id := r.URL.Query().Get("sandbox_id")
	err := svc.DB.View(r.Context(), func(tx *store.Tx) error {
		_, _, err := activeBuild(r.Context(), tx, jobOf(r))
		if err == nil {
			_, err = sandboxOf(r.Context(), tx, jobOf(r), id)
		}
		return err
	})
	if err != nil {
		return err
	}
	return svc.Access.Forward(w, r, id, spec.GuestPort)
}
