package workspacehttp

import (
	"strings"
	"uuid"

	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// These helpers act as a controller whose every step succeeds immediately.

var aCommit = strings.Repeat("c", 40)

func control[A any](r *rig, call cloud.Call[A]) A {
	r.t.Helper()
	if r.controller.Controller == "" {
		r.controller.Controller = "test"
		r.controller.Epoch = control(r, cloud.AcquireLease{}).Epoch
	}
	resp, err := cloud.Do(r.t.Context(), r.store, r.controller, call)
	check(r.t, err)
	return resp
}

// finishOperations acknowledges every binding and finishes every operation.
func (r *rig) finishOperations() {
	for range 100 {
		for _, live := range control(r, cloud.ListLiveSandboxes{}).Items {
			if n := live.Node; n != nil { // otherwise its heartbeat could time out on a slow machine
				control(r, cloud.ReportNodeStatus{Node: n.ID, Version: n.Version, State: n.State, Initialized: true})
			}
		}
		for _, b := range control(r, cloud.ListBindings{}).Items {
			control(r, cloud.AcknowledgeBinding{Workspace: b.Workspace, Acknowledgement: workspace.Acknowledgement{
				Node: b.Node, ControlEpoch: b.ControlEpoch, ControlVersion: b.ControlVersion, InputClosed: b.InputClosed,
			}})
		}
		s := control(r, cloud.ClaimOperation{})
		if s == nil {
			return
		}
		for _, w := range s.Workspaces {
			r.step(s, w)
		}
		control(r, cloud.AdvanceOperation{Claim: claimOf(s.Operation)})
	}
	r.t.Fatal("the operations did not finish")
}

func claimOf(o *workspace.Operation) cloud.Claim {
	return cloud.Claim{Operation: o.ID, Version: o.Version}
}

func nodeOf(w workspace.ID) workspace.NodeIdentity {
	return workspace.NodeIdentity{NodeID: workspace.NodeID("node-" + w), Incarnation: "first"}
}

func (r *rig) step(s *cloud.Snapshot, w *workspace.Workspace) {
	switch o := s.Operation; o.Step {
	case workspace.StepSandbox:
		r.effect(s, w, workspace.Evidence{Kind: workspace.SandboxEnsure, NodeID: nodeOf(w.ID).NodeID})
	case workspace.StepNode:
		control(r, cloud.RegisterNode{Registration: workspace.Registration{
			Sandbox: w.Sandbox.ID, Generation: w.Generation, NodeIdentity: nodeOf(w.ID), Protocol: 1, ModelProxy: true,
		}})
	case workspace.StepClone:
		in := workspace.Input{Kind: workspace.Clone, Clone: &workspace.CloneSpec{Repository: s.Project.Repository, Branch: w.Ref}}
		r.finish(r.dispatch(string(o.ID), w.ID, in), 1, workspace.Result{Outcome: workspace.CloneReady, Path: "/work", Commit: aCommit})
	case workspace.StepPlugin:
		items := mapSlice(o.PluginInput.Plugins, func(p workspace.Plugin) workspace.PluginItem {
			return workspace.PluginItem{ID: p.ID, Version: p.Version, Outcome: workspace.PluginInstalled}
		})
		r.finish(r.dispatch(string(o.ID), w.ID, *o.PluginInput), 1, workspace.Result{Outcome: workspace.PluginsResult, Items: items})
	case workspace.StepQuiesce:
		for _, n := range s.Nodes {
			if n.Workspace == w.ID {
				idle := workspace.IdleReport{Version: n.Version, Operation: o.ID, AdmissionEpoch: w.AdmissionEpoch, Idle: true}
				control(r, cloud.ReportNodeIdle{Node: n.ID, IdleReport: idle})
			}
		}
	case workspace.StepTerminate:
		if w.Sandbox != nil {
			r.effect(s, w, workspace.Evidence{Kind: workspace.SandboxTerminate, LateEnsureFenced: true})
		}
	default:
		r.effect(s, w, workspace.Evidence{Kind: workspace.WorkspaceDataDelete})
	}
}

func (r *rig) effect(s *cloud.Snapshot, w *workspace.Workspace, evidence workspace.Evidence) {
	planned := control(r, cloud.PlanEffect{Claim: claimOf(s.Operation), Kind: evidence.Kind, Workspace: w.ID})
	if evidence.Kind == workspace.SandboxEnsure {
		evidence.Sandbox = planned.Effect.Sandbox
	}
	report := workspace.EffectReport{State: workspace.EffectSucceeded, ExternalID: string(planned.Effect.ID), Evidence: evidence}
	s.Operation = control(r, cloud.RecordEffectResult{Claim: claimOf(planned.Operation), Effect: planned.Effect.ID, Report: report}).Operation
}

func (r *rig) dispatch(owner string, w workspace.ID, in workspace.Input) *workspace.Execution {
	return control(r, cloud.RecordDispatch{Dispatch: workspace.Dispatch{
		ID: workspace.ExecutionID(uuid.New().String()), Owner: workspace.OwnerID(owner), NodeID: nodeOf(w).NodeID, Input: in,
	}})
}

func (r *rig) finish(e *workspace.Execution, sequence uint64, result workspace.Result) {
	result.Node = nodeOf(e.Workspace)
	event := workspace.TerminalEvent{Sequence: sequence, Result: result, Event: []byte("{}")}
	control(r, cloud.TakeOverNodeEvent{Owner: e.Owner, Execution: e.ID, TerminalEvent: event})
}

// startWork dispatches the only run's next execution.
func (r *rig) startWork() *workspace.Execution {
	r.finishOperations()
	item := control(r, cloud.ClaimWork{})
	return r.dispatch(string(item.Run), item.Target.Workspace, item.Input)
}

// emitRecords reports the first records of a session.
func (r *rig) emitRecords(session *workspace.Execution, records ...string) {
	var sequence uint64
	events := mapSlice(records, func(record string) workspace.SessionEvent {
		sequence++
		return workspace.SessionEvent{Sequence: sequence, Record: []byte(record)}
	})
	control(r, cloud.TakeOverThreadEvents{Run: workspace.RunID(session.Owner), Execution: session.ID, Events: events})
}
