package sandboxdb

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// The table usage_hour has each tenant's usage by hour, of the intervals that ended by installdb.Installation.SummedUS.
// Those that began before an hour and ended after it have a row of their own, with throughout = 1. Their share of
// any part of that hour is proportional, and the hour's other intervals began or ended in it, where an index finds them.

const (
	hourUS = int64(time.Hour / time.Microsecond)
	// sumDelay keeps SumUsage from the intervals that mergeInterval or a slow transaction may still write.
	sumDelay = 10 * time.Minute
)

type usageHour struct {
	start      int64
	tenant     string
	throughout bool
}

// SumUsage adds about limit intervals to usage_hour, leaving out the time before since. It reports whether more are left.
func SumUsage(ctx context.Context, tx *store.Tx, since time.Time, limit int) (more bool, _ error) {
	inst, err := installdb.Get(ctx, tx)
	if err != nil {
		return false, err
	}
	if inst.SummedUS > tx.Now.UnixMicro() { // The clock was set back, so new intervals would be missed.
		if _, err := tx.Exec(ctx, `DELETE FROM usage_hour`); err != nil {
			return false, err
		}
		return true, installdb.SetSummed(ctx, tx, inst, 0)
	}
	var last int64
	var n int
	_, err = tx.Row(ctx, `SELECT COALESCE(MAX(ended_us), 0), COUNT(*) FROM (SELECT ended_us
		FROM usage_interval WHERE ended_us > ? AND ended_us < ? ORDER BY ended_us LIMIT ?) oldest`,
		[]any{inst.SummedUS, tx.Now.Add(-sumDelay).Truncate(time.Hour).UnixMicro(), limit}, &last, &n)
	if err != nil || n == 0 {
		return false, err
	}
	if err := installdb.SetSummed(ctx, tx, inst, last); err != nil {
		return false, err
	}
	if inst.SummedUS == 0 { // An older backup that was loaded over this database has left the table.
		if _, err := tx.Exec(ctx, `DELETE FROM usage_hour`); err != nil {
			return false, err
		}
	}
	hours := map[usageHour]Usage{}
	_, err = store.Collect(ctx, tx, func(r store.Scanner) (tenant string, err error) {
		var started, ended int64
		size := Usage{SandboxSeconds: 1}
		if err := r.Scan(&tenant, &started, &ended, &size.MilliCPUSeconds, &size.MemByteSeconds, &size.DiskByteSeconds); err != nil {
			return tenant, err
		}
		for at := max(started, since.UnixMicro()) / hourUS * hourUS; at < ended; at += hourUS {
			hour := usageHour{at, tenant, started < at && ended > at+hourUS}
			hours[hour] = hours[hour].plus(size, float64(min(ended, at+hourUS)-max(started, at))/1e6)
		}
		return tenant, nil
	}, `SELECT tenant, started_us, ended_us, milli_cpu, mem_bytes, disk_bytes FROM usage_interval WHERE ended_us > ? AND ended_us <= ?`,
		inst.SummedUS, last)
	if err != nil {
		return false, err
	}
	var rows [][]any
	for _, h := range slices.SortedFunc(maps.Keys(hours), func(a, b usageHour) int { return cmp.Compare(a.start, b.start) }) {
		u := hours[h]
		rows = append(rows, []any{
			h.start, []byte(h.tenant), h.throughout, u.SandboxSeconds, u.MilliCPUSeconds, u.MemByteSeconds, u.DiskByteSeconds,
		})
	}
	return n == limit, tx.Accumulate(ctx, "usage_hour", []string{"hour_us", "tenant", "throughout"}, []string{
		"seconds", "milli_cpu_seconds", "mem_byte_seconds", "disk_byte_seconds",
	}, rows)
}

// addSummed adds the usage in [start, end) of the intervals that ended by summed.
func (rep usageReport) addSummed(ctx context.Context, start, end, summed int64) error {
	for start < min(end, summed) {
		hour := start / hourUS * hourUS
		if whole := end / hourUS * hourUS; start == hour && whole > hour {
			if err := rep.addHours(ctx, 1, `hour_us >= ? AND hour_us < ?`, hour, whole); err != nil {
				return err
			}
			start = whole
			continue
		}
		next := hour + hourUS
		until := min(end, next)
		err := cmp.Or(
			rep.addHours(ctx, float64(until-start)/float64(hourUS), `hour_us = ? AND throughout = 1`, hour),
			rep.addIntervals(ctx, start, until, "", `ended_us > ? AND ended_us <= ? AND `+startedBefore, start, min(next, summed), until),
			rep.addIntervals(ctx, start, until, rep.tx.ByIndex("usage_interval_started"),
				`started_us >= ? AND started_us < ? AND ended_us > ? AND ended_us <= ?`, hour, until, next, summed))
		if err != nil {
			return err
		}
		start = until
	}
	return nil
}

// addHours adds a share of the rows of usage_hour that match a condition.
func (rep usageReport) addHours(ctx context.Context, share float64, condition string, args ...any) error {
	w := rep.owners.where(ctx, "tenant")
	w.And(condition, args...)
	_, err := store.Collect(ctx, rep.tx, func(r store.Scanner) (tenant string, err error) {
		var u Usage
		err = r.Scan(&tenant, &u.SandboxSeconds, &u.MilliCPUSeconds, &u.MemByteSeconds, &u.DiskByteSeconds)
		rep.sums[tenant] = rep.sums[tenant].plus(u, share)
		return tenant, err
	}, `SELECT tenant, SUM(seconds), SUM(milli_cpu_seconds), SUM(mem_byte_seconds), SUM(disk_byte_seconds)
		FROM usage_hour`+w.SQL()+` GROUP BY tenant`, w.Args...)
	return err
}
