package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"uuid"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// This file translates between the model's words and the server's. Calls that
// differ must stay different requests, or an altered replay would be none.

const (
	origin     = 946684800 // second 0 of a history, where synctest's clock begins
	repository = "https://git.invalid/model"
	pluginID   = "model/agent"
	injected   = "(injected)"
)

var (
	author = ws.GitIdentity{Name: "A", Email: "a@git.invalid"}
	prompt = []string{"go"}
)

func plugin(version string) ws.Plugin {
	return ws.Plugin{ID: pluginID, Version: version, Universal: &ws.Download{URL: repository, SHA256: strings.Repeat("0", 64)}}
}

// exchange is one Call on its way. After its first error it sends nothing more.
type exchange struct {
	Call
	ctx    context.Context
	server *cloud.Store
	turns  map[ID]ws.TurnID // the first of each run
	queued string
	err    error
}

func (h *history) exchange(c Call) *exchange {
	x := &exchange{Call: c, ctx: h.t.Context(), turns: h.turns, server: h.shared}
	// A signal does not name its call, so one that may begin an operation has its own Store.
	if replayable[c.Action] == nil || c.State == "agent_session_ended" {
		x.server = &cloud.Store{DB: h.db, Signals: x, CallTimeout: 5 * time.Minute}
	}
	return x
}

func (x *exchange) Publish(s ws.Signal) {
	if s.Kind == ws.OperationAvailable {
		x.queued = s.ID
	}
}

func do[A any](x *exchange, call cloud.Call[A]) (a A) {
	if x.err == nil {
		from := cloud.Envelope{Controller: x.Controller, Instance: x.Instance, Epoch: lease.Epoch(x.Epoch), Submission: x.Submission}
		a, x.err = cloud.Do(x.ctx, x.server, from, call)
	}
	return a
}

func ask[A any](x *exchange, req cloud.Request[A]) (a A) {
	if x.err == nil {
		a, x.err = cloud.DoRequest(x.ctx, x.server, cloud.Caller{Tenant: tenant.IDOf("model"), User: "admin", Key: uuid.New().String()}, req)
	}
	return a
}

func (h *history) send(c Call) Answer {
	x := h.exchange(c)
	switch got := requests[c.Action](x); {
	case x.err == nil:
		return Answer{Records: records(got), Queued: x.queued}
	case errors.Is(x.err, fail.ErrInjected):
		return Answer{Code: injected, Queued: x.queued}
	case fault.Of(x.err) == fault.Internal:
		return Answer{Code: x.err.Error()}
	}
	return Answer{Code: fault.Of(x.err).Name, Queued: x.queued}
}

var requests = map[string]func(*exchange) any{
	"AcquireLease": func(x *exchange) any { return do(x, cloud.AcquireLease{}) },
	"RenewLease":   func(x *exchange) any { return do(x, cloud.RenewLease{}) },
	"ReleaseLease": func(x *exchange) any { return do(x, cloud.ReleaseLease{}) },
	"CheckLease":   func(x *exchange) any { return do(x, cloud.CheckLease{}) },
	"ClaimWork":    func(x *exchange) any { return do(x, cloud.ClaimWork{}) },
	"ClaimOperation": func(x *exchange) any {
		return do(x, cloud.ClaimOperation{Skip: []ws.OperationID{ws.OperationID(x.Owner)}})
	},
	"AdvanceOperation":  func(x *exchange) any { return do(x, cloud.AdvanceOperation{Claim: x.claim()}) },
	"GetEffectPermit":   func(x *exchange) any { return do(x, cloud.GetEffectPermit{Effect: ws.EffectID(x.ID)}) },
	"GetDispatch":       func(x *exchange) any { return do(x, cloud.GetDispatch{Execution: ws.ExecutionID(x.ID)}) },
	"ListLiveSandboxes": func(x *exchange) any { return many(do(x, cloud.ListLiveSandboxes{}).Items) },
	"EndNode":           func(x *exchange) any { return do(x, cloud.EndNode{Node: ws.NodeInstanceID(x.ID), Version: x.Version}) },
	"ListPendingDispatches": func(x *exchange) any {
		return many(do(x, cloud.ListPendingDispatches{NodeID: ws.NodeID(x.Node)}).Items)
	},
	"PlanEffect": func(x *exchange) any {
		return do(x, cloud.PlanEffect{Claim: x.claim(), Kind: ws.EffectKind(x.Kind), Workspace: ws.ID(x.Workspace)})
	},
	"RecordEffectResult": func(x *exchange) any {
		proof := ws.Evidence{Kind: ws.EffectKind(x.Proof), Sandbox: ws.SandboxID(x.ID), NodeID: ws.NodeID(x.Node)}
		report := ws.EffectReport{State: ws.EffectState(x.State), ExternalID: x.Detail, Evidence: proof}
		return do(x, cloud.RecordEffectResult{Claim: x.claim(), Effect: ws.EffectID(x.ID), Report: report})
	},
	"DeferOperation": func(x *exchange) any {
		delay := time.Duration(x.Number) * time.Second
		return do(x, cloud.DeferOperation{Claim: x.claim(), State: ws.OperationState(x.State), Reason: ws.Reason(x.Detail), Delay: delay})
	},
	"RegisterNode": func(x *exchange) any {
		return do(x, cloud.RegisterNode{Registration: ws.Registration{
			Sandbox: ws.SandboxID(x.ID), Generation: ws.Generation(x.Number), NodeIdentity: x.identity(), Protocol: 1, ModelProxy: x.usual(),
		}})
	},
	"ReportNodeStatus": func(x *exchange) any {
		return do(x, cloud.ReportNodeStatus{Node: ws.NodeInstanceID(x.ID), Version: x.Version, State: ws.NodeState(x.State), Initialized: x.usual()})
	},
	"ReportNodeIdle": func(x *exchange) any {
		return do(x, cloud.ReportNodeIdle{Node: ws.NodeInstanceID(x.ID), IdleReport: ws.IdleReport{
			Version: x.Version, Operation: ws.OperationID(x.Owner), AdmissionEpoch: ws.AdmissionEpoch(x.Number), Idle: x.State == "idle",
		}})
	},
	"RecordDispatch": func(x *exchange) any {
		d := ws.Dispatch{ID: ws.ExecutionID(x.ID), Owner: ws.OwnerID(x.Owner), NodeID: ws.NodeID(x.Node), Input: x.input()}
		return do(x, cloud.RecordDispatch{Dispatch: d})
	},
	"RecordQueriedResult": func(x *exchange) any {
		return do(x, cloud.RecordQueriedResult{Owner: ws.OwnerID(x.Owner), Execution: ws.ExecutionID(x.ID), Result: x.result()})
	},
	"TakeOverNodeEvent": func(x *exchange) any {
		event := ws.TerminalEvent{Sequence: uint64(x.Number), Result: x.result(), Event: []byte(x.Events)}
		return do(x, cloud.TakeOverNodeEvent{Owner: ws.OwnerID(x.Owner), Execution: ws.ExecutionID(x.ID), TerminalEvent: event})
	},
	"TakeOverThreadEvents": func(x *exchange) any {
		call := cloud.TakeOverThreadEvents{Run: ws.RunID(x.Owner), Execution: ws.ExecutionID(x.ID)}
		for i, b := range []byte(x.Events) {
			call.Events = append(call.Events, ws.SessionEvent{Sequence: uint64(x.Number) + uint64(i), Record: []byte{b}})
		}
		return int64(do(x, call))
	},
	"Retry": func(x *exchange) any {
		return ask(x, cloud.RetryOperation{Operation: ws.OperationID(x.Owner), Version: x.Version})
	},
	"Wait":    func(*exchange) any { return []any{} },
	"Create":  (*exchange).create,
	"Request": (*exchange).request,
	"Audit":   (*exchange).audit,
}

func (x *exchange) usual() bool { return x.Proof == "usual" }

func (x *exchange) claim() cloud.Claim {
	return cloud.Claim{Operation: ws.OperationID(x.Owner), Version: x.Version}
}

func (x *exchange) identity() ws.NodeIdentity {
	return ws.NodeIdentity{NodeID: ws.NodeID(x.Node), Incarnation: ws.Incarnation(x.Detail)}
}

func (x *exchange) input() ws.Input {
	switch x.Kind {
	case "clone":
		return ws.Input{Kind: ws.Clone, Clone: &ws.CloneSpec{Repository: repository, Branch: x.Detail}}
	case "install_plugins":
		return ws.Input{Kind: ws.InstallPlugins, Plugins: []ws.Plugin{plugin(x.Detail)}}
	}
	return ws.Input{Kind: ws.AgentSession, Session: &ws.SessionSpec{
		Plugin: pluginID, PluginVersion: pluginVersion, Checkout: ws.ExecutionID(x.Detail), Git: author,
		Turn: ws.Turn{ID: x.turns[x.Owner], Content: prompt},
	}}
}

func detailOf(in ws.Input) string {
	switch {
	case in.Clone != nil:
		return in.Clone.Branch
	case in.Session != nil:
		return string(in.Session.Checkout)
	}
	return in.Plugins[0].Version
}

func (x *exchange) result() ws.Result {
	r, flaw := ws.Result{Node: x.identity(), Outcome: ws.Outcome(x.State)}, strings.TrimPrefix(x.Proof, "usual")
	switch x.State {
	case "clone_ready":
		r.Path, r.Commit = "/src", strings.Repeat("c", 40)+flaw
	case "plugins_result":
		r.Items = []ws.PluginItem{{ID: pluginID, Outcome: ws.PluginInstalled, Version: pluginVersion + flaw}}
	default:
		r.Reason = ws.Reason("interrupted" + flaw)
	}
	return r
}

func (x *exchange) foundTenant() error {
	ask(x, cloud.CreateTenant{Name: "Model", Slug: "model"})
	ask(x, cloud.PublishPlugin{Plugin: plugin(pluginVersion)})
	ask(x, cloud.SelectPlugin{Plugin: pluginID, PluginVersion: pluginVersion, Version: 1})
	return x.err
}

func (x *exchange) create() any {
	var made cloud.Accepted
	switch project := ws.ProjectID(x.ID); {
	case project == "":
		made = ask(x, cloud.CreateProject{ProjectSpec: ws.ProjectSpec{Name: "p", Repository: repository, DefaultBranch: branch}})
	case x.Detail == "run":
		spec := ws.RunSpec{Kind: ws.IssueRun, Subject: "1", Plugin: pluginID, Git: author}
		r := orZero(ask(x, cloud.CreateRun{Project: project, RunSpec: spec, Prompt: prompt}))
		x.turns[ID(r.ID)] = r.Thread.FirstTurn
		return Workspace{ID: ID(r.Target.Workspace), Project: ID(r.Project), Run: ID(r.ID)}
	default:
		made = ask(x, cloud.CreateWorkspace{Project: project, Title: "w"})
	}
	w := orZero(made.Workspace)
	return Workspace{ID: ID(w.ID), Project: ID(w.Project)}
}

// request takes the control that the request needs, which the model leaves out.
func (x *exchange) request() any {
	read := func() *ws.Workspace { return orZero(ask(x, cloud.GetWorkspace{Workspace: ws.ID(x.Workspace)})) }
	acknowledge := func(w *ws.Workspace) *ws.Workspace {
		if w.Sandbox == nil || w.Control.State == ws.ControlIdle {
			return w
		}
		do(x, cloud.AcknowledgeBinding{Workspace: w.ID, Acknowledgement: ws.Acknowledgement{
			Node: w.Node, ControlEpoch: w.Control.Epoch, ControlVersion: w.Control.Version, InputClosed: w.Control.State == ws.ControlDraining,
		}})
		return read()
	}
	w := read()
	if x.Kind != "administrative_stop" {
		w = acknowledge(w)
		w = acknowledge(orZero(ask(x, cloud.AcquireControl{Workspace: w.ID, Version: w.Control.Version})))
	}
	return ask(x, cloud.ChangeWorkspace{Workspace: w.ID, Kind: ws.OperationKind(x.Kind), Version: w.Version, Session: w.Control.Session}).Workspace
}

func (x *exchange) audit() any {
	var all []any
	err := x.server.DB.View(x.ctx, func(tx *store.Tx) error {
		all = []any{
			many(rows(x, tx, workspacedb.Workspaces, "workspace")), many(rows(x, tx, workspacedb.Operations, "operation")),
			many(rows(x, tx, workspacedb.Effects, "effect")), many(rows(x, tx, workspacedb.Nodes, "node")),
		}
		receipts := map[ws.ExecutionID]string{}
		for _, r := range rows(x, tx, workspacedb.Receipts, "receipt") {
			receipts[r.Execution] += string(r.Bytes)
		}
		for _, e := range rows(x, tx, workspacedb.Executions, "execution") {
			all = append(all, Execution{record(e).(Dispatch), receipts[e.ID], int64(e.Sequence), e.Closed})
		}
		return nil
	})
	x.err = errors.Join(x.err, err)
	return all
}

func rows[I ~string, T any](x *exchange, tx *store.Tx, table *workspacedb.Table[I, T], name string) []*T {
	ids, errIDs := store.Collect(x.ctx, tx, func(s store.Scanner) (id I, err error) {
		err = s.Scan(&id)
		return id, err
	}, "SELECT id FROM "+name+" ORDER BY id")
	all, err := table.All(x.ctx, workspacedb.NewUnit(tx), ids)
	x.err = errors.Join(x.err, errIDs, err)
	return all
}

func orZero[T any](p *T) *T { return cmp.Or(p, new(T)) }

func many[T any](list []T) (all []any) {
	for _, v := range list {
		all = append(all, v)
	}
	return all
}

// records flattens answers of the server into the model's records.
func records(answers ...any) (all []any) {
	for _, answer := range answers {
		switch a := answer.(type) {
		case []any:
			all = append(all, records(a...)...)
		case cloud.EffectResponse:
			all = append(all, record(a.Effect), record(a.Operation))
		case cloud.IdleResponse:
			all = append(all, a.Accepted, record(a.Node))
		case cloud.Accepted:
			all = append(all, record(a.Operation))
		case cloud.LiveSandbox:
			if all = append(all, record(a.Sandbox)); a.Node != nil {
				all = append(all, record(a.Node))
			}
		case *cloud.Snapshot:
			if a != nil {
				all = append(all, records(a.Operation, many(a.Effects), many(a.Workspaces), many(a.Nodes), many(a.Executions))...)
			}
		case *cloud.WorkItem:
			if a != nil {
				all = append(all, Work{ID(a.Run), ID(a.Target.Sandbox), ID(a.Target.NodeID), detailOf(a.Input)})
			}
		default:
			all = append(all, record(a))
		}
	}
	return all
}

func record(of any) any {
	switch r := of.(type) {
	case lease.Lease:
		return Lease{r.Holder, int64(r.Epoch), r.Until.Unix() - origin}
	case ws.Permit:
		return Permit{ID(r.Sandbox), int64(r.Generation), int64(r.Epoch), r.Expires.Unix() - origin}
	case *ws.Sandbox:
		return Sandbox{ID(r.ID), string(r.State), r.SubstrateID, ID(r.NodeID)}
	case *ws.Workspace:
		return Workspace{
			ID(r.ID), ID(r.Project), ID(r.Run), string(r.Desired), string(r.State), int64(r.Generation), int64(r.AdmissionEpoch),
			record(orZero(r.Sandbox)).(Sandbox), ID(r.Checkout),
		}
	case *ws.Operation:
		return Operation{ID(r.ID), ID(r.Workspaces[0]), string(r.Kind), string(r.State), string(r.Step), string(r.ErrorCode), int64(r.Epoch), r.Version}
	case *ws.Effect:
		return Effect{
			ID(r.ID), ID(r.Operation), ID(r.Sandbox), string(r.Kind), string(r.State), r.ExternalID,
			string(r.Evidence.Kind), ID(r.Evidence.NodeID), int64(r.ReconciledEpoch),
		}
	case *ws.Node:
		return Node{ID(r.ID), ID(r.Workspace), ID(r.Sandbox), ID(r.NodeID), ID(r.Incarnation), string(r.State), r.ModelProxy, int64(r.IdleAt), r.Version}
	case *ws.Execution:
		result := orZero(r.Result)
		return Dispatch{
			ID(r.ID), ID(r.Owner), ID(r.Workspace), ID(r.NodeID), string(r.Input.Kind), detailOf(r.Input),
			string(result.Outcome), ID(result.Node.Incarnation),
		}
	case int64, Workspace, Execution:
		return r
	}
	panic(fmt.Sprintf("the model has no record for a %T", of))
}
