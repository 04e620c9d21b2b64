package model

import "slices"

// Every Project has this branch, and the tenant one plugin at this version.
const branch, pluginVersion = "main", "1"

const workPatience = 10

// Dispatch is what a controller is shown of an execution.
type Dispatch struct {
	ID, Owner, Workspace ID
	Node, Kind, Input    string
	Outcome, Incarnation string // of its result
}

// Execution is a dispatch with its receipts.
type Execution struct {
	Dispatch
	Receipts string // one byte for each
	Sequence int64  // of the last
	Closed   bool   // the last is of the terminal event
}

// Work is a session that waits for its dispatch.
type Work struct{ Run, Sandbox, Node, Input string }

func (d Dispatch) key() ID { return d.ID }

// outcomes has the good one of each kind first.
var outcomes = map[string][]string{
	"clone":           {"clone_ready", "clone_failed"},
	"install_plugins": {"plugins_result", "plugins_failed"},
	"agent_session":   {"agent_session_ended"},
}

func (s *State) latest(o *operationState) Dispatch {
	if len(o.executions) == 0 {
		return Dispatch{}
	}
	return find(s.executions, o.executions[len(o.executions)-1]).Dispatch
}

func (s *State) pending(w ID) *Execution {
	return first(s.executions, func(e Execution) bool { return e.Workspace == w && e.Outcome == "" })
}

// claimWork offers the oldest work, or any once that has waited too long.
func (s *step) claimWork(Call) []any {
	due := slices.DeleteFunc(slices.Clone(s.workspaces), func(w workspaceState) bool { return !w.offers || w.Observed != "ready" })
	if len(due) == 0 {
		s.note = "none"
		return nil
	}
	oldest := slices.MinFunc(due, func(a, b workspaceState) int { return int(a.offered - b.offered) })
	w := first(due, func(w workspaceState) bool { return w.Run == chosen[Work](s).Run })
	if w == nil || w.offered > oldest.offered && s.now < oldest.offered+workPatience {
		w = &oldest
	}
	return []any{Work{w.Run, w.Sandbox.ID, w.Sandbox.Node, w.Checkout}}
}

func (s *step) dispatch(c Call) []any {
	need(c.ID != "" && c.Node != "", "invalid_dispatch")
	if e := find(s.executions, c.ID); e != nil {
		need(e.Owner == c.Owner && e.Node == c.Node && e.Kind == c.Kind && e.Input == c.Detail, "dispatch_conflict")
		s.note = "repeated"
		return []any{e.Dispatch}
	}
	due := s.dueStep
	if s.note = c.Kind; c.Kind == "agent_session" {
		due = s.dueSession
	}
	w := due(c)
	need(s.ready(w) && s.current(w).Name == c.Node && s.pending(w) == nil, "dispatch_conflict")
	d := Dispatch{ID: c.ID, Owner: c.Owner, Workspace: w, Node: c.Node, Kind: c.Kind, Input: c.Detail}
	return []any{insert(&s.executions, Execution{Dispatch: d}).Dispatch}
}

func (s *step) dueStep(c Call) ID {
	o := get(s.operations, c.Owner)
	need(o.State == "running" && oneOf(o.Step, "clone", "plugin"), "dispatch_conflict")
	need(o.Epoch == c.Epoch, "stale_operation")
	kind, input := stepInput(o.Step)
	need(c.Kind == kind && c.Detail == input && s.latest(o).Outcome != outcomes[kind][0], "dispatch_conflict")
	o.executions = append(slices.Clip(o.executions), c.ID)
	return o.Workspace
}

func stepInput(step string) (kind, input string) {
	if step == "plugin" {
		return "install_plugins", pluginVersion
	}
	return "clone", branch
}

func (s *step) dueSession(c Call) ID {
	w := first(s.workspaces, func(w workspaceState) bool { return w.Run != "" && w.Run == c.Owner })
	need(w != nil, "not_found")
	need(w.offers, "dispatch_conflict")
	need(w.Observed == "ready", "execution_closed")
	need(c.Detail == w.Checkout, "dispatch_conflict")
	w.offers = false
	return w.ID
}

func (s *step) execution(c Call) *Execution {
	e := get(s.executions, c.ID)
	need(e.Owner == c.Owner, "not_found")
	return e
}

// settle gives e its result. The first one stands.
func (s *step) settle(e *Execution, c Call) {
	need(c.Node != "", "invalid_result")
	need(c.Node == e.Node && oneOf(c.State, outcomes[e.Kind]...), "result_conflict")
	need(c.Proof == "usual" || c.State != "plugins_result", "invalid_plugin_evidence")
	need(c.Proof == "usual", "invalid_result")
	if s.note = c.State; e.Outcome != "" {
		need(e.Outcome == c.State && e.Incarnation == c.Detail, "result_conflict")
		s.note = "known"
	}
	e.Outcome, e.Incarnation = c.State, c.Detail
}

func (s *step) queried(c Call) []any {
	e := s.execution(c)
	need(e.Kind != "agent_session", "invalid_receipt")
	s.settle(e, c)
	return []any{e.Dispatch}
}

func (s *step) takeOver(c Call) []any {
	e := s.execution(c)
	need(c.Events != "" && (c.Number > 0 || e.Kind == "clone"), "invalid_receipt")
	if s.settle(e, c); e.Closed {
		need(c.Number == e.Sequence && c.Events == e.Receipts[len(e.Receipts)-1:], "receipt_conflict")
		s.note = "repeated"
		return []any{e.Dispatch}
	}
	need(c.Number == e.Sequence+1 || c.Number == 0, "receipt_conflict")
	e.Receipts, e.Sequence, e.Closed = e.Receipts+c.Events, c.Number, true
	if e.Kind == "agent_session" { // without an object store nothing is delivered
		s.begin(get(s.workspaces, e.Workspace), "delete_workspace")
	}
	return []any{e.Dispatch}
}

func (s *step) threadEvents(c Call) []any {
	need(c.Events != "" && c.Number > 0, "invalid_event")
	e := s.execution(c)
	need(e.Kind == "agent_session", "dispatch_conflict")
	at := c.Number - 1
	for _, event := range []byte(c.Events) {
		if at++; at <= e.Sequence {
			need(e.Receipts[at-1] == event && (!e.Closed || at < e.Sequence), "receipt_conflict")
			s.note = "repeated"
			continue
		}
		need(e.Outcome == "", "result_conflict")
		need(at == e.Sequence+1, "receipt_conflict")
		e.Receipts, e.Sequence = e.Receipts+string(event), at
	}
	return []any{at}
}

func (s *step) getDispatch(c Call) []any { return []any{get(s.executions, c.ID).Dispatch} }

func (s *step) listPending(c Call) (list []any) {
	for _, w := range s.workspaces {
		if e := s.pending(w.ID); e != nil && oneOf(c.Node, "", e.Node) {
			list = append(list, e.Dispatch)
		}
	}
	return list
}
