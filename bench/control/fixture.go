package main

import (
	"context"
	"strings"
	"time"
	"uuid"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const repository, branch = "https://git.example/bench.git", "main"

var cloneInput = workspace.Input{Kind: workspace.Clone, Clone: &workspace.CloneSpec{Repository: repository, Branch: branch}}

// fixture is a tenant and a controller on one store.
type fixture struct {
	*cloud.Store
	user    cloud.Caller
	from    cloud.Envelope
	claimed []workspace.OperationID
}

func newFixture(ctx context.Context, database *store.Store) *fixture {
	f := &fixture{
		Store: &cloud.Store{DB: database, LeaseTTL: time.Hour},
		user:  cloud.Caller{Tenant: tenant.IDOf("bench"), User: "bench"}, from: cloud.Envelope{Controller: "bench"},
	}
	f.from.Epoch = bench.Must(do(ctx, f, cloud.AcquireLease{})).Epoch
	bench.Must(ask(ctx, f, cloud.CreateTenant{Name: "bench", Slug: "bench"}))
	return f
}

func do[A any](ctx context.Context, f *fixture, call cloud.Call[A]) (A, error) {
	from := f.from
	from.Submission = uuid.New().String()
	return cloud.Do(ctx, f.Store, from, call)
}

func ask[A any](ctx context.Context, f *fixture, req cloud.Request[A]) (A, error) {
	by := f.user
	by.Key = uuid.New().String()
	return cloud.DoRequest(ctx, f.Store, by, req)
}

// cloning is a Workspace whose operation stands at its clone step, where it takes
// one dispatch after the other for as long as they fail.
type cloning struct {
	op      *workspace.Operation
	node    *workspace.Node
	pending workspace.ExecutionID
}

// toClone makes a Workspace by create, and drives it to its clone step.
func (f *fixture) toClone(ctx context.Context, create cloud.Request[cloud.Accepted]) *cloning {
	made := bench.Must(ask(ctx, f, create))
	s := bench.Must(do(ctx, f, cloud.ClaimOperation{Skip: f.claimed}))
	f.claimed = append(f.claimed, s.Operation.ID)
	e := bench.Must(do(ctx, f, cloud.PlanEffect{Claim: claim(s.Operation), Kind: workspace.SandboxEnsure, Workspace: made.Workspace.ID}))
	box, node := e.Effect.Sandbox, workspace.NodeIdentity{NodeID: "workspace-" + workspace.NodeID(made.Workspace.ID), Incarnation: "1"}
	e = bench.Must(do(ctx, f, cloud.RecordEffectResult{Claim: claim(e.Operation), Effect: e.Effect.ID, Report: workspace.EffectReport{
		State: workspace.EffectSucceeded, ExternalID: string(box), Evidence: workspace.Evidence{Kind: workspace.SandboxEnsure, Sandbox: box, NodeID: node.NodeID},
	}}))
	c := &cloning{op: e.Operation}
	c.node = bench.Must(do(ctx, f, cloud.RegisterNode{Registration: workspace.Registration{Sandbox: box, Generation: 1, NodeIdentity: node, Protocol: 1}}))
	for c.op.Step != workspace.StepClone {
		c.op = bench.Must(do(ctx, f, cloud.AdvanceOperation{Claim: claim(c.op)}))
	}
	return c
}

func claim(o *workspace.Operation) cloud.Claim {
	return cloud.Claim{Operation: o.ID, Version: o.Version}
}

var createProject = cloud.CreateProject{ProjectSpec: workspace.ProjectSpec{Name: "bench", Repository: repository, DefaultBranch: branch}}

// activeProject makes a Project that takes further Workspaces.
func (f *fixture) activeProject(ctx context.Context) workspace.ProjectID {
	c := f.toClone(ctx, createProject)
	bench.Check(c.dispatch(ctx, f))
	bench.Check(c.takeOver(ctx, f, workspace.Result{Outcome: workspace.CloneReady, Commit: strings.Repeat("a", 40)}))
	bench.Must(do(ctx, f, cloud.AdvanceOperation{Claim: claim(c.op)}))
	return c.op.Project
}

// write is the Workspace's next fenced write: a dispatch, or the takeover of its end.
func (c *cloning) write(ctx context.Context, f *fixture) error {
	if c.pending == "" {
		return c.dispatch(ctx, f)
	}
	return c.takeOver(ctx, f, workspace.Result{Outcome: workspace.CloneFailed, Reason: workspace.Interrupted})
}

func (c *cloning) dispatch(ctx context.Context, f *fixture) error {
	c.pending = workspace.ExecutionID(uuid.New().String())
	_, err := do(ctx, f, cloud.RecordDispatch{Dispatch: workspace.Dispatch{ID: c.pending, Owner: workspace.OwnerID(c.op.ID), NodeID: c.node.NodeID, Input: cloneInput}})
	return err
}

func (c *cloning) takeOver(ctx context.Context, f *fixture, r workspace.Result) error {
	r.Node = c.node.NodeIdentity
	_, err := do(ctx, f, cloud.TakeOverNodeEvent{
		Owner: workspace.OwnerID(c.op.ID), Execution: c.pending, TerminalEvent: workspace.TerminalEvent{Sequence: 1, Result: r, Event: make([]byte, rowBytes)},
	})
	c.pending = ""
	return err
}

func (c *cloning) heartbeat(ctx context.Context, f *fixture) {
	c.node = bench.Must(do(ctx, f, cloud.ReportNodeStatus{Node: c.node.ID, Version: c.node.Version, State: workspace.NodeConnected, Initialized: true}))
}
