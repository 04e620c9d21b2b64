package workspace

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lease"
)

const walkAgent = "walk/agent"

var errNoSubject = fault.New(fault.NotFound, "the subject of the action")

// vary returns usual or, in a fuzzed attempt, occasionally one of others.
func vary[T any](x *attempt, usual T, others ...T) T {
	if x.fuzzed && x.rand.IntN(4) == 0 {
		return anyOf(x.memStore, others...)
	}
	return usual
}

func errorOf[T any](_ T, err error) error { return err }

// Preconditions that package cloud checks before it calls a rule.
func always(*Aggregate) bool       { return true }
func visible(a *Aggregate) bool    { return a.Run == nil && a.W.State != Deleted }
func visibleRun(a *Aggregate) bool { return a.Run != nil && !a.Run.Deleted }
func hasRun(a *Aggregate) bool     { return a.Run != nil }
func hasNode(a *Aggregate) bool    { return a.Node != nil }
func hasOp(a *Aggregate) bool      { return a.Op != nil }

type action struct {
	applies func(*Aggregate) bool
	do      func(*attempt, *Aggregate) error
}

var actionNames = slices.Sorted(maps.Keys(actions))

var actions = map[string]action{
	"wait": {always, func(x *attempt, _ *Aggregate) error {
		delay := WaitTimeout
		if x.fuzzed {
			delay = anyOf(x.memStore, time.Second, HeartbeatTimeout, SessionTTL, WaitTimeout, WaitTimeout, DeliveryTimeout, RetryTimeout)
		}
		x.now = x.now.Add(delay)
		return nil
	}},
	"handover": {hasOp, func(x *attempt, _ *Aggregate) error { x.epoch++; return nil }},
	"sweep": {always, func(x *attempt, a *Aggregate) error {
		if a.MaintainPlugins(x.tenant()); a.Run != nil {
			return a.Tick()
		}
		return nil
	}},

	// Users.
	"select": {visible, func(x *attempt, _ *Aggregate) error {
		return x.tenant().Select(Plugin{ID: anyOf(x.memStore, walkAgent, "walk/tool"), Version: vary(x, "1", "2")})
	}},
	"deselect":      {visible, func(x *attempt, _ *Aggregate) error { return x.tenant().Deselect(vary(x, "walk/tool", walkAgent)) }},
	"new workspace": {visible, func(x *attempt, _ *Aggregate) error { return errorOf(x.newWorkspace(2)) }},
	"new issue run": {visible, func(x *attempt, _ *Aggregate) error { return x.newRun(IssueRun) }},
	"new workflow":  {visible, func(x *attempt, _ *Aggregate) error { return x.newRun(WorkflowRun) }},
	"new standalone run": {visible, func(x *attempt, _ *Aggregate) error {
		a, err := x.newWorkspace(3)
		if err != nil {
			return err
		}
		k := Task{Prompt: "go", RunOptions: RunOptions{KeepOpen: anyOf(x.memStore, true, false), TimeoutSeconds: anyOf[int64](x.memStore, 0, 1, 3600)}}
		return errorOf(a.NewStandaloneRun(k, &Agent{Version: "1"}, nil, stored[Run](x.memStore, x.prior)))
	}},
	"delete project": {visible, func(x *attempt, _ *Aggregate) error {
		var all []*Aggregate
		for _, id := range x.live {
			all = append(all, x.open(id))
		}
		p := load[Project](x, x.project)
		return errorOf(p.Delete(x.Change, testUser, p.Version, all))
	}},
	"acquire": {visible, func(_ *attempt, a *Aggregate) error { return a.Acquire(testUser.User, a.W.Control.Version) }},
	"renew or release": {visible, func(x *attempt, a *Aggregate) error {
		err := a.CheckSession(testUser.User, a.W.Control.Session, a.W.Control.Version)
		anyOf(x.memStore, a.RenewSession, a.EndSession)()
		return err
	}},
	"request": {visible, func(x *attempt, a *Aggregate) error {
		kind := anyOf(x.memStore, Start, Start, Restart, Stop, AdministrativeStop, DeleteWorkspace)
		return errorOf(a.Request(kind, testUser, a.W.Version, a.W.Control.Session))
	}},
	"force stop": {visible, func(x *attempt, a *Aggregate) error {
		return errorOf(a.RequestForceStop(testUser, a.W.Version, "stuck", anyOf(x.memStore, true, false)))
	}},
	"retry": {func(a *Aggregate) bool { return visible(a) && hasOp(a) }, func(x *attempt, a *Aggregate) error {
		return a.Op.Retry(x.Change, a.Op.Version)
	}},
	"cancel run": {visibleRun, func(x *attempt, a *Aggregate) error { return a.CancelRun(testUser, vary(x, false, true)) }},
	"delete run": {visibleRun, func(_ *attempt, a *Aggregate) error { return a.DeleteRun(testUser, a.Run.Version) }},
	"submit":     {visibleRun, func(_ *attempt, a *Aggregate) error { return errorOf(a.Submit([]string{"more"})) }},
	"end thread": {visibleRun, func(_ *attempt, a *Aggregate) error { a.EndThread(UserEnded); return nil }},

	// The controller.
	"claim": {func(a *Aggregate) bool { return hasOp(a) && claimable(a) }, func(x *attempt, a *Aggregate) error {
		return a.Op.Claim(x.Change, x.epoch)
	}},
	"plan": onClaim(func(x *attempt, a *Aggregate, s *Scope) error {
		return errorOf(s.Plan(vary(x, effectOf[s.Op.Step], SandboxEnsure, SandboxTerminate, WorkspaceDataDelete), a.W.ID))
	}),
	"record": onClaim(func(x *attempt, _ *Aggregate, s *Scope) error {
		if len(s.Effects) == 0 {
			return errNoSubject
		}
		e := s.Effects[max(0, slices.IndexFunc(s.Effects, x.unrecorded))]
		return errorOf(s.Record(e.ID, x.report(e)))
	}),
	"advance": onClaim(func(x *attempt, _ *Aggregate, s *Scope) error { return s.Advance(x.tenant()) }),
	"defer": onClaim(func(x *attempt, _ *Aggregate, s *Scope) error {
		return s.Op.Defer(x.Change, vary(x, OpRetryWait, OpBlocked), ReasonNodeUnavailable, time.Second)
	}),
	"register": {func(a *Aggregate) bool { return a.W.Sandbox != nil }, func(x *attempt, a *Aggregate) error {
		who := NodeIdentity{"node", Incarnation(x.NewID())}
		return errorOf(a.Register(Registration{Sandbox: a.W.Sandbox.ID, Generation: a.W.Generation, NodeIdentity: who}, nil))
	}},
	"status": {hasNode, func(x *attempt, a *Aggregate) error {
		return a.ReportStatus(a.Node, a.Node.Version, vary(x, NodeConnected, NodeDisconnected), true)
	}},
	"end node": {hasNode, func(_ *attempt, a *Aggregate) error { return a.EndNode(a.Node, a.Node.Version) }},
	"idle": {hasNode, func(x *attempt, a *Aggregate) error {
		r := IdleReport{Version: a.Node.Version, Operation: a.W.Operation, AdmissionEpoch: a.W.AdmissionEpoch, Idle: vary(x, true, false)}
		if err := a.ReportIdle(a.Node, r); err != nil || r.Idle {
			return err
		}
		return x.scope(a.Op).FailBusy()
	}},
	"acknowledge": {hasNode, func(x *attempt, a *Aggregate) error {
		b, _ := a.Binding(x.lease())
		return a.Acknowledge(Acknowledgement{
			Node: b.Node, ControlEpoch: b.ControlEpoch, ControlVersion: b.ControlVersion, InputClosed: vary(x, b.InputClosed, true, false),
			Unfinished: vary(x, nil, []ExecutionID{a.W.Execution}),
		})
	}},
	"confirm": {func(a *Aggregate) bool { return a.ForceStop != nil }, func(x *attempt, a *Aggregate) (err error) {
		f, c := a.ForceStop, Confirmation{Version: a.ForceStop.Version, Terminated: true, LateEnsureFenced: vary(x, true, false)}
		if f.Effect != nil {
			c.Effect, err = f.Effect.ID, errorOf(a.PermitForceStop(x.lease(), f, f.Effect.ID))
		}
		return cmp.Or(err, a.ConfirmForceStop(f, c))
	}},
	"dispatch step": {hasOp, func(x *attempt, a *Aggregate) error {
		p := load[Project](x, a.W.Project)
		in := cmp.Or(a.Op.PluginInput, &Input{Kind: Clone, Clone: &CloneSpec{p.Repository, a.W.Ref}})
		return errorOf(a.DispatchStep(Dispatch{ExecutionID(x.NewID()), OwnerID(a.Op.ID), "node", *in}, x.epoch, p))
	}},
	"dispatch work": {hasRun, func(x *attempt, a *Aggregate) error {
		return errorOf(a.DispatchWork(Dispatch{ExecutionID(x.NewID()), OwnerID(a.Run.ID), "node", cmp.Or(a.Run.Work, &Work{}).Input}, x.epoch))
	}},
	"take over": onExecution(always, func(x *attempt, a *Aggregate, e *Execution) error {
		t := TerminalEvent{Sequence: vary(x, e.Sequence+1, e.Sequence), Result: x.result(e), Event: []byte("end")}
		return a.TakeOver(e, t, x.receipt(e, t.Sequence), vary(x, ObjectsMatch, ObjectsDiffer, NotVerified))
	}),
	"query": onExecution(hasOp, func(x *attempt, a *Aggregate, e *Execution) error { return a.RecordQueried(e, x.result(e)) }),
	"emit record": onExecution(hasRun, func(x *attempt, a *Aggregate, e *Execution) error {
		const echo = `{"type":"update","update":{"sessionUpdate":"user_message_chunk"}}`
		turn, record := a.Run.Thread.FirstTurn, `{"type":"turnEnded"}`
		if queued := a.Run.Thread.Queued; len(queued) > 0 {
			turn, record = queued[0], echo
		}
		v := SessionEvent{Sequence: e.Sequence + 1, Turn: turn, Record: []byte(vary(x, record, echo, `{"type":"update"}`, `{"type":"meta"}`, "?"))}
		return a.TakeOverRecord(e, v, nil)
	}),
	"deliver command": {hasRun, func(x *attempt, a *Aggregate) error {
		if c := x.command(a); c != nil {
			return a.MarkDelivered(c, a.Run.Session)
		}
		return errNoSubject
	}},
	"late result": onExecution(hasRun, func(x *attempt, a *Aggregate, e *Execution) error {
		return x.creation(a).RecordLateResult(e, x.result(e))
	}),
	"late effect": {hasRun, func(x *attempt, a *Aggregate) error {
		if s := x.creation(a); len(s.Effects) > 0 {
			return errorOf(s.RecordLateEffect(s.Effects[0].ID, x.report(s.Effects[0])))
		}
		return errNoSubject
	}},
	"report failure": {always, func(x *attempt, a *Aggregate) error {
		k := FailureReport{Failure: Failure{Code: anyOf(x.memStore, "model_timeout", "tool_missing")}, Permanent: anyOf(x.memStore, true, false)}
		if a.W.Sandbox != nil {
			k.LostSandbox = vary(x, "", a.W.Sandbox.ID)
		}
		a.ReportFailure(k)
		return nil
	}},
	"permits": {always, (*attempt).permits},
}

func claimable(a *Aggregate) bool {
	return !a.Op.ClaimAt.IsZero() && (a.Op.State != OpRetryWait || !a.Op.ClaimAt.After(a.Now))
}

func onClaim(do func(*attempt, *Aggregate, *Scope) error) action {
	return action{hasOp, func(x *attempt, a *Aggregate) error {
		if err := a.Op.CheckClaim(x.epoch, a.Op.Version); err != nil {
			return err
		}
		return do(x, a, x.scope(a.Op))
	}}
}

func onExecution(applies func(*Aggregate) bool, do func(*attempt, *Aggregate, *Execution) error) action {
	return action{applies, func(x *attempt, a *Aggregate) error {
		all := storedOf[Execution](x.memStore, a.W.ID)
		if len(all) == 0 {
			return errNoSubject
		}
		return do(x, a, load[Execution](x, vary(x, all[len(all)-1], all...).ID))
	}}
}

func (x *attempt) tenant() *Tenant { return load[Tenant](x, testUser.Tenant) }
func (x *attempt) lease() lease.Lease {
	return lease.Lease{Epoch: x.epoch, Until: x.Now.Add(time.Second)}
}

func (x *attempt) unrecorded(e *Effect) bool {
	return e.State != EffectSucceeded || e.ReconciledEpoch != x.epoch
}

func (x *attempt) creation(a *Aggregate) *Scope {
	return x.scope(load[Operation](x, storedOf[Operation](x.memStore, a.W.ID)[0].ID))
}

func (x *attempt) receipt(e *Execution, sequence uint64) *Receipt {
	return stored[Receipt](x.memStore, fmt.Sprint(e.ID, "/", sequence))
}

func (x *attempt) command(a *Aggregate) *Command {
	for _, c := range storedOf[Command](x.memStore, a.W.ID) {
		if c.State == CommandQueued {
			return load[Command](x, c.ID)
		}
	}
	return nil
}

func (x *attempt) newWorkspace(limit int) (*Aggregate, error) {
	a, err := load[Project](x, x.project).NewWorkspace(x.Change, testUser.User, MaxWorkspaces-limit+len(x.live), "w", "")
	x.opened = append(x.opened, a)
	return a, err
}

func (x *attempt) newRun(kind RunKind) error {
	a, err := x.newWorkspace(3)
	if err != nil {
		return err
	}
	prior := vary(x, stored[Run](x.memStore, x.prior), nil)
	return errorOf(a.NewRun(x.tenant(), RunSpec{Kind: kind, Subject: "1", Plugin: walkAgent}, []string{"go"}, prior))
}

func (x *attempt) report(e *Effect) EffectReport {
	state := vary(x, EffectSucceeded, EffectAbsent, EffectRunning, EffectFailed)
	return EffectReport{State: state, ExternalID: "external", Evidence: Evidence{Kind: e.Kind, Sandbox: e.Sandbox, NodeID: "node"}}
}

func (x *attempt) result(e *Execution) Result {
	possible, digest := outcomes[e.Input.Kind], strings.Repeat("d", 64)
	r := Result{Node: NodeIdentity{NodeID: e.NodeID}, Outcome: vary(x, possible[0], possible[min(1, len(possible)-1):]...)}
	if r.Outcome == RevisionDelivered { // few fuzzed attempts get this far
		r.Outcome = anyOf(x.memStore, RevisionDelivered, RevisionUnchanged)
	}
	switch spec := e.Input.Delivery; r.Outcome {
	case CloneReady:
		r.Commit = strings.Repeat("c", 40)
	case PluginsResult:
		for _, p := range e.Input.Plugins {
			item := PluginItem{ID: p.ID, Outcome: PluginInstalled, Version: p.Version}
			if e.Input.Kind == RemovePlugins {
				item = PluginItem{ID: p.ID, Outcome: PluginRemoved}
			}
			r.Items = append(r.Items, vary(x, item, item, PluginItem{ID: p.ID, Outcome: PluginFailed, Reason: pluginFailures[0]}))
		}
	case RevisionDelivered, RevisionUnchanged:
		r.Revision = &Declaration{digest, spec.BaseCommit, spec.Ref, StoredObject{spec.BundleKey, 1, digest}, StoredObject{spec.HistoryKey, 1, digest}}
		if r.Outcome == RevisionUnchanged {
			r.Revision.FinalCommit, r.Revision.Bundle = vary(x, spec.BaseCommit, digest), StoredObject{}
		}
	default:
		r.Reason = vary(x, reasons[r.Outcome][0], reasons[r.Outcome]...)
	}
	return r
}

// permits requests permits and grants for all of the Workspace's past and current effects and executions.
func (x *attempt) permits(a *Aggregate) error {
	for _, e := range storedOf[Effect](x.memStore, a.W.ID) {
		p, err := a.PermitEffect(x.lease(), e)
		current := a.ForceStop == nil && e.Sandbox == cmp.Or(a.W.Sandbox, &Sandbox{}).ID
		x.assert(err != nil || current && !p.Expires.After(x.lease().Until), "an effect is permitted on the current sandbox, within the lease")
	}
	for _, e := range storedOf[Execution](x.memStore, a.W.ID) {
		e = load[Execution](x, e.ID)
		_, err := a.PermitExecution(x.lease(), a.W.Node, a.W.Control.Epoch, e.ID, &testUser)
		refused := err != nil && errorOf(a.Uploads(e, nil)) != nil && errorOf(a.Download(e)) != nil
		x.assert(refused || e == a.Pending() && a.W.Sandbox.Live(), "only a pending execution in a live sandbox gets permits and grants")
	}
	return nil
}

// nextAction returns what a cooperative controller and Node do next, or "" if they can only wait. It
// assumes that users retry blocked operations.
func (x *attempt) nextAction(a *Aggregate) string {
	switch w, c, r := a.W, a.W.Control, a.Run; {
	case a.ForceStop != nil:
		return "confirm"
	case w.Sandbox.Live() && a.Node == nil && (a.Op == nil || a.Op.Step != StepTerminate):
		return "register"
	case a.Node != nil && !a.Node.ready(x.Now):
		return "status"
	case a.Node != nil && (c.closing() || c.State != ControlIdle && !c.Confirmed):
		return "acknowledge"
	case x.fuzzed && c.State == ControlHeld: // otherwise few walks would use a session
		return "request"
	case r != nil && !r.TickAt.IsZero() && !r.TickAt.After(x.Now), w.CanChangePlugins() && w.PluginsSeen < x.tenant().Version:
		return "sweep"
	case a.Op != nil:
		return x.nextStepAction(a)
	case r == nil:
	case r.HasWork() && !r.Work.Due.After(x.Now):
		return "dispatch work"
	case r.AcceptsCommands() && x.command(a) != nil:
		return "deliver command"
	case a.Pending() != nil && !r.Thread.open():
		return "take over"
	case a.Pending() != nil && r.Thread.State != ThreadIdle:
		return "emit record"
	}
	return ""
}

func (x *attempt) nextStepAction(a *Aggregate) string {
	switch {
	case a.Op.State == OpBlocked && a.Run == nil:
		return "retry"
	case !claimable(a):
		return ""
	case !a.Op.runsAt(x.epoch):
		return "claim"
	}
	s := x.scope(a.Op)
	if slices.ContainsFunc(s.Effects, x.unrecorded) {
		return "record"
	}
	if slices.ContainsFunc(s.Workspaces, func(b *Aggregate) bool { return b.ForceStop != nil || x.missing(s, b) != "" }) {
		return x.missing(s, a)
	}
	return "advance"
}

// missing returns the action that produces the current step's evidence for a.
func (x *attempt) missing(s *Scope, a *Aggregate) string {
	switch step := s.Op.Step; {
	case a.W.Sandbox == nil && (step == StepQuiesce || step == StepTerminate):
	case effectOf[step] != "" && s.effect(effectOf[step], a.W.ID) == nil:
		return "plan"
	case a.Pending() != nil:
		return "take over"
	case step == StepClone && !a.lastOfOperation().endedIn(CloneReady), step == StepPlugin && !a.lastOfOperation().endedIn(PluginsResult):
		return "dispatch step"
	case step == StepQuiesce && !a.Node.idle(x.Now, a.W.AdmissionEpoch):
		return "idle"
	}
	return ""
}
