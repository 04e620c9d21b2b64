package sandboxdb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// PruneSandboxes deletes up to limit sandboxes that terminated before the given time, with their decisions,
// incidents and request links.
func PruneSandboxes(ctx context.Context, tx *store.Tx, before time.Time, limit int) (int, error) {
	old, err := store.Collect(ctx, tx, store.ScanValue[sandbox.ID],
		`SELECT id FROM sandbox`+tx.ByIndex("sandbox_changed")+` WHERE state = ? AND changed_us < ? ORDER BY changed_us LIMIT ?`,
		string(sandbox.Terminated), before.UnixMicro(), limit)
	if err != nil || len(old) == 0 {
		return 0, err
	}
	rows, err := readSandboxes(ctx, tx, old, tx.ForUpdate())
	if err != nil {
		return 0, err
	}
	var ids []string
	for _, s := range rows {
		if s.State != sandbox.Terminated { // A recovery has replaced it.
			continue
		}
		ids = append(ids, string(s.ID))
		count(tx, s, -1)
		if err := forgetReader(ctx, tx, string(s.ID), s.Request); err != nil {
			return 0, err
		}
	}
	in, args := store.In(store.Strings(ids))
	writers, err := store.Collect(ctx, tx, store.ScanValue[sandbox.ID], `SELECT DISTINCT writer FROM durable_copy WHERE writer`+in, args...)
	if err != nil {
		return 0, err
	}
	for _, id := range writers { // The copies of its volumes stay current without its row.
		_, err := tx.Exec(ctx, `UPDATE durable_copy SET generation = ? WHERE writer = ? AND generation = ?`,
			int64(sandbox.AnyGeneration), string(id), int64(rows[id].Lifecycle.Generation))
		if err != nil {
			return 0, err
		}
	}
	for _, t := range [][2]string{{"sandbox", "id"}, {"sandbox_request", "sandbox_id"}, {"decision", "sandbox_id"}, {"sandbox_incidents", "sandbox_id"}} {
		if err := tx.DeleteKeys(ctx, t[0], t[1], ids); err != nil {
			return 0, err
		}
	}
	return len(ids), nil
}
