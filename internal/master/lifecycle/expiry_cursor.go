package lifecycle

import (
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// fullExpiryInterval is how often the sweep ignores its cursor. That finds the timeouts on a host that was away when
// they passed.
const fullExpiryInterval = time.Minute

// expiryCursor is a time before which every timeout has either been applied, or waits for the end of a suspension of
// deletion. The waiting ones pile up until an operator comes, so searches start at the cursor instead of reading them
// again.
type expiryCursor struct {
	mu            sync.Mutex
	at, restarted time.Time
}

func (c *expiryCursor) get() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at
}

// advance moves the cursor after a complete search at the database's time now. The sandboxes that the search found may
// still fail to expire, so the cursor does not pass them.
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
