package quota

import (
	"context"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	recountInterval = time.Hour
	recountLock     = "paddock_master_recount"
	labelPage       = 1000
)

// Recounter compares the counters with the rows.
type Recounter struct {
	DB       *masterdb.DB
	Log      *slog.Logger
	Interval time.Duration // between checks whether a pass is due
}

// Run recounts until ctx ends.
func (rc *Recounter) Run(ctx context.Context) {
	for retry := backoff.New(rc.Interval, recountInterval); ; {
		delay := rc.Interval
		if _, err := rc.DB.WithLock(ctx, recountLock, 0, rc.recountIfDue); err != nil && ctx.Err() == nil {
			rc.Log.WarnContext(ctx, "failed to recount; will retry", logs.Err(err))
			delay = retry.Next()
		} else {
			retry.Reset()
		}
		if backoff.Sleep(ctx, delay) != nil {
			return
		}
	}
}

// CountFirst builds the counters and the index of labels, unless that has been done. It waits for another master
// that is doing so.
func (rc *Recounter) CountFirst(ctx context.Context) error {
	for {
		inst, err := store.Read(ctx, rc.DB, func(tx *store.Tx) (installdb.Installation, error) { return installdb.Get(ctx, tx) })
		if err != nil || inst.CountedUS > 0 {
			return err
		}
		if _, err := rc.DB.WithLock(ctx, recountLock, time.Second, rc.recountIfDue); err != nil {
			return err
		}
	}
}

func (rc *Recounter) recountIfDue(ctx context.Context) error {
	var first, due bool
	err := rc.DB.View(ctx, func(tx *store.Tx) error {
		inst, err := installdb.Get(ctx, tx)
		first = inst.CountedUS == 0
		due = tx.Now.Sub(time.UnixMicro(inst.CountedUS)).Abs() > recountInterval
		return err
	})
	if err != nil || !due {
		return err
	}
	if first {
		if err := eachPage(ctx, rc.DB, sandboxdb.PruneLabels); err != nil {
			return err
		}
		if err := eachPage(ctx, rc.DB, sandboxdb.IndexLabels); err != nil {
			return err
		}
	}
	return ignore.Error(rc.Recount(ctx), fault.VersionConflict) // another master was faster
}

func eachPage[K ~string](ctx context.Context, db *masterdb.DB, page func(context.Context, *store.Tx, K, int) (K, error)) error {
	for after := K(""); ; {
		var last K
		err := db.Update(ctx, func(tx *store.Tx) (err error) {
			last, err = page(ctx, tx, after, labelPage)
			return err
		})
		if after = last; err != nil || last == "" {
			return err
		}
	}
}

// Recount corrects the counters. It locks nothing while it reads the rows.
func (rc *Recounter) Recount(ctx context.Context) error {
	var was installdb.Installation
	var drift store.Counts
	err := rc.DB.View(ctx, func(tx *store.Tx) (err error) {
		if was, err = installdb.Get(ctx, tx); err == nil {
			drift, err = sandboxdb.Drift(ctx, tx)
		}
		return err
	})
	if err != nil {
		return err
	}
	err = rc.DB.Update(ctx, func(tx *store.Tx) error {
		for c, a := range drift {
			tx.Count(c, a, 1)
		}
		return installdb.SetCounted(ctx, tx, was)
	})
	if err == nil && was.CountedUS > 0 && len(drift) > 0 {
		rc.Log.WarnContext(ctx, "corrected counters that differed from the rows; something other than Paddock may have written to the database", slog.Int("counters", len(drift)))
	}
	return err
}
