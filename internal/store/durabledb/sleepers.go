package durabledb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Sleepers returns the paused sandboxes of a host that have not changed since a time, the least recently changed first.
func Sleepers(ctx context.Context, tx *store.Tx, on host.ID, since time.Time) ([]sandbox.ID, error) {
	return store.Collect(ctx, tx, store.ScanValue[sandbox.ID],
		`SELECT id FROM sandbox`+tx.ByIndex("sandbox_host_state")+` WHERE host_id = ? AND state = 'paused' AND changed_us <= ? ORDER BY changed_us`, []byte(on), since.UnixMicro())
}

// Evicted returns the copies of all evicted sandboxes and of their volumes, ordered by the ID of the sandbox.
func Evicted(ctx context.Context, tx *store.Tx) ([]sandbox.Copy, error) {
	return store.Collect(ctx, tx, scanCopy, selectCopies+` WHERE s.host_id = ? AND s.state = 'paused' AND `+sandboxdb.HasEvictedMark+` ORDER BY s.id, c.kind`, []byte{})
}
