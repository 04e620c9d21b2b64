package model

// Node is the record of one incarnation.
type Node struct {
	ID, Workspace, Sandbox   ID
	Name, Incarnation, State string
	ModelProxy               bool
	IdleAt, Version          int64
}

type nodeState struct {
	Node
	seen int64
}

func (n Node) key() ID { return n.ID }

func (b Sandbox) live() bool { return b.Node != "" && b.State != "terminating" }

func (s *State) current(w ID) *nodeState {
	return first(s.nodes, func(n nodeState) bool { return n.Workspace == w && n.State != "ended" })
}

func (s *State) ready(w ID) bool {
	n := s.current(w)
	return n != nil && n.State == "connected" && s.now < n.seen+nodeSilence
}

func (s *step) hear(n *nodeState) Node {
	n.State, n.seen = "connected", s.now
	n.Version++
	s.reopen(get(s.workspaces, n.Workspace))
	return n.Node
}

func (s *step) reopen(w *workspaceState) {
	if w.Observed == "unavailable" && s.ready(w.ID) {
		w.Observed, s.note = "ready", "reopened"
		w.Admission++
	}
}

func (s *step) lose(n *nodeState, state string) Node {
	n.State, n.IdleAt = state, 0
	n.Version++
	if w := get(s.workspaces, n.Workspace); w.Observed == "ready" {
		w.Observed = "unavailable"
		w.Admission++
	}
	return n.Node
}

func (s *step) register(c Call) []any {
	need(c.Number > 0 && c.Node != "" && c.Detail != "", "invalid_node_report")
	w := get(s.workspaces, get(s.operations, get(s.effects, c.ID).Operation).Workspace)
	need(w.Generation == c.Number, "stale_node")
	need(w.Sandbox.ID == c.ID && w.Sandbox.live(), "stale_sandbox")
	n := Node{ID: chosen[Node](s).ID, Workspace: w.ID, Sandbox: c.ID, Name: c.Node, Incarnation: c.Detail, ModelProxy: c.Proof == "usual"}
	if known := first(s.nodes, func(k nodeState) bool { return k.Sandbox == n.Sandbox && k.Incarnation == n.Incarnation }); known != nil {
		need(known.Name == n.Name && known.State != "ended", "stale_node")
		need(known.ModelProxy == n.ModelProxy, "node_capability_conflict")
		s.note = "repeated"
		return []any{known.Node}
	}
	need(w.Desired == "running" || s.unfinished(w.ID).Step == "quiesce", "execution_closed")
	need(w.Sandbox.Node == c.Node, "node_identity_mismatch")
	need(s.current(w.ID) == nil, "node_already_registered")
	return []any{s.hear(insert(&s.nodes, nodeState{Node: n}))}
}

func (s *step) reporter(c Call) *nodeState {
	n := get(s.nodes, c.ID)
	need(n.State != "ended", "stale_node")
	needVersion(c.Version, n.Version)
	return n
}

func (s *step) status(c Call) []any {
	n := s.reporter(c)
	need(oneOf(c.State, "connected", "disconnected"), "invalid_node_state")
	need(c.Proof == "usual", "initialization_regression")
	if c.State == "connected" {
		return []any{s.hear(n)}
	}
	return []any{s.lose(n, c.State)}
}

func (s *step) endNode(c Call) []any {
	if n := get(s.nodes, c.ID); n.State == "ended" {
		s.note = "repeated"
		return []any{n.Node}
	}
	return []any{s.lose(s.reporter(c), "ended")}
}

func (s *step) idle(c Call) []any {
	n := s.reporter(c)
	w, o := get(s.workspaces, n.Workspace), s.unfinished(n.Workspace)
	need(w.Observed != "ready" && w.Admission == c.Number, "stale_admission")
	need(c.Owner != "", "operation_required")
	need(o != nil && o.ID == c.Owner && o.Step == "quiesce", "idle_not_requested")
	if c.State == "busy" {
		o.State, o.Error, w.Desired, w.Observed = "failed", "resource_in_use", "running", "unavailable"
		s.wrote(o)
		s.reopen(w)
		return []any{false, n.Node}
	}
	need(n.State == "connected", "idle_unconfirmed")
	n.IdleAt = c.Number
	return []any{true, s.hear(n)}
}

func (s *step) listLive(Call) (list []any) {
	for _, e := range s.effects { // a sandbox has the id of its ensure, and the list is by id
		if w := first(s.workspaces, func(w workspaceState) bool { return w.Sandbox.ID == e.ID && w.Sandbox.live() }); w != nil {
			if list = append(list, w.Sandbox); s.current(w.ID) != nil {
				list = append(list, s.current(w.ID).Node)
			}
		}
	}
	return list
}
