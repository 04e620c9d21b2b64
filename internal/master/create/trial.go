package create

import (
	"context"
	"log/slog"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// runTrial creates a trial sandbox and removes it, whatever the result. Its capacity is reserved
// meanwhile.
func (svc *Service) runTrial(ctx context.Context, p *plan, f host.Record) error {
	_, now, err := svc.Fleet.View(ctx)
	if err != nil {
		return err
	}
	svc.Fleet.Ledger.Reserve(scheduler.Reservation{Sandbox: p.row.ID, Host: f.ID, Resources: p.row.Resources, At: now})
	defer svc.Fleet.Ledger.Release(p.row.ID)
	_, err = svc.fetchAndCreate(ctx, p, f)
	if hostconn.IsNoCapacity(err) {
		return err // Nothing was created.
	}
	if err := svc.Failpoint("master.trial.made"); err != nil {
		return err
	}
	// Clean up even if the trial was canceled.
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
	defer cancel()
	if hostErr := svc.Lifecycle.RemoveFromHost(bounded, p.row.ID, f.ID, "trial"); hostErr != nil {
		svc.Log.WarnContext(ctx, "failed to remove a trial sandbox; the sweep will retry",
			slog.String("sandbox_id", string(p.row.ID)), slog.String("host_id", string(f.ID)), slog.String("error", hostErr.Error()))
	}
	return err
}

// PlanTrial plans the sandbox that validates a job's template. It matches a create with no
// overrides.
func (svc *Service) PlanTrial(j template.Job, a template.Artifact) (spec.Trial, error) {
	p := &plan{
		template: template.Definition{ID: j.TemplateID, ArtifactID: a.ID, Request: j.Request},
		artifact: a, checkNames: svc.Egress.CheckNames,
	}
	if err := p.merge(); err != nil {
		return spec.Trial{}, err
	}
	if p.spec.Resources.GPUs > 0 { // A build must not wait for a card, and the start command may fail without one.
		p.req.Containers = []client.Container{{NoStart: true, Resources: &client.ResourceSpec{GPU: &client.GPUSpec{}}}}
		if err := p.merge(); err != nil {
			return spec.Trial{}, err
		}
	}
	// The trial runs as the job's tenant, so that its startup checkpoint is ready for that tenant's first create.
	p.owner = j.Tenant
	p.row.ID = sandbox.ID(id.New(sandbox.ValidationPrefix)[:len(p.row.ID)])
	return spec.Trial{ID: p.row.ID, Probe: p.spec.Probe, Run: func(ctx context.Context, f host.Record) error {
		return svc.runTrial(ctx, p, f)
	}}, nil
}
