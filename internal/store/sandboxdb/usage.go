package sandboxdb

import (
	"context"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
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
	case s.ChangedAt.After(tx.Now): // Intervals must not overlap, even if the clock steps back.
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
	return tx.InsertRow(ctx, store.ErrLostRace,
		`INSERT INTO usage_interval (ended_us, sandbox_id, started_us, tenant, milli_cpu, mem_bytes, disk_bytes)
			VALUES (`+store.Placeholders(7)+`)`,
		tx.Now.UnixMicro(), string(s.ID), s.RunningSince.UnixMicro(), []byte(s.Tenant),
		s.Resources.MilliCPU, s.Resources.MemBytes, s.Resources.DiskBytes)
}

// Usage is running time, and running time multiplied by the sandboxes' sizes.
type Usage struct {
	SandboxSeconds  float64
	MilliCPUSeconds float64
	MemByteSeconds  float64
	DiskByteSeconds float64
}

// plus returns u plus n times o.
func (u Usage) plus(o Usage, n float64) Usage {
	return Usage{
		u.SandboxSeconds + n*o.SandboxSeconds, u.MilliCPUSeconds + n*o.MilliCPUSeconds,
		u.MemByteSeconds + n*o.MemByteSeconds, u.DiskByteSeconds + n*o.DiskByteSeconds,
	}
}

// usageReport sums the usage of some tenants.
type usageReport struct {
	tx     *store.Tx
	owners Owners
	sums   map[string]Usage
}

// UsageBetween returns each tenant's usage in [from, to). tx must be a View, so that an interval
// that ends meanwhile is counted once.
func UsageBetween(ctx context.Context, tx *store.Tx, owners Owners, from, to time.Time) (map[string]Usage, error) {
	start, end := max(from.UnixMicro(), 0), min(to.UnixMicro(), tx.Now.UnixMicro())
	rep := usageReport{tx, owners, map[string]Usage{}}
	inst, err := installdb.Get(ctx, tx)
	if err != nil || start >= end {
		return rep.sums, err
	}
	if err := rep.addSummed(ctx, start, end, inst.SummedUS); err != nil {
		return nil, err
	}
	if err := rep.addIntervals(ctx, start, end, "", `ended_us > ? AND `+startedBefore, max(start, inst.SummedUS), end); err != nil {
		return nil, err
	}
	return rep.sums, rep.add(ctx, `? - CASE WHEN running_since_us > ? THEN running_since_us ELSE ? END`, []any{end, start, start},
		`sandbox`, `state IN `+runningStates+` AND running_since_us > 0 AND running_since_us < ?`, end)
}

// startedBefore compares in a way that keeps the database from choosing the index of that column.
const startedBefore = `started_us + 0 < ?`

// addIntervals adds the parts in [start, end) of the intervals that match a condition.
func (rep usageReport) addIntervals(ctx context.Context, start, end int64, index, condition string, args ...any) error {
	return rep.add(ctx, `CASE WHEN ended_us < ? THEN ended_us ELSE ? END - CASE WHEN started_us > ? THEN started_us ELSE ? END`,
		[]any{end, end, start, start},
		`usage_interval`+index, condition, args...)
}

// add adds the rows that match a condition, each for the microseconds of an expression.
func (rep usageReport) add(ctx context.Context, micros string, microsArgs []any, table, condition string, args ...any) error {
	// The products would overflow in SQL, so the query sums time for each size.
	const size = `tenant, milli_cpu, mem_bytes, disk_bytes`
	w := rep.owners.where(ctx, "tenant")
	w.And(condition, args...)
	_, err := store.Collect(ctx, rep.tx, func(r store.Scanner) (tenant string, err error) {
		u, took := Usage{SandboxSeconds: 1}, 0.0
		err = r.Scan(&tenant, &u.MilliCPUSeconds, &u.MemByteSeconds, &u.DiskByteSeconds, &took)
		rep.sums[tenant] = rep.sums[tenant].plus(u, took/1e6)
		return tenant, err
	}, `SELECT `+size+`, SUM(`+micros+`) FROM `+table+w.SQL()+` GROUP BY `+size, slices.Concat(microsArgs, w.Args)...)
	return err
}

// PruneUsage deletes about limit of the intervals that ended before the given time, oldest first, and returns how many.
func PruneUsage(ctx context.Context, tx *store.Tx, before time.Time, limit int) (int64, error) {
	if _, err := tx.Exec(ctx, `DELETE FROM usage_hour WHERE hour_us < ?`, before.UnixMicro()-hourUS); err != nil {
		return 0, err
	}
	var last int64
	_, err := tx.Row(ctx, `SELECT COALESCE(MAX(ended_us), 0) FROM (SELECT ended_us FROM usage_interval
		WHERE ended_us < ? ORDER BY ended_us LIMIT ?) oldest`, []any{before.UnixMicro(), limit}, &last)
	if err != nil || last == 0 {
		return 0, err
	}
	return tx.Exec(ctx, `DELETE FROM usage_interval WHERE ended_us <= ?`, last)
}
