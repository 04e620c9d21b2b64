package create

import (
	"context"
	"log/slog"

	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/scheduler"
	"github.com/paddock-dev/paddock/internal/template"
)

// trialOf is the sandbox that tries a template out: as a user's would be who asks
// for nothing of his own.
func trialOf(j template.Job, a template.Artifact) (*plan, error) {
	p := &plan{template: template.Definition{ID: j.TemplateID, ArtifactID: a.ID, Request: j.Request}, artifact: a}
	if err := p.merge(); err != nil {
		return nil, err
	}
	p.row.ID = sandbox.ID(id.New(sandbox.TrialPrefix)[:len(p.row.ID)])
	return p, nil
}

// tryOnce makes the sandbox of a trial and removes it, whatever came of it. Its
// room is charged, so that the scheduler does not give it away meanwhile.
func (svc *Service) tryOnce(ctx context.Context, p *plan, f host.Facts) error {
	_, now, err := svc.Fleet.View(ctx)
	if err != nil {
		return err
	}
	svc.Fleet.Ledger.Charge(scheduler.Charge{Sandbox: p.row.ID, Host: f.ID, Resources: p.row.Resources, At: now})
	defer svc.Fleet.Ledger.Release(p.row.ID)
	_, err = svc.callCreate(ctx, p, f)
	if hostconn.IsNoCapacity(err) {
		return err // nothing was made
	}
	if err := svc.Failpoint("master.trial.made"); err != nil {
		return err
	}
	// On a context of its own: whoever gave the trial up must leave nothing.
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), hostconn.CallTimeout)
	defer cancel()
	if late := svc.Lifecycle.RemoveFromHost(bounded, p.row.ID, f.ID, "trial"); late != nil {
		svc.Log.WarnContext(ctx, "trial sandbox not removed; a sweep will try again", slog.String("sandbox_id", string(p.row.ID)), slog.String("host_id", string(f.ID)), slog.String("error", late.Error()))
	}
	return err
}

// PlanTrial plans the sandbox that validates the template of a job.
func (svc *Service) PlanTrial(j template.Job, a template.Artifact) (spec.Trial, error) {
	p, err := trialOf(j, a)
	if err != nil {
		return spec.Trial{}, err
	}
	return spec.Trial{ID: p.row.ID, Probe: p.probe, Run: func(ctx context.Context, f host.Facts) error { return svc.tryOnce(ctx, p, f) }}, nil
}
