package sandboxdb

import (
	"context"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// LockQuota makes other transactions that call it for the same tenant wait until tx ends. Call it
// before the transaction locks any other row.
func LockQuota(ctx context.Context, tx *store.Tx, tenant string) error {
	var one int
	found, err := tx.Row(ctx, `SELECT 1 FROM quota_lock WHERE tenant = ?`+tx.ForUpdate(), []any{[]byte(tenant)}, &one)
	if err != nil || found {
		return err
	}
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO quota_lock (tenant) VALUES (?)`, []byte(tenant))
}

// ReleaseQuota stops counting a terminating sandbox whose host has failed to confirm its removal.
func ReleaseQuota(ctx context.Context, tx *store.Tx, id sandbox.ID) error {
	_, err := tx.Exec(ctx, `UPDATE sandbox SET unconfirmed = 1 WHERE id = ? AND state = ? AND unconfirmed = 0`, string(id), string(sandbox.Terminating))
	return err
}

// QuotaUsage is the resources that count against a tenant's quota. Deletes that wait for a host do not.
type QuotaUsage struct {
	Sandboxes int64 // excluding terminated ones
	MilliCPU  int64 // excluding paused sandboxes, unless a drain will resume them
	MemBytes  int64 // excluding paused sandboxes, unless a drain will resume them
	DiskBytes int64 // of sandboxes, snapshots and volumes
}

// stateList returns the SQL list of the states for which keep is true.
func stateList(keep func(sandbox.State) bool) string {
	var list []string
	for _, s := range sandbox.Machine.States() {
		if keep(s) {
			list = append(list, "'"+string(s)+"'")
		}
	}
	return "(" + strings.Join(list, ", ") + ")"
}

var (
	allStates     = stateList(func(sandbox.State) bool { return true })
	liveStates    = stateList(func(s sandbox.State) bool { return s != sandbox.Terminated })
	runningStates = stateList(sandbox.State.Runs)
)

// unlessPaused begins the SQL sum of a column over the sandboxes whose CPU and memory count.
const unlessPaused = `COALESCE(SUM(CASE WHEN ` + chargesOnlySpace + ` OR ended_paused = 1 THEN 0 ELSE `

// QuotaUsageOf sums a tenant's rows. Its cost grows with the tenant's live sandboxes, its
// snapshots and its volumes only.
func QuotaUsageOf(ctx context.Context, tx *store.Tx, tenant string) (h QuotaUsage, err error) {
	_, err = tx.Row(ctx, `SELECT COUNT(*), `+unlessPaused+`milli_cpu END), 0), `+unlessPaused+`mem_bytes END), 0), COALESCE(SUM(disk_bytes), 0)
		FROM sandbox`+tx.ByIndex("sandbox_tenant")+` WHERE tenant = ? AND unconfirmed = 0 AND state IN `+liveStates,
		[]any{[]byte(tenant)}, &h.Sandboxes, &h.MilliCPU, &h.MemBytes, &h.DiskBytes)
	if err != nil {
		return h, err
	}
	var snapshots, volumes int64
	_, err = tx.Row(ctx, `SELECT COALESCE(SUM(size_bytes), 0) FROM snapshot WHERE tenant = ? AND state NOT IN (?, ?, ?)`,
		[]any{[]byte(tenant), string(sandbox.SnapFailed), string(sandbox.SnapDeleting), string(sandbox.SnapGone)}, &snapshots)
	if err != nil {
		return h, err
	}
	_, err = tx.Row(ctx, `SELECT COALESCE(SUM(size_bytes), 0) FROM volume WHERE tenant = ? AND name > ? AND state <> ?`,
		[]any{[]byte(tenant), []byte(afterDiscarded), string(sandbox.VolumeDeleting)}, &volumes)
	h.DiskBytes += snapshots + volumes
	return h, err
}

// CountCreatedAfter returns how many sandboxes a tenant has created after the given time.
func CountCreatedAfter(ctx context.Context, tx *store.Tx, tenant string, after time.Time) (n int64, err error) {
	_, err = tx.Row(ctx, `SELECT COUNT(*) FROM sandbox`+tx.ByIndex("sandbox_tenant")+` WHERE tenant = ? AND state IN `+allStates+` AND created_us > ?`,
		[]any{[]byte(tenant), after.UnixMicro()}, &n)
	return n, err
}

// StartedSince sums the CPU and memory of the sandboxes that a tenant has started or woken after the given time.
func StartedSince(ctx context.Context, tx *store.Tx, tenant string, since time.Time) (h QuotaUsage, err error) {
	_, err = tx.Row(ctx, `SELECT COALESCE(SUM(milli_cpu), 0), COALESCE(SUM(mem_bytes), 0) FROM sandbox`+tx.ByIndex("sandbox_tenant")+`
		WHERE tenant = ? AND state IN ('running', 'pausing', 'resuming') AND (state = 'resuming' OR running_since_us > ?)`,
		[]any{[]byte(tenant), since.UnixMicro()}, &h.MilliCPU, &h.MemBytes)
	return h, err
}
