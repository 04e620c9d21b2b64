package lifecycle

import (
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// fullExpiryInterval is how often the sweep looks behind its cursor, for the timeouts on a host that was away.
const fullExpiryInterval = time.Minute

// expiryCursor is the time before which all timeouts were applied, or wait for the end of a suspension. Those pile
// up until an operator comes, so searches start at the cursor meanwhile.
type expiryCursor struct {
	mu            sync.Mutex
	at, restarted time.Time
}

func (c *expiryCursor) get() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at
}

// advance follows a complete search at the database's time now. What it found may fail to expire, and stays in reach.
func (c *expiryCursor) advance(now time.Time, found []sandbox.Sandbox) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = now.Add(-sandboxdb.CommitDelay)
	for _, s := range found {
		if s.ExpiresAt.Before(c.at) {
			c.at = s.ExpiresAt
		}
	}
}

// restartEvery makes the next search a full one, at most once in each interval.
func (c *expiryCursor) restartEvery(interval time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.restarted) >= interval {
		c.at = time.Time{}
		c.restarted = time.Now()
	}
}
