package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file makes calls. Blind ones would all be refused at the first check, so
// it looks at the model's state, makes a call that fits, and may spoil one field.

const unknownID = "00000000-0000-7000-8000-000000000000"

var (
	writeActions = slices.Sorted(maps.Keys(replayable))
	otherActions = []string{"ClaimOperation", "ClaimWork", "GetEffectPermit", "GetDispatch", "ListPendingDispatches", "ListLiveSandboxes"}
	anyOutcome   = []string{"clone_ready", "clone_failed", "plugins_result", "plugins_failed", "agent_session_ended"}
	otherStates  = map[string][]string{
		"RecordEffectResult": {"absent", "running", "failed", "planned"}, "DeferOperation": {"blocked", "blocked", "queued"},
		"ReportNodeStatus": {"disconnected", "disconnected", "ended"}, "ReportNodeIdle": {"busy"},
		"TakeOverNodeEvent": anyOutcome, "RecordQueriedResult": anyOutcome,
	}
	otherKinds = map[string][]string{
		"PlanEffect":     {"sandbox_ensure", "sandbox_terminate", "workspace_data_delete", "plugin_ensure"},
		"RecordDispatch": {"clone", "install_plugins", "agent_session"},
	}
)

func pick[T any](h *history, from ...T) (none T) {
	if len(from) == 0 {
		return none
	}
	return from[h.rand.IntN(len(from))]
}

func where[T any](list []T, is func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !is(v) })
}

func (h *history) chance(percent int) bool { return h.rand.IntN(100) < percent }

func (h *history) fresh(prefix string) string {
	h.serial++
	return fmt.Sprint(prefix, h.serial)
}

func (h *history) process() Process {
	return Process{pick(h, "a", "b", "c"), pick(h, "", "1", "2", "3")}
}

// asHolder begins a call of the last holder, whose lease may be over.
func (h *history) asHolder(action string) Call {
	s := h.states[0]
	return Call{Action: action, Process: cmp.Or(s.holder, Process{Controller: "a"}), Epoch: s.lease.Epoch}
}

func (h *history) leaseCall() Call {
	c := h.asHolder(pick(h, "AcquireLease", "AcquireLease", "RenewLease", "RenewLease", "ReleaseLease", "CheckLease"))
	if c.Action == "AcquireLease" || h.chance(25) {
		c.Process = pick(h, h.process(), Process{c.Controller, h.process().Instance})
		c.Epoch += pick[int64](h, -1, 0, 1)
	}
	return c
}

func (h *history) live() []workspaceState {
	return where(h.states[0].workspaces, func(w workspaceState) bool { return w.Observed != "deleted" })
}

// focus picks a Workspace, mostly one that has something to do.
func (h *history) focus() workspaceState {
	s := h.states[0]
	busy := where(s.workspaces, func(w workspaceState) bool { return s.unfinished(w.ID) != nil || w.offers || s.pending(w.ID) != nil })
	if len(busy) == 0 || h.chance(10) {
		return pick(h, s.workspaces...)
	}
	return pick(h, busy...)
}

// userCall returns something that a user may do now, if it happens on one.
func (h *history) userCall() (c Call, ok bool) {
	s, w := h.states[0], pick(h, h.live()...)
	if n := len(h.live()); n == 0 || n < 3 && w.installed && h.chance(50) || n < 3 && h.chance(10) {
		if !w.installed {
			return Call{Action: "Create", Kind: "create_project"}, true
		}
		return Call{Action: "Create", Kind: "create_workspace", ID: w.Project, Detail: pick(h, "run", "run", "")}, true
	}
	c = h.asHolder("Request")
	switch c.Workspace = w.ID; {
	case w.Run != "" || s.unfinished(w.ID) != nil:
		return c, false
	case w.Observed == "stopped":
		c.Kind = pick(h, "start", "delete_workspace")
	case s.held() && s.ready(w.ID):
		c.Kind = pick(h, "stop", "restart", "administrative_stop", "delete_workspace")
	default:
		c.Kind = "administrative_stop"
	}
	return c, !w.main || c.Kind != "delete_workspace"
}

// due returns the action that a good controller takes next for w.
func (h *history) due(w workspaceState) string {
	s := h.states[0]
	switch o := s.unfinished(w.ID); {
	case !s.held():
		return "AcquireLease"
	case w.Sandbox.live() && s.current(w.ID) == nil && (w.Desired == "running" || o.Step == "quiesce"):
		return "RegisterNode"
	case s.current(w.ID) != nil && !s.ready(w.ID):
		return "ReportNodeStatus"
	case o != nil:
		return h.dueStep(w, o)
	case w.offers:
		return pick(h, "ClaimWork", "RecordDispatch")
	case s.pending(w.ID) != nil && h.chance(80):
		return "TakeOverThreadEvents"
	}
	return "TakeOverNodeEvent"
}

func (h *history) dueStep(w workspaceState, o *operationState) string {
	s := h.states[0]
	kind, _ := stepInput(o.Step)
	switch e := s.effect(o.ID, stepEffects[o.Step]); {
	case oneOf(o.State, "blocked", "retry_wait") && w.Run == "" && h.chance(50):
		return "Retry"
	case o.State != "running" || o.Epoch != s.lease.Epoch:
		return "ClaimOperation"
	case s.unreconciled(o) != nil || e != nil && e.State != "succeeded":
		return pick(h, "RecordEffectResult", "RecordEffectResult", "GetEffectPermit")
	case w.Sandbox.ID == "" && oneOf(o.Step, "quiesce", "terminate"):
	case e == nil && stepEffects[o.Step] != "":
		return "PlanEffect"
	case s.pending(w.ID) != nil:
		return pick(h, "TakeOverNodeEvent", "TakeOverNodeEvent", "RecordQueriedResult")
	case oneOf(o.Step, "clone", "plugin") && s.latest(o).Outcome != outcomes[kind][0]:
		return "RecordDispatch"
	case o.Step == "quiesce" && s.current(w.ID).IdleAt != w.Admission:
		return "ReportNodeIdle"
	}
	return "AdvanceOperation"
}

// current returns now, or when that is nil any of the records that belong.
func current[T any](h *history, now *T, all []T, belongs func(T) bool) T {
	if now != nil {
		return *now
	}
	return pick(h, where(all, belongs)...)
}

// call fills in an action as well as w's records allow, whether it is due or not.
func (h *history) call(action string, w workspaceState) Call {
	s, c := h.states[0], h.asHolder(action)
	if h.chance(92) { // also where it must be ignored
		c.Submission = h.fresh("s")
	}
	o := current(h, s.unfinished(w.ID), s.operations, func(o operationState) bool { return o.Workspace == w.ID })
	e := current(h, cmp.Or(s.unreconciled(&o), s.effect(o.ID, stepEffects[o.Step])), s.effects, func(e Effect) bool { return e.Operation == o.ID })
	n := current(h, s.current(w.ID), s.nodes, func(n nodeState) bool { return n.Workspace == w.ID })
	name := cmp.Or(w.Sandbox.Node, h.fresh("node"))
	switch action {
	case "AcquireLease":
		c.Process = pick(h, c.Process, h.process())
	case "ClaimOperation":
		c.Owner = pick(h, unknownID, unknownID, pick(h, s.operations...).ID)
	case "AdvanceOperation", "Retry":
		c.Owner, c.Version = o.ID, o.Version
	case "PlanEffect":
		c.Owner, c.Version, c.Workspace, c.Kind = o.ID, o.Version, w.ID, cmp.Or(stepEffects[o.Step], "sandbox_terminate")
	case "RecordEffectResult":
		c.Owner, c.Version, c.ID, c.State, c.Proof = o.ID, o.Version, e.ID, "succeeded", e.Kind
		if c.Detail, c.Node = cmp.Or(e.External, h.fresh("external")), e.Node; e.Kind == "sandbox_ensure" {
			c.Node = name
		}
	case "DeferOperation":
		c.Owner, c.Version, c.State, c.Detail, c.Number = o.ID, o.Version, "retry_wait", "external_failure", pick[int64](h, 1, 1, 10, 3600)
	case "GetEffectPermit":
		c.ID = e.ID
	case "RegisterNode":
		c.ID, c.Number, c.Node, c.Proof = cmp.Or(w.Sandbox.ID, n.Sandbox), w.Generation, name, "usual"
		c.Detail = cmp.Or(pick(h, "", n.Incarnation), h.fresh("boot"))
	case "ReportNodeStatus":
		c.ID, c.Version, c.State, c.Proof = n.ID, n.Version, "connected", "usual"
	case "EndNode":
		c.ID, c.Version = n.ID, n.Version
	case "ReportNodeIdle":
		c.ID, c.Version, c.Owner, c.Number, c.State = n.ID, n.Version, o.ID, w.Admission, "idle"
	case "ListPendingDispatches":
		c.Node = pick(h, "", name)
	case "RecordDispatch":
		c.ID, c.Owner, c.Node = h.fresh("x"), o.ID, name
		if c.Kind, c.Detail = stepInput(o.Step); w.Run != "" && w.installed {
			c.Owner, c.Kind, c.Detail = w.Run, "agent_session", w.Checkout
		}
	case "GetDispatch", "TakeOverThreadEvents", "TakeOverNodeEvent", "RecordQueriedResult":
		h.report(&c, current(h, s.pending(w.ID), s.executions, func(e Execution) bool { return e.Workspace == w.ID }))
	}
	return c
}

func (h *history) report(c *Call, e Execution) {
	c.ID, c.Owner = e.ID, e.Owner
	switch c.Action {
	case "TakeOverThreadEvents":
		from := max(0, len(e.Receipts)-pick(h, 0, 0, 1, 2))
		c.Number, c.Events = int64(from+1), e.Receipts[from:]+pick(h, "a", "b", "cd")
		return
	case "TakeOverNodeEvent":
		if c.Number, c.Events = e.Sequence+1, "z"; e.Closed || e.Kind == "clone" && h.chance(50) {
			c.Number--
		}
	}
	possible := outcomes[cmp.Or(e.Kind, "clone")]
	c.Node, c.Detail, c.Proof = e.Node, "boot", "usual"
	c.State = cmp.Or(e.Outcome, pick(h, possible[0], possible[0], pick(h, possible...)))
}

// spoil changes one of the fields that c uses.
func (h *history) spoil(c Call) Call {
	if c.Action == "Retry" {
		c.Version--
		return c
	}
	s, other := h.states[0], h.call(c.Action, pick(h, h.states[0].workspaces...))
	ways := []func(){pick(h,
		func() { c.Epoch += pick[int64](h, -1, 1) },
		func() { c.Process = h.process() },
		func() { c.Submission = pick(h, h.earlier().Submission, strings.Repeat("s", 200+h.rand.IntN(2))) },
	)}
	text := func(field *string, values ...string) {
		if *field != "" && len(values) > 0 {
			ways = append(ways, func() { *field = pick(h, values...) })
		}
	}
	text(&c.Owner, "", unknownID, other.Owner, pick(h, s.operations...).ID)
	text(&c.Workspace, "", unknownID, other.Workspace)
	text(&c.ID, "", other.ID, pick(h, s.effects...).ID, pick(h, s.nodes...).ID, pick(h, s.executions...).ID)
	text(&c.Kind, otherKinds[c.Action]...)
	text(&c.State, otherStates[c.Action]...)
	text(&c.State, otherStates[c.Action]...) // twice: these lead to new states, and not only to refusals
	text(&c.Node, "", "stranger")
	text(&c.Detail, "", "other", "clone_result_unknown")
	text(&c.Proof, "flawed")
	text(&c.Events, "", "a", "y")
	for _, n := range []*int64{&c.Version, &c.Number} {
		if *n != 0 {
			ways = append(ways, func() { *n = pick(h, 0, *n-1, *n+1) })
		}
	}
	pick(h, ways...)()
	return c
}

// earlier returns a call that a controller has sent, mostly a recent one.
func (h *history) earlier() Call {
	return cmp.Or(pick(h, h.sent[max(0, len(h.sent)-pick(h, 2, 6, 1000)):]...), h.asHolder("CheckLease"))
}

// again returns c as a replay, an altered replay, a repeat under a new
// submission, or as the present holder would resend it.
func (h *history) again(c Call) Call {
	switch holder := h.asHolder(""); h.rand.IntN(6) {
	case 0:
		return h.spoil(c)
	case 1:
		c.Submission = h.fresh("s")
	case 2:
		c.Submission = h.fresh("s")
		return h.spoil(c)
	case 3:
		c.Process, c.Epoch = holder.Process, holder.Epoch
	}
	return c
}

func (h *history) anyCall(w workspaceState) Call {
	var c Call
	switch n := h.rand.IntN(100); {
	case n < 7:
		return h.leaseCall()
	case n < 22:
		return h.again(h.earlier())
	case n < 30:
		c = h.call(pick(h, otherActions...), w)
	case n < 52:
		c = h.call(pick(h, writeActions...), w)
	default:
		c = h.call(h.due(w), w)
	}
	if h.chance(25) {
		return h.spoil(c)
	}
	return c
}

// rivals returns calls that are meant to collide: twins, calls on one Workspace,
// and changes of the lease beneath them.
func (h *history) rivals() []Call {
	w := h.focus()
	calls := []Call{h.call(h.due(w), w)}
	for range 1 + h.rand.IntN(5) {
		switch h.rand.IntN(6) {
		case 0, 1:
			calls = append(calls, h.again(pick(h, calls...)))
		case 2:
			calls = append(calls, h.leaseCall())
		case 3:
			calls = append(calls, h.anyCall(h.focus()))
		default:
			calls = append(calls, h.anyCall(w))
		}
	}
	return calls
}
