package controller

import (
	"cmp"
	"context"
	"errors"
	"time"

	pb "github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/workspaces/controller/substrate"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

// effectTimeout bounds one call to the master, which has shorter limits of its own.
const effectTimeout = 10 * time.Minute

// reconcileEffects records the effects of earlier epochs again, as Cloud requires before a plan or
// an advance.
func (o *operation) reconcileEffects(ctx context.Context) error {
	for _, e := range o.snapshot.GetEffects() {
		fact := &pb.EffectFact{EffectId: e.GetId(), State: e.GetState(), ExternalId: e.GetExternalId(), Evidence: e.GetEvidence()}
		switch {
		case e.GetReconciledEpoch() == o.epoch:
			continue
		case e.GetState() == pb.EffectState_EFFECT_STATE_SUCCEEDED:
		case e.GetKind() == pb.EffectKind_EFFECT_KIND_SANDBOX_ENSURE:
			continue // its external id is the sandbox's, which is unknown until the step repeats the create
		default:
			fact.State, fact.ExternalId = pb.EffectState_EFFECT_STATE_RUNNING, externalID(e)
		}
		if err := o.record(ctx, fact); err != nil {
			return err
		}
	}
	return nil
}

// externalID names an effect that creates nothing. The first recorded id must not change.
func externalID(e *pb.Effect) string { return cmp.Or(e.GetExternalId(), e.GetId()) }

// plan returns the Workspace's effect of that kind, and whether an earlier claim planned it.
func (o *operation) plan(ctx context.Context, kind pb.EffectKind, w *pb.OperationWorkspace) (_ *pb.Effect, repeated bool, _ error) {
	for _, e := range o.snapshot.GetEffects() {
		if e.GetKind() == kind && e.GetWorkspaceId() == w.GetId() {
			return e, true, nil
		}
	}
	o.writing.Lock()
	defer o.writing.Unlock()
	response, err := o.cloud.PlanEffect(ctx, &pb.PlanEffectRequest{Epoch: o.epoch, OperationId: o.id, Version: o.version, Kind: kind, WorkspaceId: w.GetId()})
	if err != nil {
		return nil, false, err
	}
	o.version = response.GetOperation().GetVersion()
	return response.GetEffect(), false, fail.Point("controller.effect.planned")
}

// record stores the result of an effect. If the operation was abandoned meanwhile, it stores the result as
// a provisioning fact and still returns the rejection.
func (o *operation) record(ctx context.Context, f *pb.EffectFact) error {
	o.writing.Lock()
	defer o.writing.Unlock()
	response, err := o.cloud.RecordEffectResult(ctx, &pb.RecordEffectResultRequest{
		Epoch: o.epoch, OperationId: o.id, Version: o.version,
		EffectId: f.GetEffectId(), State: f.GetState(), ExternalId: f.GetExternalId(), Evidence: f.GetEvidence(), Failure: f.Failure,
	})
	if errors.Is(err, fault.StaleOperation) {
		// Cloud rejects the fact if the operation ended in another way. The force stop needs neither.
		_, _ = o.cloud.RecordProvisioningFact(ctx, &pb.RecordProvisioningFactRequest{
			Epoch: o.epoch, OperationId: o.id, Fact: &pb.RecordProvisioningFactRequest_Effect{Effect: f},
		})
	}
	if err != nil {
		return err
	}
	o.version = response.GetOperation().GetVersion()
	return fail.Point("controller.effect.recorded")
}

// withPermit calls the Substrate immediately after Cloud has permitted the effect.
func (t *term) withPermit(ctx context.Context, effectID, forceStopID string, act func(context.Context, *pb.RuntimeEffectPermit) error) error {
	requestedAt := time.Now()
	response, err := t.cloud.GetEffectPermit(ctx, &pb.GetEffectPermitRequest{Epoch: t.epoch, EffectId: effectID, ForceStopId: forceStopID})
	if err != nil {
		return err
	}
	if err := checkPermit(response.GetPermit(), requestedAt); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, effectTimeout)
	defer cancel()
	return act(ctx, response.GetPermit())
}

// ensure creates the Workspace's sandbox. A failure is not recorded with the effect, because that
// would fix its external id before the sandbox has one.
func (o *operation) ensure(ctx context.Context, w *pb.OperationWorkspace) error {
	e, repeated, err := o.plan(ctx, pb.EffectKind_EFFECT_KIND_SANDBOX_ENSURE, w)
	if err != nil || e.GetState() == pb.EffectState_EFFECT_STATE_SUCCEEDED {
		return err
	}
	spec, err := o.cloud.GetWorkspaceSpec(ctx, &supportpb.GetWorkspaceSpecRequest{Epoch: o.epoch, WorkspaceId: w.GetId()})
	if err != nil {
		return err
	}
	var first *firstAttempt
	if !repeated {
		first = o.firstAttempts.admit(ctx, spec)
	}
	defer func() { first.end(false) }()
	if err := o.creates.Acquire(ctx, 1); err != nil { // before the permit, which must be fresh
		return err
	}
	box, token := &pb.SandboxRecord{Id: e.GetId(), WorkspaceId: w.GetId()}, ""
	err = o.withPermit(ctx, e.GetId(), "", func(ctx context.Context, p *pb.RuntimeEffectPermit) error {
		created, err := o.substrate.Ensure(ctx, substrate.Request{EffectID: e.GetId(), WorkspaceID: w.GetId(), Spec: spec, Repeated: repeated})
		if err == nil {
			box.Generation, box.SubstrateSandboxId, token = p.GetRuntimeGeneration(), &created.SandboxID, created.AccessToken
		}
		return err
	})
	o.creates.Release(1)
	if errors.Is(err, fault.SandboxGone) {
		return cmp.Or(o.reportLost(ctx, box, err), errNodeClosed)
	}
	if err != nil {
		return err
	}
	err = o.record(ctx, &pb.EffectFact{
		EffectId: e.GetId(), State: pb.EffectState_EFFECT_STATE_SUCCEEDED, ExternalId: box.GetSubstrateSandboxId(),
		Evidence: &pb.EffectEvidence{Evidence: &pb.EffectEvidence_SandboxEnsured{SandboxEnsured: &pb.SandboxEnsured{
			SandboxInstanceId: e.GetId(), NodeId: nodeID(e.GetId()),
		}}},
	})
	if err == nil {
		n := o.openNode(box, nil, token) // the Node starts while the operation advances
		n.first.Store(first)
		first = nil
		context.AfterFunc(n.ctx, func() { n.first.Load().end(false) })
	}
	return err
}

func (o *operation) terminate(ctx context.Context, w *pb.OperationWorkspace) error {
	box := o.sandbox(w)
	if box == nil {
		return nil
	}
	if err := checkOwned(box); err != nil {
		return err
	}
	fenced := &pb.EffectEvidence{Evidence: &pb.EffectEvidence_SandboxTerminated{SandboxTerminated: &pb.SandboxTerminated{LateEnsureFenced: true}}}
	return o.remove(ctx, pb.EffectKind_EFFECT_KIND_SANDBOX_TERMINATE, w, fenced, func(ctx context.Context, p *pb.RuntimeEffectPermit) error {
		o.closeNode(box.GetId())
		return o.substrate.Terminate(ctx, p.GetTenantId(), box.GetId())
	})
}

func (o *operation) deleteData(ctx context.Context, w *pb.OperationWorkspace) error {
	deleted := &pb.EffectEvidence{Evidence: &pb.EffectEvidence_WorkspaceDataDeleted{WorkspaceDataDeleted: &pb.WorkspaceDataDeleted{}}}
	return o.remove(ctx, pb.EffectKind_EFFECT_KIND_WORKSPACE_DATA_DELETE, w, deleted, func(ctx context.Context, p *pb.RuntimeEffectPermit) error {
		return o.substrate.DeleteData(ctx, p.GetTenantId(), w.GetId())
	})
}

// remove plans, performs and records an effect that removes something.
func (o *operation) remove(ctx context.Context, kind pb.EffectKind, w *pb.OperationWorkspace, evidence *pb.EffectEvidence,
	act func(context.Context, *pb.RuntimeEffectPermit) error,
) error {
	e, _, err := o.plan(ctx, kind, w)
	if err != nil || e.GetState() == pb.EffectState_EFFECT_STATE_SUCCEEDED {
		return err
	}
	fact := &pb.EffectFact{EffectId: e.GetId(), State: pb.EffectState_EFFECT_STATE_SUCCEEDED, ExternalId: externalID(e), Evidence: evidence}
	err = o.withPermit(ctx, e.GetId(), "", act)
	if superseded(err) {
		return err
	}
	if err != nil {
		fact.State, fact.Evidence, fact.Failure = pb.EffectState_EFFECT_STATE_FAILED, nil, new(describe(err).Message)
	}
	return cmp.Or(o.record(ctx, fact), err)
}

// checkOwned rejects a sandbox that another controller created in its own Substrate. The master would
// report it as not found, which does not mean that it has terminated.
func checkOwned(box *pb.SandboxRecord) error {
	if id := box.GetSubstrateSandboxId(); id != "" && !substrate.Owns(id) {
		return &fault.Error{
			Code: fault.Unsupported, Message: "the sandbox of workspace " + box.GetWorkspaceId() + " was created by another controller",
			Remedy: "set controller.lease to never, and stop the Workspace with the controller that started it",
		}
	}
	return nil
}

func (t *term) listForceStops(ctx context.Context) error {
	plans, err := allPages(func(token string) ([]*pb.RuntimeForceStopPlan, string, error) {
		page, err := t.cloud.ListForceStops(ctx, &pb.ListForceStopsRequest{Epoch: t.epoch, PageSize: pageSize, PageToken: token})
		return page.GetPlans(), page.GetNextPageToken(), err
	})
	for _, plan := range plans {
		t.forceStops.start(ctx, plan.GetId(), func() error { return t.forceStop(ctx, plan) })
	}
	return err
}

// forceStop terminates a Workspace's sandbox without asking its Node.
func (t *term) forceStop(ctx context.Context, plan *pb.RuntimeForceStopPlan) error {
	confirmation := &pb.ConfirmForceStopRequest{Epoch: t.epoch, ForceStopId: plan.GetId(), Version: plan.GetVersion()}
	if len(plan.GetEffects()) == 0 {
		_, err := t.cloud.ConfirmForceStop(ctx, confirmation)
		return err
	}
	for _, e := range plan.GetEffects() {
		if n := t.findNode(e.GetRequest().GetSandboxTerminate().GetSandboxInstanceId()); n != nil {
			n.copyEgress(ctx, forcedEgressTimeout)
		}
		err := t.withPermit(ctx, e.GetId(), plan.GetId(), func(ctx context.Context, p *pb.RuntimeEffectPermit) error {
			t.closeNode(p.GetSandboxId())
			return t.substrate.Terminate(ctx, p.GetTenantId(), p.GetSandboxId())
		})
		if err != nil {
			return err
		}
		if err := fail.Point("controller.force_stop.terminated"); err != nil {
			return err
		}
		confirmation.EffectId, confirmation.Terminated, confirmation.LateEnsureFenced = e.GetId(), true, true
		response, err := t.cloud.ConfirmForceStop(ctx, confirmation)
		if err != nil {
			return err
		}
		confirmation.Version = response.GetVersion()
	}
	return nil
}
