package integrity

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
	"unique"

	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// These are the timings of the Checker, in units of Config.Interval.
const (
	roundIntervals    = 12  // the time between two rounds, and the limit for one
	minCheckIntervals = 720 // the least time between two checks of an intact copy
	maxCheckIntervals = 7 * 24 * minCheckIntervals

	// idleRatio is how many times longer the Checker rests than it works. Time spent is a measure of
	// requests that works for every store and format.
	idleRatio = 1000
)

// Checker finds copies that have become unusable, and copies that are usable again. Each round examines one page of
// copies, and those whose template's image has changed. What it remembers only saves work, so a restart loses nothing.
type Checker struct {
	Service *Service

	checks  map[string]*lastCheck // by manifest
	roundAt time.Time
	after   string // the last copy of the previous page
	// pass counts the passes over all copies. Pass 0 starts at a random copy, so that frequent restarts do not keep the
	// last copies from being checked.
	pass int
}

type lastCheck struct {
	image    string    // the state and the checksum of the copy's image
	at       time.Time // It is zero if the copy is due.
	took     time.Duration
	failures int // consecutive checks that did not find the copy intact
	pass     int // the last pass that listed the copy
}

// Run checks until ctx ends.
func (ck *Checker) Run(ctx context.Context) {
	svc := ck.Service
	periodic.Run(ctx, svc.Copies.Interval, func(ctx context.Context) {
		if time.Since(ck.roundAt) < roundIntervals*svc.Copies.Interval {
			return
		}
		if err := ck.round(ctx); err != nil && ctx.Err() == nil {
			svc.Log.WarnContext(ctx, "failed to check durable copies; will retry", slog.String("error", err.Error()))
		}
	})
}

// start chooses the first page.
func (ck *Checker) start(ctx context.Context, tx *store.Tx) error {
	n, err := durabledb.Count(ctx, tx)
	if err != nil {
		return err
	}
	ck.pass = 1
	if n > copies.PageSize {
		ck.pass = 0
		ck.after, err = durabledb.IDAt(ctx, tx, rand.IntN(n))
	}
	if err == nil {
		ck.checks = map[string]*lastCheck{}
	}
	return err
}

func (ck *Checker) round(ctx context.Context) (failure error) {
	svc := ck.Service
	ck.roundAt = time.Now()
	var changed []durabledb.Condition
	page, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (_ []durabledb.Condition, err error) {
		if ck.checks == nil {
			if err := ck.start(ctx, tx); err != nil {
				return nil, err
			}
		}
		changed, err = durabledb.OfChangedImages(ctx, tx,
			tx.Now.Add(-2*roundIntervals*svc.Copies.Interval-copies.LookBack), 10*copies.PageSize)
		if err != nil {
			return nil, err
		}
		return durabledb.Conditions(ctx, tx, ck.after, copies.PageSize)
	})
	if err != nil {
		return err
	}
	for _, c := range changed {
		if ck.checks[c.Manifest] == nil {
			ck.checks[c.Manifest] = &lastCheck{}
		}
	}
	changed = slices.DeleteFunc(changed, func(c durabledb.Condition) bool { return slices.Contains(page, c) })
	in := svc.Verifier(false)
	for _, due := range ck.due(append(changed, page...), ck.roundAt) {
		if ctx.Err() != nil || time.Since(ck.roundAt) > roundIntervals*svc.Copies.Interval {
			return failure // The next round continues with this page.
		}
		c := ck.checks[due.Manifest]
		c.at = time.Now()
		err := in.checkID(ctx, due.ID)
		c.failures++
		if err == nil {
			c.failures = 0
			c.took = time.Since(c.at)
		} else if !copies.IsDamage(err) {
			failure = err
		}
	}
	if len(page) == copies.PageSize {
		ck.after = page[copies.PageSize-1].ID
		return failure
	}
	maps.DeleteFunc(ck.checks, func(_ string, c *lastCheck) bool { return c.pass < ck.pass })
	ck.after = ""
	ck.pass++
	return failure
}

// due returns the copies of a page to check now, in random order.
func (ck *Checker) due(page []durabledb.Condition, now time.Time) (due []durabledb.Condition) {
	var total time.Duration
	for _, c := range ck.checks {
		total += c.took
	}
	unit := ck.Service.Copies.Interval
	period := min(max(idleRatio*total, minCheckIntervals*unit), maxCheckIntervals*unit)
	for _, c := range page {
		last, image := ck.checks[c.Manifest], unique.Make(c.ImageState+c.ImageSHA256).Value()
		if last == nil {
			last = &lastCheck{image: image}
			if ck.pass > 1 && c.ImageState != string(template.ArtifactFailed) {
				last.at = now // The copy is new, and its upload has just checked it.
			}
			ck.checks[c.Manifest] = last
		}
		last.pass = ck.pass
		if last.image != image {
			last.image = image
			last.at = time.Time{}
		}
		wait := period
		if c.Damaged { // The check of a damaged copy may read all of its data, so it backs off further.
			wait = backoff.Delay(roundIntervals*unit, maxCheckIntervals*unit, last.failures-1)
		} else if last.failures > 0 {
			wait = backoff.Delay(roundIntervals*unit, period, last.failures-1)
		}
		if now.Sub(last.at) >= wait {
			due = append(due, c)
		}
	}
	rand.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
	return due
}
