// Package reconcile compares what hosts report with the database, corrects the rows
// and quarantines or removes orphans.
package reconcile

import (
	"context"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// Lifecycle applies the corrections that a Reconciler finds.
type Lifecycle interface {
	ReconcileSandbox(ctx context.Context, row sandbox.Sandbox, reported *hostpb.Sandbox, now time.Time) error
	RemoveFromHost(ctx context.Context, id sandbox.ID, h host.ID, reason string) error
}

// Config contains the dependencies and settings of a Reconciler.
type Config struct {
	DB                 *masterdb.DB
	Log                *slog.Logger
	Hosts              *hostconn.Pool
	Lifecycle          Lifecycle
	Deletion           deletion.Guard
	Routing            *routing.Publisher
	ReconcileArtifacts func(context.Context, host.Record) error

	HostStaleAfter time.Duration
	CreateTimeout  time.Duration
}

// Reconciler compares the sandboxes, snapshots and artifacts of each host with the
// rows.
type Reconciler struct {
	Config
	OrphanGrace time.Duration // how long a host's report and the database may disagree
	TrialGrace  time.Duration // how long a host may keep a trial sandbox

	// Only the sweep uses these.
	seen    sightings
	watches map[host.ID]*watch
	rota    sweep.Rota
	last    round // without its lists
}

// New returns a Reconciler with the default timings.
func New(c Config) *Reconciler {
	return &Reconciler{
		Config:      c,
		OrphanGrace: time.Minute,
		TrialGrace:  c.CreateTimeout + sandbox.MaxProbeTime + hostconn.CallTimeout,
		seen:        sightings{},
	}
}

func (rc *Reconciler) SweepSteps() []sweep.Step {
	return []sweep.Step{
		{Lock: "paddock_master_hosts", Run: rc.reconcileHosts},
	}
}
