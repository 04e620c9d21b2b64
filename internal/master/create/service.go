// Package create creates sandboxes, singly, in batches and as clones, and undoes the
// creates that fail.
package create

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/sweep"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Metrics   prometheus.Registerer
	Failpoint func(name string) error
	Outbox    *outbox.Dispatcher
	Hosts     *hostconn.Pool
	Fleet     *fleet.Cache
	Placer    *placement.Placer
	Routing   *routing.Publisher
	Lifecycle *lifecycle.Service

	CreateTimeout time.Duration
	GuestsOpen    bool
}

// Timings are the intervals and limits of a Service that have no setting.
type Timings struct {
	Heartbeat        time.Duration // between heartbeats of a create in progress
	LostAfter        time.Duration // a create without a heartbeat for this long is lost
	CloneSnapshotTTL time.Duration // of the snapshot of a clone whose master stopped
}

// Service creates sandboxes.
type Service struct {
	Config
	Timings Timings

	duration *prometheus.HistogramVec
	retries  *prometheus.CounterVec
}

// New returns a Service and registers its metrics.
func New(c Config) *Service {
	svc := &Service{
		Config: c,
		Timings: Timings{
			Heartbeat:        3 * time.Second,
			LostAfter:        15 * time.Second,
			CloneSnapshotTTL: time.Hour,
		},
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "paddock_sandbox_create_seconds", Help: "Duration of creates by outcome.", Buckets: prometheus.ExponentialBuckets(0.005, 2, 14)}, []string{"outcome"}),
		retries:  prometheus.NewCounterVec(prometheus.CounterOpts{Name: "paddock_create_retries_total", Help: "Create attempts that failed on a host, by failure class and retry verdict."}, []string{"class", "verdict"}),
	}
	c.Metrics.MustRegister(svc.duration, svc.retries)
	return svc
}

func (svc *Service) SweepSteps() []sweep.Step {
	return []sweep.Step{{Lock: "paddock_master_sandboxes", Run: svc.sweepAbandoned}}
}

// ReservationSweepSteps returns the sweep step that releases abandoned reservations.
// Every master runs it, because each has its own ledger.
func (svc *Service) ReservationSweepSteps() []sweep.Step {
	return []sweep.Step{{Run: svc.expireReservations}}
}
