package cubelet

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// quotaFile stores the quota, so that it applies after a restart before the master responds.
func (l *ledger) quotaFile() string { return filepath.Join(l.dir, "quota.json") }

// openQuota applies the quota that an earlier process stored.
func (l *ledger) openQuota() error {
	b, err := os.ReadFile(l.quotaFile())
	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		return fault.Wrap(fault.DataDirUnusable, err, "quota")
	default:
		if err := json.Unmarshal(b, &l.quota); err != nil {
			return fault.New(fault.DataDirUnusable, "%s is not a valid quota file: remove it, and the master will send the quota again",
				l.quotaFile())
		}
	}
	l.applyQuotaLocked()
	return nil
}

// applyQuotaLocked recomputes the admission limits. Existing sandboxes stay even if they exceed
// them.
func (l *ledger) applyQuotaLocked() {
	l.allocatable, l.createLimit = l.quota.Apply(l.defaultAllocatable, l.concurrency)
	l.refreshDiskLocked()
}

// updateQuota stores a quota from the master and then applies it.
func (c *Cubelet) updateQuota(ctx context.Context, q host.Quota) {
	c.ledger.Lock()
	known := reflect.DeepEqual(q, c.ledger.quota)
	c.ledger.Unlock()
	if known {
		return
	}
	b, err := json.Marshal(q)
	if err == nil {
		err = durable.Replace(c.ledger.quotaFile(), b)
	}
	if err != nil {
		c.log.ErrorContext(ctx, "failed to store the quota; keeping the previous one",
			slog.Int64("quota_revision", q.Revision), slog.String("error", err.Error()))
		return
	}
	c.ledger.Lock()
	c.ledger.quota = q
	c.ledger.applyQuotaLocked()
	c.ledger.bumpRevisionLocked()
	c.ledger.Unlock()
	c.log.InfoContext(ctx, "applied a new quota", slog.Int64("quota_revision", q.Revision))
	c.heartbeatSoon()
}
