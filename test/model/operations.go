package model

import (
	"cmp"
	"slices"
)

// Workspace is what a controller is shown of one.
type Workspace struct {
	ID, Project, Run      ID
	Desired, Observed     string
	Generation, Admission int64
	Sandbox               Sandbox // zero: none
	Checkout              ID      // the clone that made its data
}

// Sandbox is one generation of a Workspace.
type Sandbox struct{ ID, State, External, Node string }

// Operation is what a controller is shown of one.
type Operation struct {
	ID, Workspace            ID
	Kind, State, Step, Error string
	Epoch, Version           int64
}

// Effect is an act on the Substrate.
type Effect struct {
	ID, Operation, Sandbox                ID
	Kind, State, External, Evidence, Node string
	Reconciled                            int64
}

// Permit allows an effect for a time.
type Permit struct {
	Sandbox                  ID
	Generation, Epoch, Until int64
}

type workspaceState struct {
	Workspace
	main      bool
	installed bool // the tenant's one plugin
	offers    bool // its run's session, since offered
	offered   int64
}

type operationState struct {
	Operation
	since      int64 // its last write, or the end of its retry_wait
	blockAt    int64 // when deferring this step blocks it; 0: it was never deferred
	executions []ID
}

func (w Workspace) key() ID { return w.ID }
func (o Operation) key() ID { return o.ID }
func (e Effect) key() ID    { return e.ID }

// kinds gives each kind of operation the states that it begins with, and its steps.
var kinds = map[string]struct {
	desired, observed string
	steps             []string
}{
	"create_project":      {"running", "provisioning", []string{"sandbox", "node", "clone", "plugin", "done"}},
	"create_workspace":    {"running", "provisioning", []string{"sandbox", "node", "clone", "plugin", "done"}},
	"start":               {"running", "starting", []string{"sandbox", "node", "plugin", "done"}},
	"restart":             {"running", "stopping", []string{"quiesce", "terminate", "sandbox", "node", "plugin", "done"}},
	"stop":                {"stopped", "stopping", []string{"quiesce", "terminate", "done"}},
	"administrative_stop": {"stopped", "stopping", []string{"quiesce", "terminate", "done"}},
	"delete_workspace":    {"deleted", "deleting", []string{"quiesce", "terminate", "cleanup", "done"}},
}

var stepEffects = map[string]string{"sandbox": "sandbox_ensure", "terminate": "sandbox_terminate", "cleanup": "workspace_data_delete"}

func (s *State) unfinished(w ID) *operationState {
	return first(s.operations, func(o operationState) bool { return o.Workspace == w && !oneOf(o.State, "succeeded", "failed") })
}

func (s *State) effect(o ID, kind string) *Effect {
	return first(s.effects, func(e Effect) bool { return e.Operation == o && e.Kind == kind })
}

func (s *State) unreconciled(o *operationState) *Effect {
	return first(s.effects, func(e Effect) bool { return e.Operation == o.ID && e.Reconciled != o.Epoch })
}

func (s *step) begin(w *workspaceState, kind string) {
	if oneOf(w.Observed, "ready", "unavailable") {
		w.Admission++
	}
	k := kinds[kind]
	w.Desired, w.Observed, s.queued = k.desired, k.observed, s.seen.Queued
	o := Operation{ID: s.queued, Workspace: w.ID, Kind: kind, State: "queued", Step: k.steps[0], Version: 1}
	insert(&s.operations, operationState{Operation: o, since: s.now})
}

// Users are the model's environment: they create and request only what they may.
func (s *step) create(c Call) []any {
	made := chosen[Workspace](s)
	ids := Workspace{ID: made.ID, Project: cmp.Or(c.ID, made.Project), Run: made.Run}
	s.begin(insert(&s.workspaces, workspaceState{Workspace: ids, main: c.ID == ""}), c.Kind)
	return []any{ids}
}

func (s *step) request(c Call) []any {
	w := get(s.workspaces, c.Workspace)
	s.begin(w, c.Kind)
	return []any{w.Workspace}
}

func (s *step) retry(c Call) []any {
	o := get(s.operations, c.Owner)
	needVersion(c.Version, o.Version)
	need(oneOf(o.State, "retry_wait", "blocked"), "state_conflict")
	o.State, o.Error, o.blockAt, s.queued = "queued", "", 0, o.ID
	return []any{s.wrote(o)}
}

func (s *step) wrote(o *operationState) Operation {
	o.Version++
	o.since = s.now
	return o.Operation
}

func (s *State) inWork(o operationState) bool {
	return o.State == "running" && o.Epoch == s.lease.Epoch && s.now < o.since+claimQuiet
}

// place orders the queue: what nobody works on comes first, by the workers of
// its Project and then by how long it has waited.
func (s *State) place(o operationState) []int64 {
	if s.inWork(o) {
		return []int64{1, 0, o.since}
	}
	var workers int64
	for _, other := range s.operations {
		if s.inWork(other) && find(s.workspaces, other.Workspace).Project == find(s.workspaces, o.Workspace).Project {
			workers++
		}
	}
	if o.State == "running" && s.now >= o.since+claimQuiet {
		o.since += claimQuiet
	}
	return []int64{0, workers, o.since}
}

// next returns the operation that a claim gets, or nil. Beside other calls it
// may pass over any, since they may have it locked.
func (s *step) next(skip ID) *operationState {
	eligible := slices.DeleteFunc(slices.Clone(s.operations), func(o operationState) bool {
		return o.ID == skip || !oneOf(o.State, "queued", "running", "retry_wait") || o.since > s.now
	})
	o := find(eligible, chosen[Operation](s).ID)
	for _, other := range eligible {
		if !s.concurrent && (o == nil || slices.Compare(s.place(other), s.place(*o)) < 0) {
			o = &other
		}
	}
	if o == nil {
		return nil
	}
	return find(s.operations, o.ID)
}

func (s *step) claim(c Call) []any {
	o := s.next(c.Owner)
	if o == nil {
		s.note = "none"
		return nil
	}
	s.note, o.State, o.Epoch = o.State, "running", c.Epoch
	snapshot := []any{s.wrote(o)}
	for _, e := range s.effects {
		if e.Operation == o.ID {
			snapshot = append(snapshot, e)
		}
	}
	if s.concurrent { // the rest is read without a lock, so not at one moment
		return append(snapshot, s.seen.Records[min(len(snapshot), len(s.seen.Records)):]...)
	}
	snapshot = append(snapshot, get(s.workspaces, o.Workspace).Workspace)
	if n := s.current(o.Workspace); n != nil {
		snapshot = append(snapshot, n.Node)
	}
	for _, id := range o.executions {
		snapshot = append(snapshot, get(s.executions, id).Dispatch)
	}
	return snapshot
}

func (s *step) claimed(c Call) (*operationState, *workspaceState) {
	o := get(s.operations, c.Owner)
	need(o.State == "running" && o.Epoch == c.Epoch, "stale_operation")
	needVersion(c.Version, o.Version)
	return o, get(s.workspaces, o.Workspace)
}

func (s *step) plan(c Call) []any {
	o, w := s.claimed(c)
	need(s.unreconciled(o) == nil, "reconcile_required")
	need(c.Workspace == w.ID, "invalid_effect_scope")
	if e := s.effect(o.ID, c.Kind); e != nil {
		s.note = "repeated"
		return []any{*e, o.Operation}
	}
	need(stepEffects[o.Step] == c.Kind, "invalid_step")
	e := Effect{ID: chosen[Effect](s).ID, Operation: o.ID, Kind: c.Kind, State: "planned", Reconciled: c.Epoch}
	switch o.Step {
	case "sandbox":
		w.Generation++
		w.Observed, w.Sandbox = "starting", Sandbox{ID: e.ID, State: "allocating"}
	case "terminate":
		need(w.Sandbox.ID != "", "no_current_sandbox")
		w.Sandbox.State = "terminating"
	}
	e.Sandbox = w.Sandbox.ID
	return []any{*insert(&s.effects, e), s.wrote(o)}
}

var unproven = map[string]string{
	"sandbox_ensure": "invalid_sandbox_evidence", "sandbox_terminate": "termination_unconfirmed", "workspace_data_delete": "invalid_cleanup_evidence",
}

func (s *step) record(c Call) []any {
	o, w := s.claimed(c)
	e := get(s.effects, c.ID)
	need(e.Operation == o.ID, "not_found")
	need(oneOf(c.State, "absent", "running", "failed", "succeeded"), "invalid_effect_state")
	if e.Reconciled != c.Epoch {
		s.note, e.Reconciled = "reconciled", c.Epoch
	}
	if c.State == "absent" {
		need(e.State == "planned", "external_state_conflict")
		return []any{*e, s.wrote(o)}
	}
	need(c.Detail != "", "external_id_required")
	need(oneOf(e.External, "", c.Detail), "external_binding_conflict")
	switch {
	case e.State == "succeeded":
		need(c.State == e.State && c.Proof == e.Evidence && c.Node == e.Node, "external_state_conflict")
	case c.State == "succeeded":
		need(c.Proof == e.Kind, unproven[e.Kind])
		if e.Evidence, e.Node = c.Proof, c.Node; e.Kind == "sandbox_ensure" {
			need(c.Node != "", unproven[e.Kind])
			w.Sandbox.External, w.Sandbox.Node = c.Detail, c.Node
		}
	}
	e.State, e.External = c.State, c.Detail
	return []any{*e, s.wrote(o)}
}

func (s *step) advance(c Call) []any {
	o, w := s.claimed(c)
	need(s.unreconciled(o) == nil, "reconcile_required")
	s.complete(o, w)
	steps := kinds[o.Kind].steps
	o.Step, o.Error, o.blockAt = steps[slices.Index(steps, o.Step)+1], "", 0
	if o.Step == "done" || o.Step == "plugin" && w.installed {
		o.Step, o.State, s.note = "done", "succeeded", o.Kind
		if w.Observed = w.Desired; w.Desired == "running" {
			need(s.ready(w.ID), "node_not_ready")
			w.Observed, w.offers, w.offered = "ready", w.Run != "", s.now
		}
	}
	return []any{s.wrote(o)}
}

// complete demands the proof that o's step is done.
func (s *step) complete(o *operationState, w *workspaceState) {
	if oneOf(o.Step, "quiesce", "terminate") && w.Sandbox.ID == "" {
		return
	}
	if kind := stepEffects[o.Step]; kind != "" {
		e := s.effect(o.ID, kind)
		need(e != nil && e.State == "succeeded", "effect_incomplete")
	}
	switch n := s.current(w.ID); o.Step {
	case "sandbox":
		w.Sandbox.State = "starting"
	case "node":
		need(s.ready(w.ID), "node_not_ready")
		w.Sandbox.State = "running"
	case "clone":
		need(s.latest(o).Outcome == "clone_ready" && n != nil, "clone_incomplete")
		w.Checkout = s.latest(o).ID
	case "plugin":
		need(s.latest(o).Outcome == "plugins_result", "plugin_incomplete")
		w.installed = true
	case "quiesce":
		need(s.ready(w.ID) && n.IdleAt == w.Admission, "idle_unconfirmed")
	case "terminate":
		if w.Sandbox = (Sandbox{}); n != nil {
			s.lose(n, "ended")
		}
	}
}

func (s *step) postpone(c Call) []any {
	o, _ := s.claimed(c)
	need(c.State == "blocked" || c.State == "retry_wait" && c.Detail != "clone_result_unknown", "invalid_operation_state")
	need(oneOf(c.Detail, "external_failure", "clone_result_unknown"), "invalid_error_code")
	need(c.Number >= 1 && c.Number <= 3600, "invalid_retry_delay")
	o.State, o.Error, o.blockAt = c.State, c.Detail, cmp.Or(o.blockAt, s.now+retryFor)
	if s.now >= o.blockAt {
		o.State = "blocked"
	}
	s.wrote(o)
	o.since, s.note = s.now+c.Number, o.State
	return []any{o.Operation}
}

func (s *step) permit(c Call) []any {
	e := get(s.effects, c.ID)
	o := get(s.operations, e.Operation)
	need(o.State == "running" && o.Epoch == c.Epoch && stepEffects[o.Step] == e.Kind, "stale_effect")
	return []any{Permit{e.Sandbox, get(s.workspaces, o.Workspace).Generation, c.Epoch, min(s.now+10, s.lease.Until)}}
}
