package durable

import (
	"context"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// The timings of the Checker, in units of Config.Interval.
const (
	roundIntervals    = 12  // between rounds, and the length of one
	minCheckIntervals = 720 // between two checks of an intact copy
	maxCheckIntervals = 7 * 24 * minCheckIntervals

	// idleRatio is how many times longer the Checker rests than it works. Time spent is a measure of
	// requests that holds for every store and format.
	idleRatio = 1000
)

// Checker finds copies that have become unusable, and damage that has gone. Its memory only saves work.
type Checker struct {
	Service *Service

	checks  map[string]*lastCheck // by manifest; nil before the first round
	roundAt time.Time
}

type lastCheck struct {
	durabledb.Condition
	at       time.Time // zero: the copy is due
	took     time.Duration
	failures int // consecutive checks that did not find the copy intact
}

// Run checks until ctx ends.
func (ck *Checker) Run(ctx context.Context) {
	svc := ck.Service
	periodic.Run(ctx, svc.Interval, func(ctx context.Context) {
		if time.Since(ck.roundAt) < roundIntervals*svc.Interval {
			return
		}
		if err := ck.round(ctx); err != nil && ctx.Err() == nil {
			svc.Log.WarnContext(ctx, "failed to check durable copies; will retry", slog.String("error", err.Error()))
		}
	})
}

func (ck *Checker) round(ctx context.Context) (failure error) {
	svc := ck.Service
	ck.roundAt = time.Now()
	all, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]durabledb.Condition, error) { return durabledb.Conditions(ctx, tx) })
	if err != nil {
		return err
	}
	in := svc.Inspect(false)
	for _, c := range ck.due(all, ck.roundAt) {
		if ctx.Err() != nil || time.Since(ck.roundAt) > roundIntervals*svc.Interval {
			break
		}
		c.at = time.Now()
		err := in.checkID(ctx, c.ID)
		if c.failures++; err == nil {
			c.failures, c.took = 0, time.Since(c.at)
		} else if !isDamage(err) {
			failure = err
		}
	}
	return failure
}

// due returns the copies to check now, in random order so that restarts starve none.
func (ck *Checker) due(all []durabledb.Condition, now time.Time) (due []*lastCheck) {
	checks, unit := make(map[string]*lastCheck, len(all)), ck.Service.Interval
	var total time.Duration
	for _, c := range all {
		last := ck.checks[c.Manifest]
		if last == nil {
			if last = (&lastCheck{Condition: c}); ck.checks != nil && c.ImageState != string(template.ArtifactFailed) {
				last.at = now // its upload has just checked it
			}
		}
		if last.ImageState != c.ImageState || last.ImageSHA256 != c.ImageSHA256 {
			last.at = time.Time{}
		}
		last.Condition, checks[c.Manifest], total = c, last, total+last.took
	}
	ck.checks = checks
	period := min(max(idleRatio*total, minCheckIntervals*unit), maxCheckIntervals*unit)
	for _, c := range checks {
		wait := period
		if c.Damaged { // its check may read the data
			wait = backoff.Delay(roundIntervals*unit, maxCheckIntervals*unit, c.failures-1)
		} else if c.failures > 0 {
			wait = backoff.Delay(roundIntervals*unit, period, c.failures-1)
		}
		if now.Sub(c.at) >= wait {
			due = append(due, c)
		}
	}
	return due
}
