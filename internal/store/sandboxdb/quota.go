package sandboxdb

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// quotaLock is the key under which a group remembers that it has a tenant's lock.
type quotaLock string

// LockQuota makes other transactions that call it for the same tenant wait until tx ends. Call it
// before the transaction locks any other row.
func LockQuota(ctx context.Context, tx *store.Tx, tenant string) error {
	_, err := store.Memoize(tx, quotaLock(tenant), func() (bool, error) {
		found, err := tx.Row(ctx, `SELECT 1 FROM quota_lock WHERE tenant = ?`+tx.ForUpdate(), []any{[]byte(tenant)}, new(int))
		if err != nil || found {
			return true, err
		}
		return true, tx.Insert(ctx, store.ErrLostRace, `INSERT INTO quota_lock (tenant) VALUES (?)`, []byte(tenant))
	})
	return err
}

// ReleaseQuota stops counting a terminating sandbox whose host has failed to confirm its removal.
func ReleaseQuota(ctx context.Context, tx *store.Tx, id sandbox.ID) error {
	return counting(ctx, tx, liveSandboxes, "id = ?", []any{string(id)}, func() error {
		_, err := tx.Exec(ctx, `UPDATE sandbox`+tx.ByKey("sandbox")+` SET unconfirmed = 1, version = version + 1
			WHERE id = ? AND state = ? AND unconfirmed = 0`, string(id), string(sandbox.Terminating))
		return err
	})
}

// QuotaUsage is the resources that count against a tenant's quota. Deletes that wait for a host do not.
type QuotaUsage struct {
	Sandboxes int64 // excluding terminated ones
	MilliCPU  int64 // excluding paused sandboxes, unless a drain will resume them
	MemBytes  int64 // excluding paused sandboxes, unless a drain will resume them
	DiskBytes int64 // of sandboxes, snapshots and volumes
	GPUs      int64 // excluding paused sandboxes, unless a drain will resume them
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
	liveStates    = stateList(isLive)
	runningStates = stateList(sandbox.State.Runs)
)

// QuotaUsageOf returns what counts against a tenant's quota.
func QuotaUsageOf(ctx context.Context, tx *store.Tx, tenant string) (h QuotaUsage, _ error) {
	counts, err := countersOf(ctx, tx, allOf(tenant))
	for c, a := range counts {
		switch state, suffix := parseCounter(c.Name); {
		case c.Name == counterSnapshots, c.Name == counterVolumes:
			h.DiskBytes += a.DiskBytes
		case isLive(state) && suffix != unconfirmedSuffix:
			h = QuotaUsage{
				h.Sandboxes + a.Objects, h.MilliCPU + a.MilliCPU, h.MemBytes + a.MemBytes, h.DiskBytes + a.DiskBytes, h.GPUs + a.GPUs,
			}
		}
	}
	return h, err
}

func isLive(s sandbox.State) bool {
	return s != sandbox.Terminated && slices.Contains(sandbox.Machine.States(), s)
}

// CountCreatedAfter returns how many sandboxes a tenant has created after the given time.
func CountCreatedAfter(ctx context.Context, tx *store.Tx, tenant string, after time.Time) (n int64, err error) {
	_, err = tx.Row(ctx,
		`SELECT COUNT(*) FROM sandbox`+tx.ByIndex("sandbox_tenant")+` WHERE tenant = ? AND state IN `+allStates+` AND created_us > ?`,
		[]any{[]byte(tenant), after.UnixMicro()}, &n)
	return n, err
}

// StartedSince sums the CPU, memory and cards of the sandboxes that a tenant has started or woken after the given time.
func StartedSince(ctx context.Context, tx *store.Tx, tenant string, since time.Time) (h QuotaUsage, err error) {
	_, err = tx.Row(ctx, `SELECT COALESCE(SUM(milli_cpu), 0), COALESCE(SUM(mem_bytes), 0), COALESCE(SUM(gpus), 0)
		FROM sandbox`+tx.ByIndex("sandbox_changed")+`
		WHERE tenant = ? AND (state = 'resuming' OR state IN ('running', 'pausing') AND changed_us > ? AND running_since_us > ?)`,
		[]any{[]byte(tenant), since.UnixMicro(), since.UnixMicro()}, &h.MilliCPU, &h.MemBytes, &h.GPUs)
	return h, err
}
