// Package placement admits creates and chooses their hosts. It owns the scheduler's
// rules, reloads them, and records each decision.
package placement

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
)

// Config holds the dependencies and settings of a Placer.
type Config struct {
	DB      *masterdb.DB
	Log     *slog.Logger
	Metrics prometheus.Registerer
	Fleet   *fleet.Cache

	HostStaleAfter time.Duration
	RulesPath      string // empty: the default rules
}

// Timings are the intervals and limits of a Placer that have no setting.
type Timings struct {
	ReloadInterval time.Duration // between polls of the rules file
}

// Placer admits creates and chooses hosts for them.
type Placer struct {
	Config
	Timings Timings

	Rules     atomic.Pointer[Rules] // in effect now
	Admission *AdmissionQueue

	ruleFile        *ruleFile
	decisionSeconds prometheus.Histogram
	dropped         *prometheus.CounterVec
	degraded        prometheus.Counter
}

// New returns a Placer and registers its metrics. It fails if the rules file is
// invalid.
func New(c Config) (*Placer, error) {
	pl := &Placer{
		Config:          c,
		Timings:         Timings{ReloadInterval: 2 * time.Second},
		ruleFile:        newRuleFile(c.RulesPath),
		decisionSeconds: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "paddock_scheduler_decision_seconds", Help: "Duration of one scheduling decision.", Buckets: prometheus.ExponentialBuckets(0.000005, 4, 10)}),
		dropped:         prometheus.NewCounterVec(prometheus.CounterOpts{Name: "paddock_scheduler_dropped_total", Help: "Hosts dropped, by plugin."}, []string{"plugin"}),
		degraded:        prometheus.NewCounter(prometheus.CounterOpts{Name: "paddock_scheduler_blind_decisions_total", Help: "Decisions made in degraded mode, from last known values, because too many hosts stopped reporting at once."}),
	}
	if err := pl.loadRules(); err != nil {
		return nil, err
	}
	c.Fleet.OnRemove = func(id host.ID) { pl.Rules.Load().Breakers.Forget(id) }
	c.Metrics.MustRegister(pl.decisionSeconds, pl.dropped, pl.degraded, newGauges(pl))
	c.Metrics.MustRegister(slices.Concat(pl.Admission.Collectors(), pl.ruleFile.collectors())...)
	return pl, nil
}
