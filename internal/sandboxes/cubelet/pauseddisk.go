package cubelet

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// reservesSavedFile exists while the master reports host.ReserveSaved, so that this applies after a restart before the
// master responds.
const reservesSavedFile = "reserves-saved"

func (l *ledger) openPausedDisk() {
	_, missing := os.Stat(filepath.Join(l.dir, reservesSavedFile))
	l.reservesSaved = missing == nil
}

// applyPausedDisk follows master.paused_disk.
func (c *Cubelet) applyPausedDisk(ctx context.Context, value host.PausedDisk) {
	saved := value == host.ReserveSaved
	c.ledger.Lock()
	changed := value != "" && saved != c.ledger.reservesSaved
	if changed {
		c.ledger.reservesSaved = saved
		c.ledger.bumpRevisionLocked()
	}
	c.ledger.Unlock()
	if !changed {
		return
	}
	c.heartbeatSoon()
	path := filepath.Join(c.dir, reservesSavedFile)
	err := ignore.NotExist(os.Remove(path))
	if saved {
		err = os.WriteFile(path, nil, 0o600)
	}
	if err != nil {
		c.log.WarnContext(ctx, "failed to store master.paused_disk; after a restart, it applies from the first heartbeat",
			slog.String("error", err.Error()))
	}
}
