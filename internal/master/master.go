// Package master is the control plane of templates and sandboxes. This package only
// wires its subpackages together; each of them has one job.
//
// The master owns every row of jobs, templates, hosts and sandboxes, and every call
// to a host. Work that must follow a commit is an outbox message of the same
// transaction, so a crash between the two loses nothing. The master never reports
// "unknown" as "gone", and never stores a registry's credentials.
package master

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/master/access"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/builds"
	"github.com/paddock-dev/paddock/internal/master/create"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/hosts"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/overview"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/reconcile"
	"github.com/paddock-dev/paddock/internal/master/retention"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/master/templates"
	"github.com/paddock-dev/paddock/internal/master/tenants"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/store"
)

// Deps are what a master needs.
type Deps struct {
	Config  config.Config
	Store   *store.Store
	Log     *slog.Logger
	Metrics *prometheus.Registry
	// Progress reports the progress of pulls. If nil, the configured Redis is used, if any.
	Progress templates.ProgressCache
	TLS      *mtls.Keyring // nil: plain text
}

// Master is the control plane. Create one with New.
type Master struct {
	handler   http.Handler
	failpoint func(name string) error
	progress  io.Closer // nil unless the master opened the progress cache itself

	db          *masterdb.DB
	tasks       *background.Group
	sweeper     *sweep.Sweeper
	audit       *audit.Log
	tenants     *tenants.Service
	hostConns   *hostconn.Pool
	fleet       *fleet.Cache
	outbox      *outbox.Dispatcher
	placer      *placement.Placer
	routing     *routing.Publisher
	lifecycle   *lifecycle.Service
	volumes     *volumes.Service
	expirer     *lifecycle.Expirer
	create      *create.Service
	access      *access.Service
	hosts       *hosts.Service
	drainer     *hosts.Drainer
	verifier    *templates.Verifier
	distributor *templates.Distributor
	cleaner     *templates.Cleaner
	templates   *templates.Service
	builds      *builds.Service
	overview    overview.Service
	gc          *templates.Collector
	repairer    *templates.Repairer
	reconciler  *reconcile.Reconciler
	pruner      *retention.Pruner
}

// New returns a master. It reads the scheduler's rules file and does no other I/O.
func New(d Deps) (*Master, error) {
	m := &Master{failpoint: fail.Point}
	err := m.wire(d)
	if err != nil {
		return nil, err
	}
	m.handler, err = m.newHandler(d)
	return m, err
}

// Handler serves the HTTP API.
func (m *Master) Handler() http.Handler { return m.handler }

// ReloadRules reads the scheduler's rules file now and applies it if it is valid.
func (m *Master) ReloadRules() { m.placer.Reload(true) }

// Run runs the background components until ctx ends, and then cancels the work in
// progress. The rows record how far that work got, and the next start continues it.
func (m *Master) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	loops.Go(func() { m.outbox.Run(ctx) })
	loops.Go(func() { m.sweeper.Run(ctx, m.sweepSteps()) })
	loops.Go(func() { m.expirer.Run(ctx) })
	loops.Go(func() { m.repairer.Run(ctx) })
	loops.Go(func() { m.placer.Run(ctx) })
	loops.Go(func() { m.audit.Run(ctx) })
	loops.Wait()

	m.tasks.Stop()
	errs := []error{m.hostConns.Close()}
	if m.progress != nil {
		errs = append(errs, m.progress.Close())
	}
	return errors.Join(append(errs, m.routing.Close())...)
}

// sweepSteps returns the steps of a sweep in the order in which they run.
func (m *Master) sweepSteps() []sweep.Step {
	return slices.Concat(
		m.templates.SweepSteps(),
		m.create.SweepSteps(),
		m.expirer.SweepSteps(),
		m.lifecycle.SweepSteps(),
		m.volumes.SweepSteps(),
		m.drainer.SweepSteps(),
		m.gc.SweepSteps(),
		m.cleaner.SweepSteps(),
		m.reconciler.SweepSteps(),
		m.pruner.SweepSteps(),
		m.routing.SweepSteps(),
		m.create.ReservationSweepSteps(),
	)
}
