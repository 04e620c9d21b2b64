package kubenodes

import (
	"slices"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// maxCordonDrains is how many cordoned nodes are emptied at once. A provider may cordon a whole pool, and
// partial drains of all its nodes would use up the spare room without freeing one.
const maxCordonDrains = 3

// assignNodes gives each host its node. A host that sends no heartbeats has none if the node is newer than
// its last one, or if a later host has that node's name. It stays registered, since its disk may exist.
func assignNodes(members []*member, nodes map[string]*node) {
	latest := map[string]*member{}
	for _, m := range members {
		if other := latest[m.ID.NodeName()]; other == nil || m.HeartbeatAt.After(other.HeartbeatAt) {
			latest[m.ID.NodeName()] = m
		}
	}
	for _, m := range members {
		n := nodes[m.ID.NodeName()]
		if n != nil && (m.health != host.Unknown || latest[m.ID.NodeName()] == m && !m.HeartbeatAt.Before(n.Metadata.CreationTimestamp)) {
			m.node = n
		}
	}
}

// followCordons cancels the drains of uncordoned nodes, and lets the longest waiting of the others move. A drain
// waits for at least one round, in which the hosts of all cordoned nodes stop being destinations.
func (p *plan) followCordons(members []*member) {
	if p.wake == nil {
		p.wake = map[host.ID]bool{}
	}
	p.move = map[host.ID]bool{}
	room := maxCordonDrains
	var waiting []*member
	for _, m := range members {
		switch drain := m.Settings.Drain; {
		case drain.Cause != host.DrainNodeCordoned, m.node == nil:
		case !m.node.leaving():
			p.wake[m.ID] = m.health != host.Unknown // the node may be a new machine whose host has yet to join
		case m.Empty:
		case drain.Move && !m.stuck:
			room--
		case !drain.Move:
			waiting = append(waiting, m)
		}
	}
	slices.SortStableFunc(waiting, func(a, b *member) int { return a.Settings.Drain.RequestedAt.Compare(b.Settings.Drain.RequestedAt) })
	for _, m := range waiting[:min(len(waiting), max(0, room))] {
		p.move[m.ID] = true
	}
}
