package sandboxdb

import (
	"context"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// Each interval of running time is stored exactly once: in the sandbox's row while it is open, and in
// usage_interval from the transaction that closes it. That table outlives the sandbox's row.

// runningSinceAfter returns the value of running_since_us after a transition of s.
func runningSinceAfter(tx *store.Tx, s sandbox.Sandbox, to sandbox.State) time.Time {
	switch {
	case !to.Runs():
		return time.Time{}
	case s.State.Runs():
		return s.RunningSince
	case s.ChangedAt.After(tx.Now): // intervals must not overlap, even if the clock steps back
		return s.ChangedAt
	}
	return tx.Now
}

// closeInterval records the running time of s if the transition ends it.
func closeInterval(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, to sandbox.State) error {
	if !s.State.Runs() || to.Runs() || s.RunningSince.IsZero() || !tx.Now.After(s.RunningSince) {
		return nil
	}
	if merged, err := mergeInterval(ctx, tx, s); merged || err != nil {
		return err
	}
	return tx.Insert(ctx, store.ErrLostRace, `INSERT INTO usage_interval (ended_us, sandbox_id, started_us, tenant, milli_cpu, mem_bytes, disk_bytes) VALUES (`+store.Placeholders(7)+`)`,
		tx.Now.UnixMicro(), string(s.ID), s.RunningSince.UnixMicro(), []byte(s.Tenant), s.Resources.MilliCPU, s.Resources.MemBytes, s.Resources.DiskBytes)
}

// Usage is running time, and running time multiplied by the sandboxes' sizes.
type Usage struct {
	SandboxSeconds  float64
	MilliCPUSeconds float64
	MemByteSeconds  float64
	DiskByteSeconds float64
}

// UsageBetween returns each tenant's usage in [from, to). tx must be a View, so that an interval
// that ends meanwhile is counted once.
func UsageBetween(ctx context.Context, tx *store.Tx, owners Owners, from, to time.Time) (map[string]Usage, error) {
	start, end := from.UnixMicro(), min(to.UnixMicro(), tx.Now.UnixMicro())
	all := map[string]Usage{}
	if start >= end {
		return all, nil
	}
	// The products would overflow in SQL, so the query sums time for each size.
	const size = `tenant, milli_cpu, mem_bytes, disk_bytes`
	for _, q := range []struct {
		sum, table, where string
		sumArgs, args     []any
	}{
		{
			`CASE WHEN ended_us < ? THEN ended_us ELSE ? END - CASE WHEN started_us > ? THEN started_us ELSE ? END`,
			`usage_interval`, `ended_us > ? AND started_us < ?`,
			[]any{end, end, start, start},
			[]any{start, end},
		},
		{
			`? - CASE WHEN running_since_us > ? THEN running_since_us ELSE ? END`,
			`sandbox`, `state IN ` + runningStates + ` AND running_since_us > 0 AND running_since_us < ?`,
			[]any{end, start, start},
			[]any{end},
		},
	} {
		w := owners.where(ctx, "tenant")
		w.And(q.where, q.args...)
		_, err := store.Collect(ctx, tx, func(r store.Scanner) (struct{}, error) {
			var tenant string
			var cpu, mem, disk, micros float64
			err := r.Scan(&tenant, &cpu, &mem, &disk, &micros)
			u, seconds := all[tenant], micros/1e6
			all[tenant] = Usage{u.SandboxSeconds + seconds, u.MilliCPUSeconds + cpu*seconds, u.MemByteSeconds + mem*seconds, u.DiskByteSeconds + disk*seconds}
			return struct{}{}, err
		}, `SELECT `+size+`, SUM(`+q.sum+`) FROM `+q.table+w.SQL()+` GROUP BY `+size, slices.Concat(q.sumArgs, w.Args)...)
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// PruneUsage deletes about limit of the intervals that ended before the given time, oldest first.
func PruneUsage(ctx context.Context, tx *store.Tx, before time.Time, limit int) error {
	var last int64
	_, err := tx.Row(ctx, `SELECT COALESCE(MAX(ended_us), 0) FROM (SELECT ended_us FROM usage_interval WHERE ended_us < ? ORDER BY ended_us LIMIT ?) oldest`, []any{before.UnixMicro(), limit}, &last)
	if err == nil && last > 0 {
		_, err = tx.Exec(ctx, `DELETE FROM usage_interval WHERE ended_us <= ?`, last)
	}
	return err
}
