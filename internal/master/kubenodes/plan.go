package kubenodes

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// firstStep is how many unused hosts a small pool may request. A larger one may double.
const firstStep = 8

// pool describes the nodes that a placeholder can bring.
type pool struct {
	selector  map[string]any
	minHosts  int
	idleAfter time.Duration // 0: never
}

func poolOf(t podTemplate) (*pool, error) {
	minHosts, err1 := strconv.Atoi(t.Metadata.Annotations["paddock.dev/min-hosts"])
	idleAfter, err2 := time.ParseDuration(t.Metadata.Annotations["paddock.dev/idle-after"])
	selector, _ := t.Template.Spec["nodeSelector"].(map[string]any)
	if err1 != nil || err2 != nil || minHosts < 1 || idleAfter < 0 || len(selector) == 0 {
		return nil, fault.New(fault.InvalidInput, "PodTemplate %s needs a nodeSelector, a positive paddock.dev/min-hosts and a duration in paddock.dev/idle-after", placeholder)
	}
	return &pool{selector, minHosts, idleAfter}, nil
}

func (p *pool) has(m *member) bool {
	if p == nil || m.node == nil {
		return false
	}
	for key, want := range p.selector {
		if value, ok := m.node.Metadata.Labels[key]; !ok || value != want {
			return false
		}
	}
	return true
}

// plan is the scaling that one round asks for.
type plan struct {
	nodes       int // to add
	drain, wake map[host.ID]bool
	move        map[host.ID]bool // the drains of cordoned nodes whose turn has come
}

// decide plans a round. Without a pool, it only ends the drains of idle hosts.
func decide(members []*member, pool *pool, shortage backlog.Shortage) plan {
	p := plan{drain: map[host.ID]bool{}, wake: map[host.ID]bool{}}
	// A new host would lack an operator's labels.
	needed := func(m *member) bool {
		return !pool.has(m) || pool.idleAfter == 0 || m.busy || m.Blocked || shortage.Hosts[m.ID] || len(m.Settings.Labels) > 0 || m.Settings.Quarantined > 0
	}
	var sizes []host.Resources
	var active, spare []*member
	demand := shortage.Resources
	for _, m := range members {
		if m.Settings.Drain.Cause == host.DrainIdle && m.node != nil && !m.node.leaving() {
			if needed(m) {
				p.wake[m.ID] = true
			} else if m.health == host.Cordoned {
				spare = append(spare, m)
			}
		}
		if !pool.has(m) {
			continue
		}
		sizes = append(sizes, m.Allocatable)
		if p.wake[m.ID] || !m.Cordoned && !m.node.deleted() {
			active = append(active, m)
		} else if m.Blocked && m.health != host.Unknown { // its drain may lack a destination
			demand = demand.Add(m.Allocated)
		}
	}
	if pool == nil {
		return p
	}

	// A vacant host is about to take work, or shows that more of its kind would not help.
	vacant := count(active, func(m *member) bool { return !m.busy && m.health != host.Unknown })
	wanted := hostsFor(demand, sizes, max(firstStep, len(active)-vacant))
	p.nodes = max(0, wanted-vacant, pool.minHosts-count(active, func(m *member) bool { return !m.silent }))
	for _, m := range spare[:min(len(spare), p.nodes)] {
		p.wake[m.ID] = true
		p.nodes--
	}

	surplus := min(vacant-wanted, count(active, func(m *member) bool { return m.health == host.Healthy })-pool.minHosts)
	slices.SortStableFunc(active, func(a, b *member) int { return cmp.Compare(a.Allocated.DiskBytes, b.Allocated.DiskBytes) }) // least to move
	for _, m := range active {
		if len(p.drain) < surplus && !needed(m) && m.health == host.Healthy && m.idleFor >= pool.idleAfter {
			p.drain[m.ID] = true
		}
	}
	return p
}

func count(members []*member, match func(*member) bool) (n int) {
	for _, m := range members {
		if match(m) {
			n++
		}
	}
	return n
}

// hostsFor returns how many hosts of the median size a demand fills, up to limit.
func hostsFor(demand host.Resources, sizes []host.Resources, limit int) int {
	if demand == (host.Resources{}) {
		return 0
	}
	if len(sizes) == 0 {
		return 1
	}
	var counts []float64
	for _, s := range sizes {
		n := 1.0
		for _, d := range [][2]int64{{demand.MilliCPU, s.MilliCPU}, {demand.MemBytes, s.MemBytes}, {demand.DiskBytes, s.DiskBytes}, {demand.Slots, s.Slots}} {
			if d[1] > 0 {
				n = max(n, math.Ceil(float64(d[0])/float64(d[1])))
			}
		}
		counts = append(counts, n)
	}
	slices.Sort(counts)
	return int(min(counts[(len(counts)-1)/2], float64(limit)))
}

// sortPlaceholders returns how many placeholders are missing for that many new nodes, and which to delete.
func (s *state) sortPlaceholders(nodes int) (missing int, surplus []string) {
	members := map[string]*member{}
	for _, m := range s.members {
		if m.node != nil {
			members[m.node.Metadata.Name] = m
		}
	}
	var starting, pending []string
	for _, p := range s.placeholders {
		switch name, n, m := p.Metadata.Name, s.nodes[p.Spec.NodeName], members[p.Spec.NodeName]; {
		case p.Spec.NodeName == "":
			pending = append(pending, name)
		case n != nil && m != nil && !m.released && len(m.guards) == 0: // it stands in for the guard
		case n == nil || n.leaving():
			surplus = append(surplus, name)
		case m == nil:
			starting = append(starting, name)
		case m.released && nodes > 0: // its replacement would land on the same drained node
		default:
			surplus = append(surplus, name)
		}
	}
	useful := slices.Concat(starting, pending)
	return max(0, nodes-len(useful)), append(surplus, useful[min(nodes, len(useful)):]...)
}
