package eventdb

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
)

// forTests is the purpose of the budget that counts a tenant's tests of webhooks, and not bytes.
const forTests = "tests"

// CountWebhookTest charges one test to a tenant, which may start burst tests at once and regains one in each interval.
// If the tenant has none left, it charges nothing and returns how long the tenant must wait.
func CountWebhookTest(ctx context.Context, tx *store.Tx, owner string, burst int, interval time.Duration) (wait time.Duration, _ error) {
	var fullUS int64
	found, err := tx.Row(ctx, `SELECT full_us FROM event_budget WHERE tenant_id = ? AND purpose = ?`+tx.ForUpdate(),
		[]any{owner, forTests}, &fullUS)
	if err != nil {
		return 0, err
	}
	full := time.UnixMicro(max(fullUS, tx.Now.UnixMicro())).Add(interval)
	if wait := full.Sub(tx.Now) - time.Duration(burst)*interval; wait > 0 {
		return wait, nil
	}
	if !found {
		return 0, tx.Insert(ctx, store.ErrLostRace, `INSERT INTO event_budget (tenant_id, purpose, full_us, omitted) VALUES (?, ?, ?, 0)`,
			owner, forTests, full.UnixMicro())
	}
	_, err = tx.Exec(ctx, `UPDATE event_budget SET full_us = ? WHERE tenant_id = ? AND purpose = ?`, full.UnixMicro(), owner, forTests)
	return 0, err
}
