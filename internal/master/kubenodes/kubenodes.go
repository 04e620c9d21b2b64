// Package kubenodes shows a Kubernetes node autoscaler what it cannot see: sandboxes, and creates that wait.
//
// A guard pod keeps the node of each host until a drain has emptied it, a cordon of the node starts such a drain, and a
// pending placeholder pod requests one more node. The package never changes a node. Its state is in those pods and in the hosts' rows, so any master
// can run the next round, and guards stay while none does.
package kubenodes

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/hosts"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const roundTimeout = time.Minute

// Reconciler maintains the guards and placeholders, and the drains that let nodes go.
type Reconciler struct {
	DB       *masterdb.DB
	Log      *slog.Logger
	Hosts    *hosts.Service
	Backlog  *backlog.Backlog
	Deletion deletion.Guard

	Namespace   string // empty: Run does nothing
	Credentials string // the directory with token and ca.crt
	Interval    time.Duration

	idle     map[idleKey]time.Time // since when hosts have run no sandbox
	observed time.Time
	figures  atomic.Pointer[figures] // see Collect
}

// idleKey has the version of the host's settings, so that an uncordon through any master restarts the timer.
type idleKey struct {
	host    host.ID
	version int64
}

// member is a host, with what Kubernetes has for it.
type member struct {
	host.Record
	hosts.DrainProgress
	node     *node // nil if the cluster has none of that name, or it is another machine now
	guards   []pod // on the node of that name
	health   host.Health
	silent   bool // its health is unknown, and not because this master has just started
	busy     bool
	idleFor  time.Duration
	released bool // needs no guard
	stuck    bool // its drain cannot end without help
}

// state is what one round has read.
type state struct {
	templates    map[string]podTemplate
	nodes        map[string]*node
	members      []*member
	guards       map[string][]pod // by node
	placeholders []pod
	obsolete     []string // names of pods
}

// Run reconciles until ctx ends.
func (r *Reconciler) Run(ctx context.Context) {
	if r.Namespace == "" {
		return
	}
	periodic.Run(audit.AsComponent(ctx, "kubernetes"), r.Interval, func(ctx context.Context) {
		bounded, cancel := context.WithTimeout(ctx, roundTimeout)
		defer cancel()
		if ran, err := r.DB.WithLock(bounded, "paddock_master_kubernetes", 0, r.round); err != nil && ctx.Err() == nil {
			r.Log.WarnContext(ctx, "failed to protect or request Kubernetes nodes", logs.Err(err))
		} else if !ran { // another master has newer figures
			r.figures.Store(nil)
		}
	})
}

func (r *Reconciler) round(ctx context.Context) error {
	a, err := connect(r.Credentials, r.Namespace)
	if err != nil {
		r.recordUnknown()
		return err
	}
	defer a.web.CloseIdleConnections()
	s, err := r.observe(ctx, a)
	if err != nil {
		r.recordUnknown()
		return err
	}
	p, planErr := r.plan(ctx, s) // nodes are protected even without a plan
	errs := []error{planErr}
	p.followCordons(s.members)
	needed := map[*node]bool{} // a node may have several hosts, if another cluster has one of the same name
	for _, m := range s.members {
		needed[m.node] = needed[m.node] || !m.released || p.wake[m.ID]
	}
	for _, m := range s.members {
		errs = append(errs, r.reconcileHost(ctx, a, s, m, p, needed[m.node]))
	}
	errs = append(errs, s.renewGuards(ctx, a, needed))
	r.record(s)
	if planErr == nil {
		missing, surplus := s.sortPlaceholders(p.nodes)
		for ; missing > 0 && err == nil; missing-- {
			err = a.createPod(ctx, s.templates[placeholder], "")
		}
		errs, s.obsolete = append(errs, err), append(s.obsolete, surplus...)
	}
	for _, name := range s.obsolete {
		errs = append(errs, a.deletePod(ctx, name))
	}
	return errors.Join(errs...)
}

func (r *Reconciler) plan(ctx context.Context, s *state) (plan, error) {
	t, scaling := s.templates[placeholder]
	if !scaling {
		return decide(s.members, nil, backlog.Shortage{}), nil
	}
	pool, err := poolOf(t)
	if err != nil {
		return plan{}, err
	}
	shortage, err := r.Backlog.Shortage(ctx, r.Interval)
	if err != nil {
		return plan{}, err
	}
	return decide(s.members, pool, shortage), nil
}

// reconcileHost takes one step. So a host gets work again only in a round that has seen both its guard and that
// its node is not leaving.
func (r *Reconciler) reconcileHost(ctx context.Context, a *api, s *state, m *member, p plan, keep bool) error {
	drain := m.Settings.Drain
	switch {
	case m.node == nil && m.Empty && drain.Cause != "" && m.health == host.Unknown:
		return r.Hosts.Retire(ctx, m.ID)
	case m.node == nil:
	case keep && len(m.guards) == 0:
		return a.createPod(ctx, s.templates[guard], m.node.Metadata.Name)
	case !keep && len(m.guards) > 0:
		r.Log.InfoContext(ctx, "releasing the node of a drained host", slog.String("host_id", string(m.ID)))
		s.discard(m.guards...)
	case m.node.deleted() && !drain.Requested():
		return r.Hosts.StartDrain(ctx, m.Record, host.DrainNodeDeleted, true)
	case m.node.cordoned() && !drain.Requested(), p.move[m.ID]:
		return r.Hosts.StartDrain(ctx, m.Record, host.DrainNodeCordoned, p.move[m.ID])
	case p.drain[m.ID]:
		return r.Hosts.StartDrain(ctx, m.Record, host.DrainIdle, true)
	case p.wake[m.ID]:
		return r.Hosts.CancelDrain(ctx, m.Record)
	}
	return nil
}

// observe reads the pods before the nodes, and the database last, so that a decision rests on the newest facts.
func (r *Reconciler) observe(ctx context.Context, a *api) (*state, error) {
	s := &state{templates: map[string]podTemplate{}, nodes: map[string]*node{}, guards: map[string][]pod{}}
	templates, err := list[podTemplate](ctx, a, a.namespaced+"podtemplates")
	if err != nil {
		return nil, err
	}
	for _, t := range templates {
		s.templates[t.Metadata.Name] = t
	}
	if _, ok := s.templates[guard]; !ok {
		return nil, fault.New(fault.InvalidInput, "namespace %s lacks the chart's PodTemplate %s", r.Namespace, guard)
	}
	pods, err := list[pod](ctx, a, a.namespaced+"pods")
	if err != nil {
		return nil, err
	}
	nodes, err := list[*node](ctx, a, "nodes")
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		s.nodes[n.Metadata.Name] = n
	}
	s.sortPods(pods)
	if s.members, err = store.Read(ctx, r.DB, func(tx *store.Tx) ([]*member, error) { return r.readMembers(ctx, tx, s.guards) }); err != nil {
		return nil, err
	}
	assignNodes(s.members, s.nodes)
	r.trackIdle(s.members, time.Now())
	hostless := maps.Clone(s.guards)
	for _, m := range s.members {
		if m.node != nil || s.nodes[m.ID.NodeName()] == nil {
			delete(hostless, m.ID.NodeName())
		}
	}
	for nodeName, guards := range hostless {
		if removed, err := store.Read(ctx, r.DB, func(tx *store.Tx) (bool, error) { return r.hasLeft(ctx, tx, host.ID(nodeName)) }); err != nil {
			return nil, err
		} else if removed {
			s.discard(guards...)
		}
	}
	return s, nil
}

// discard has the pods deleted at the end of the round.
func (s *state) discard(pods ...pod) {
	for _, p := range pods {
		s.obsolete = append(s.obsolete, p.Metadata.Name)
	}
}

func (s *state) sortPods(pods []pod) {
	for _, p := range pods {
		switch kind, on := p.Metadata.Labels[componentLabel], p.Spec.NodeName; {
		case kind != guard && kind != placeholder, p.Metadata.DeletionTimestamp != "":
		case p.Status.Phase == "Failed", p.Status.Phase == "Succeeded":
			s.discard(p)
		case kind == guard:
			s.guards[on] = append(s.guards[on], p)
		default:
			s.placeholders = append(s.placeholders, p)
		}
	}
}

func (r *Reconciler) readMembers(ctx context.Context, tx *store.Tx, guards map[string][]pod) (members []*member, _ error) {
	records, err := sandboxdb.ListHosts(ctx, tx)
	if err != nil {
		return nil, err
	}
	busy, err := sandboxdb.BusyHosts(ctx, tx)
	if err != nil {
		return nil, err
	}
	heard := slices.ContainsFunc(records, func(f host.Record) bool { return !f.HeartbeatAt.Before(r.Deletion.HeardSince(tx.Now)) })
	for _, f := range records {
		m := &member{Record: f, guards: guards[f.ID.NodeName()], busy: busy[f.ID], health: host.HealthOf(f, tx.Now, r.Hosts.HostStaleAfter)}
		m.silent = m.health == host.Unknown && time.Since(r.Hosts.Uptime.Started) > r.Hosts.HostStaleAfter
		if members = append(members, m); !f.Settings.Drain.Requested() {
			continue
		}
		if m.DrainProgress, err = r.Hosts.DrainProgress(ctx, tx, f); err != nil {
			return nil, err
		}
		verdict, err := r.Deletion.Check(ctx, tx, f.ID)
		if err != nil {
			return nil, err
		}
		// A guard goes only after a later heartbeat, which shows a create that raced with the cordon.
		confirmed := verdict.Reported && f.Reason != host.ReasonUnreported && f.HeartbeatAt.Sub(f.Settings.Drain.RequestedAt) > r.Interval
		// A dead host confirms nothing, and must not hold up the repair of its node. Another's heartbeat would reveal a rewind.
		dead := m.silent && heard && f.Settings.Drain.Cause != "" && tx.Now.Sub(f.Settings.Drain.RequestedAt) > r.Hosts.HostStaleAfter
		m.Empty = m.Empty && !verdict.Suspended
		m.released = m.Empty && (confirmed || dead || len(m.guards) == 0)
		waitsForUsers := !f.Settings.Drain.Move && f.Settings.Drain.Cause == "" && !m.Empty
		m.stuck = m.Blocked || m.silent || waitsForUsers || verdict.Suspended || f.Settings.Quarantined > 0
	}
	return members, nil
}

// hasLeft reports whether the host that a node once had has left a trace. A missing row alone may mean an empty database.
func (r *Reconciler) hasLeft(ctx context.Context, tx *store.Tx, id host.ID) (bool, error) {
	if verdict, err := r.Deletion.Check(ctx, tx, id); err != nil || !verdict.Allowed() {
		return false, err
	}
	identity, err := sandboxdb.GetIdentity(ctx, tx, id)
	if err != nil {
		return false, err
	}
	known, err := sandboxdb.KnowsHost(ctx, tx, id)
	if err != nil {
		return false, err
	}
	f, err := sandboxdb.GetHost(ctx, tx, id)
	reports := err == nil && host.HealthOf(f, tx.Now, r.Hosts.HostStaleAfter) != host.Unknown
	return !reports && (known || identity.Revoked), ignore.Error(err, fault.HostUnknown)
}

func (r *Reconciler) trackIdle(members []*member, now time.Time) {
	before := r.idle
	if now.Sub(r.observed) > r.Interval+roundTimeout { // hosts may have been busy meanwhile
		before = nil
	}
	r.idle, r.observed = map[idleKey]time.Time{}, now
	for _, m := range members {
		if m.busy {
			continue
		}
		key := idleKey{m.ID, m.Settings.Version}
		since, ok := before[key]
		if !ok {
			since = now
		}
		r.idle[key], m.idleFor = since, now.Sub(since)
	}
}
