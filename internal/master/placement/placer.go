// Package placement admits creates and chooses their hosts. It owns the scheduler's
// rules, reloads them, and records each decision.
package placement

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

// Config contains the dependencies and settings of a Placer.
type Config struct {
	DB      *masterdb.DB
	Log     *slog.Logger
	Metrics prometheus.Registerer
	Fleet   *fleet.Cache

	HostStaleAfter time.Duration
	RulesPath      string // empty: the default rules
}

// Placer admits creates and chooses hosts for them.
type Placer struct {
	Config
	ReloadInterval time.Duration // the time between two polls of the rules file

	Rules     atomic.Pointer[Rules] // the rules that are in effect now
	Admission *AdmissionQueue

	ruleFile        *ruleFile
	sketches        sketchIndex
	decisionSeconds prometheus.Histogram
	dropped         *prometheus.CounterVec
	degraded        prometheus.Counter
}

// New returns a Placer and registers its metrics. It fails if the rules file is
// invalid.
func New(c Config) (*Placer, error) {
	pl := &Placer{
		Config:         c,
		ReloadInterval: 2 * time.Second,
		ruleFile:       newRuleFile(c.RulesPath),
		decisionSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "paddock_scheduler_decision_seconds", Help: "Duration of one scheduling decision.",
			Buckets: prometheus.ExponentialBuckets(0.000005, 4, 10),
		}),
		dropped: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "paddock_scheduler_dropped_total", Help: "Hosts dropped, by plugin.",
		}, []string{"plugin"}),
		degraded: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "paddock_scheduler_blind_decisions_total",
			Help: "Decisions made in degraded mode, from last known values, because too many hosts stopped reporting at once.",
		}),
	}
	if err := pl.loadRules(); err != nil {
		return nil, err
	}
	c.Fleet.OnRemove = func(id host.ID) { pl.Rules.Load().Breakers.Remove(id) }
	c.Metrics.MustRegister(pl.decisionSeconds, pl.dropped, pl.degraded)
	c.Metrics.MustRegister(pl.gauges()...)
	c.Metrics.MustRegister(slices.Concat(pl.Admission.Collectors(), pl.ruleFile.collectors())...)
	return pl, nil
}

// gauges returns the metrics that are computed at scrape time.
func (pl *Placer) gauges() []prometheus.Collector {
	breakers := func(s scheduler.BreakerState) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "paddock_scheduler_breakers", Help: "Hosts whose circuit breaker is not closed, by state.",
			ConstLabels: prometheus.Labels{"state": string(s)},
		}, func() float64 {
			if now, ok := pl.Fleet.Now(); ok {
				return float64(pl.Rules.Load().Breakers.States(now)[s])
			}
			return 0
		})
	}
	reservations := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "paddock_scheduler_ledger_charges", Help: "Capacity reservations of this master that no host has reported yet.",
	},
		func() float64 { return float64(pl.Fleet.Ledger.Len()) })
	return []prometheus.Collector{reservations, breakers(scheduler.BreakerOpen), breakers(scheduler.BreakerHalfOpen)}
}

func (pl *Placer) Routes() []httpapi.Route {
	return slices.Concat(
		httpapi.Tagged("scheduling",
			httpapi.Read.Route("GET", roleapi.PathSandboxDecisions, "List a sandbox's scheduling decisions, one for each attempt.",
				httpapi.NoBody(pl.serveDecisions), httpapi.Required("sandbox_id")),
			httpapi.Operator.Route("GET", roleapi.PathScheduleTrace,
				"Export recorded creates as a simulator trace, one per line, oldest first.",
				httpapi.Download("application/x-ndjson", pl.serveTrace), httpapi.Query("since", "only creates from this time on"),
				httpapi.Integer("limit", "maximum number of lines, 1 to 2000000; the default is 100000")),
			httpapi.Operator.Route("GET", roleapi.PathScheduleFleet,
				"Export the hosts as a simulator fleet, one per line, without their sandboxes.",
				httpapi.Download("application/x-ndjson", pl.serveFleet)),
		),
		httpapi.Tagged("scheduler",
			httpapi.Operator.Route("GET", roleapi.PathSchedulerConfig,
				"Get the scheduler rules in effect, and the error of a newer file that was rejected.",
				httpapi.NoBody(pl.serveSchedulerConfig)),
		),
	)
}
