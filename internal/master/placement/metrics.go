package placement

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/scheduler"
)

// gauges are what is looked up when somebody asks for it.
type gauges struct {
	placer            *Placer
	charges, breakers *prometheus.Desc
}

func newGauges(pl *Placer) *gauges {
	return &gauges{
		placer:   pl,
		charges:  prometheus.NewDesc("paddock_scheduler_ledger_charges", "Choices of this master that no host's report shows yet.", nil, nil),
		breakers: prometheus.NewDesc("paddock_scheduler_breakers", "Hosts by the state of their breaker, of those that are not closed.", []string{"state"}, nil),
	}
}

// Describe names the gauges.
func (g *gauges) Describe(to chan<- *prometheus.Desc) {
	to <- g.charges
	to <- g.breakers
}

// Collect reads them.
func (g *gauges) Collect(to chan<- prometheus.Metric) {
	to <- prometheus.MustNewConstMetric(g.charges, prometheus.GaugeValue, float64(g.placer.Fleet.Ledger.Len()))
	var states map[scheduler.BreakerState]int
	if now, ok := g.placer.Fleet.Now(); ok {
		states = g.placer.Rules.Load().Breakers.States(now)
	}
	for _, s := range []scheduler.BreakerState{scheduler.BreakerOpen, scheduler.BreakerHalfOpen} {
		to <- prometheus.MustNewConstMetric(g.breakers, prometheus.GaugeValue, float64(states[s]), string(s))
	}
}
