package placement

import (
	"context"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/scheduler"
)

// Choose takes a host by the rules and charges it.
func (pl *Placer) Choose(ctx context.Context, r *Rules, q scheduler.Request) (d scheduler.Decision, at time.Time, err error) {
	err = pl.Fleet.Decide(ctx, func() (scheduler.Decision, error) {
		d, at, err = pl.pick(r, q)
		return d, err
	})
	return d, at, err
}

func (pl *Placer) pick(r *Rules, q scheduler.Request) (d scheduler.Decision, at time.Time, err error) {
	began := time.Now()
	pl.Fleet.WithView(func(v *scheduler.View, now time.Time) {
		at = now
		d, err = r.Scheduler.Choose(v, pl.Fleet.Ledger, q, now)
	})
	pl.ObserveDecision(d, time.Since(began))
	return d, at, err
}

// ObserveDecision counts a decision.
func (pl *Placer) ObserveDecision(d scheduler.Decision, took time.Duration) {
	pl.decisionSeconds.Observe(took.Seconds())
	for _, o := range d.Out {
		pl.dropped.WithLabelValues(o.Plugin).Add(float64(o.Hosts))
	}
	if d.Blind {
		pl.degraded.Inc()
	}
}

// CountRejected counts chosen hosts that the final check of their rows excluded.
func (pl *Placer) CountRejected(hosts int) {
	pl.dropped.WithLabelValues("gate").Add(float64(hosts))
}

// IsNoFit reports whether err is a decision, and not the lack of one.
func IsNoFit(err error) bool {
	code := fault.Of(err)
	return code == fault.NoHost || code == fault.NoCapacity || code == fault.DriverMissing
}
