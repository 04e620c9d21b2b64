// Package lifecycle changes sandboxes that exist: pause, resume, rollback, snapshot,
// update, timeout and delete.
package lifecycle

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/sweep"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Metrics   prometheus.Registerer
	Failpoint func(name string) error
	Tasks     *background.Group
	Sweeper   *sweep.Sweeper
	Outbox    *outbox.Dispatcher
	Hosts     *hostconn.Pool
	Fleet     *fleet.Cache
	Routing   *routing.Publisher

	HostStaleAfter    time.Duration
	CreateTimeout     time.Duration
	TransitionTimeout time.Duration
	PauseAttempts     int
}

// Timings are the intervals and limits of a Service that have no setting.
type Timings struct {
	CreateGrace             time.Duration // beyond CreateTimeout, for a create to record its result
	TerminatedRetention     time.Duration // of the rows of terminated sandboxes and deleted snapshots
	TransitionStaleAfter    time.Duration // a transition this old without an outbox message is enqueued again
	PauseMinBackoff         time.Duration // before a failed pause on timeout is retried
	PauseMaxBackoff         time.Duration // caps that backoff
	FailedSnapshotRetention time.Duration // of snapshots that failed
}

// Service runs the state transitions of sandboxes and snapshots.
type Service struct {
	Config
	Timings Timings

	pauseFailures *prometheus.CounterVec
}

// New returns a Service and registers its metrics and outbox handlers.
func New(c Config) *Service {
	svc := &Service{
		Config: c,
		Timings: Timings{
			CreateGrace:             30 * time.Second,
			TerminatedRetention:     24 * time.Hour,
			TransitionStaleAfter:    c.TransitionTimeout + 30*time.Second,
			PauseMinBackoff:         30 * time.Second,
			PauseMaxBackoff:         30 * time.Minute,
			FailedSnapshotRetention: 24 * time.Hour,
		},
		pauseFailures: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "paddock_timeout_pause_failures_total", Help: "Failed attempts to pause a timed-out sandbox, by fault code."}, []string{"code"}),
	}
	c.Metrics.MustRegister(svc.pauseFailures)
	c.Outbox.Handle(outbox.TopicSandboxDelete, 8, svc.handleRemoval)
	c.Outbox.Handle(outbox.TopicTransition, 16, svc.handleTransition)
	c.Outbox.Handle(outbox.TopicSnapshot, 8, svc.handleSnapshot)
	c.Outbox.Handle(outbox.TopicNetwork, 8, svc.handleNetwork)
	return svc
}

func (svc *Service) SweepSteps() []sweep.Step {
	return []sweep.Step{
		{Lock: "paddock_master_lives", Run: svc.sweepTransitions},
		{Lock: "paddock_master_snapshots", Run: svc.sweepSnapshots},
	}
}
