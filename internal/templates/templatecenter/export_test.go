package templatecenter

import (
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

// Routes maps each "METHOD path" to its security scheme.
func (c *Center) Routes() map[string]string {
	all := map[string]string{}
	for _, r := range c.table(http.NotFoundHandler()) {
		all[r.Method+" "+r.Path] = r.Security
	}
	return all
}

// Document returns the OpenAPI document.
func (c *Center) Document() openapi.Document { return document(c.table(http.NotFoundHandler())) }

// UseFastTimings makes the queue poll and renew its leases often. A builder stops after failing to renew
// its lease for renewTimeout, which must be below a minute.
func (c *Center) UseFastTimings(renewTimeout time.Duration) {
	c.queue.timings = timings{poll: 50 * time.Millisecond, leaseTTL: time.Minute, renew: 200 * time.Millisecond, margin: time.Minute - renewTimeout, lostCheck: 100 * time.Millisecond}
}

// CredentialCount returns the number of jobs whose credentials are in memory.
func (c *Center) CredentialCount() (n int) {
	c.queue.mu.Lock()
	defer c.queue.mu.Unlock()
	for _, h := range c.queue.submissions {
		if h.private {
			n++
		}
	}
	return n
}
