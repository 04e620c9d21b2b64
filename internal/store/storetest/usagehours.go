package storetest

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// usageSumsMatchIntervals compares reports with the intervals while more and more of them are summed.
func usageSumsMatchIntervals(t *testing.T, fresh Fresh) {
	s, rng := open(t, fresh(t)), rand.New(rand.NewPCG(1, 2))
	origin := time.Now().Truncate(time.Hour).Add(-30 * time.Hour)
	moment := func() time.Time { // a third are on the hour
		if at := origin.Add(time.Duration(rng.Int64N(int64(24 * time.Hour)))); rng.IntN(3) > 0 {
			return at.Truncate(time.Microsecond)
		}
		return origin.Add(time.Duration(rng.IntN(24)) * time.Hour)
	}
	span := func() (from, to time.Time) {
		if from, to = moment(), moment(); rng.IntN(2) == 0 {
			to = from.Add(time.Duration(1+rng.IntN(40)) * time.Minute)
		} else if !to.After(from) {
			from, to = to, from.Add(time.Hour)
		}
		return from, to
	}
	type interval struct {
		from, to time.Time
		tenant   string
		cpu      int
	}
	var all []interval
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		for i := range 200 {
			v := interval{tenant: fmt.Sprint(i % 2), cpu: 1 + i%5}
			v.from, v.to = span()
			all = append(all, v)
			_, err := tx.Exec(ctx, `INSERT INTO usage_interval (ended_us, sandbox_id, started_us, tenant, milli_cpu, mem_bytes, disk_bytes) VALUES (?, ?, ?, ?, ?, 2, 3)`,
				v.to.UnixMicro(), fmt.Sprint(i), v.from.UnixMicro(), []byte(v.tenant), v.cpu)
			if err != nil {
				return err
			}
		}
		return nil
	})
	compare := func(ctx context.Context, tx *store.Tx) error {
		for range 25 {
			from, to := span()
			got, err := sandboxdb.UsageBetween(ctx, tx, sandboxdb.AllOwners(), from, to)
			if err != nil {
				return err
			}
			var seconds, cpu float64
			for _, v := range all {
				if overlap := float64(min(to.UnixMicro(), v.to.UnixMicro())-max(from.UnixMicro(), v.from.UnixMicro())) / 1e6; overlap > 0 && v.tenant == "1" {
					seconds, cpu = seconds+overlap, cpu+overlap*float64(v.cpu)
				}
			}
			u := got["1"]
			if math.Abs(u.SandboxSeconds-seconds)+math.Abs(u.MilliCPUSeconds-cpu)+math.Abs(u.MemByteSeconds-2*seconds)+math.Abs(u.DiskByteSeconds-3*seconds) > 1e-5 {
				t.Errorf("from %s to %s: got %+v, want %f s and %f of CPU", from, to, u, seconds, cpu)
			}
		}
		return nil
	}
	sumAll := func() {
		for more := true; more; {
			update(t, s, func(ctx context.Context, tx *store.Tx) (err error) {
				if more, err = sandboxdb.SumUsage(ctx, tx, origin, 70); err != nil {
					return err
				}
				return compare(ctx, tx)
			})
		}
		if n := count(t, s, `SELECT COUNT(*) FROM usage_interval WHERE ended_us > (SELECT summed_us FROM installation)`); n != 0 {
			t.Errorf("%d intervals were not summed", n)
		}
	}
	sumAll()
	update(t, s, func(ctx context.Context, tx *store.Tx) error { // as after a clock that was far ahead
		_, err := tx.Exec(ctx, `UPDATE installation SET summed_us = ?`, tx.Now.Add(time.Hour).UnixMicro())
		return err
	})
	sumAll()
}
