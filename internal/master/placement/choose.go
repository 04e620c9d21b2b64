package placement

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

// Choose selects a host and reserves capacity on it.
func (pl *Placer) Choose(ctx context.Context, r *Rules, q scheduler.Request) (d scheduler.Decision, at time.Time, err error) {
	err = pl.Fleet.Decide(ctx, func() (scheduler.Decision, error) {
		d, at, err = pl.pick(r, q)
		return d, err
	})
	return d, at, err
}

func (pl *Placer) pick(r *Rules, q scheduler.Request) (d scheduler.Decision, at time.Time, err error) {
	start := time.Now()
	pl.Fleet.WithView(func(v *scheduler.View, now time.Time) {
		at = now
		d, err = r.Scheduler.Choose(v, pl.Fleet.Ledger, q, now)
	})
	pl.ObserveDecision(d, time.Since(start))
	return d, at, err
}

// ObserveDecision records a decision in the metrics.
func (pl *Placer) ObserveDecision(d scheduler.Decision, took time.Duration) {
	pl.decisionSeconds.Observe(took.Seconds())
	for _, o := range d.DropCounts {
		pl.dropped.WithLabelValues(o.Plugin).Add(float64(o.Hosts))
	}
	if d.Degraded {
		pl.degraded.Inc()
	}
}

// CountRejected counts chosen hosts that the final check of their rows excluded.
func (pl *Placer) CountRejected(hosts int) {
	pl.dropped.WithLabelValues("gate").Add(float64(hosts))
}

// IsNoFit reports whether err means that no host fits, as opposed to a failure to decide.
func IsNoFit(err error) bool {
	code := fault.Of(err)
	return code == fault.NoHost || code == fault.NoCapacity || code == fault.DriverMissing
}

// Fits returns why no host can take r, and reserves nothing.
func (pl *Placer) Fits(ctx context.Context, r scheduler.Request) error {
	_, err := pl.Decide(ctx, r)
	return err
}

// Decide returns the host that Choose would select, and reserves nothing.
func (pl *Placer) Decide(ctx context.Context, r scheduler.Request) (d scheduler.Decision, err error) {
	if _, _, err = pl.Fleet.View(ctx); err == nil {
		pl.Fleet.WithView(func(v *scheduler.View, now time.Time) {
			d, err = pl.Rules.Load().Scheduler.Decide(v, pl.Fleet.Ledger, r, now)
		})
	}
	return d, err
}
