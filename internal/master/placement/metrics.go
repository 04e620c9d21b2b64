package placement

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/scheduler"
)

// gauges are the metrics that are computed at scrape time.
type gauges struct {
	placer                 *Placer
	reservations, breakers *prometheus.Desc
}

func newGauges(pl *Placer) *gauges {
	return &gauges{
		placer:       pl,
		reservations: prometheus.NewDesc("paddock_scheduler_ledger_charges", "Capacity reservations of this master that no host has reported yet.", nil, nil),
		breakers:     prometheus.NewDesc("paddock_scheduler_breakers", "Hosts whose circuit breaker is not closed, by state.", []string{"state"}, nil),
	}
}

func (g *gauges) Describe(to chan<- *prometheus.Desc) {
	to <- g.reservations
	to <- g.breakers
}

func (g *gauges) Collect(to chan<- prometheus.Metric) {
	to <- prometheus.MustNewConstMetric(g.reservations, prometheus.GaugeValue, float64(g.placer.Fleet.Ledger.Len()))
	var states map[scheduler.BreakerState]int
	if now, ok := g.placer.Fleet.Now(); ok {
		states = g.placer.Rules.Load().Breakers.States(now)
	}
	for _, s := range []scheduler.BreakerState{scheduler.BreakerOpen, scheduler.BreakerHalfOpen} {
		to <- prometheus.MustNewConstMetric(g.breakers, prometheus.GaugeValue, float64(states[s]), string(s))
	}
}
