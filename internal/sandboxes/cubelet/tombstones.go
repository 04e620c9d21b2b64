package cubelet

import (
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// tombstoneRetention exceeds the time that a create can spend between a master and this host.
const tombstoneRetention = 15 * time.Minute

// tombstones contains the IDs of recently deleted sandboxes and volumes, so that a create that arrives
// after its delete is rejected. They need not survive the process, because calls in
// flight do not. The ledger's lock guards them.
type tombstones struct {
	current, previous map[string]bool
	rotatedAt         time.Time
}

func (t *tombstones) add(id string) {
	if time.Since(t.rotatedAt) > tombstoneRetention {
		t.current, t.previous, t.rotatedAt = map[string]bool{}, t.current, time.Now()
	}
	t.current[id] = true
}

func (t *tombstones) has(id string) bool { return t.current[id] || t.previous[id] }

// Fence makes the host reject further creates of a sandbox that is removed for a reason. It also rejects
// installs, unless the sandbox lives on another host, from which it may move here.
func (c *Cubelet) Fence(id, reason string) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	if sandbox.LivesOn(reason) {
		c.ledger.rescheduled.add(id)
	} else {
		c.ledger.tombstones.add(id)
	}
}
