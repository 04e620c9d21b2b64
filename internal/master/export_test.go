package master

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// Quicken makes everything that waits wait less, so that tests need not.
func (m *Master) Quicken(outboxPoll time.Duration) {
	m.cleaner.DeleteRetryAfter = time.Second
	m.create.CloneSnapshotTTL = time.Hour
	m.create.Heartbeat = 100 * time.Millisecond
	m.create.HostWait = 200 * time.Millisecond
	m.create.LostAfter = 6 * time.Second
	m.distributor.OutageWait = 0
	m.distributor.PeerWait = 100 * time.Millisecond
	m.distributor.TrialCapacityWait = 200 * time.Millisecond
	m.webhooks.RetryDelay = 10 * time.Millisecond
	m.gc.Interval = 50 * time.Millisecond
	m.gc.OrphanRowGrace = 300 * time.Millisecond
	m.lifecycle.Timings.CreateGrace = 200 * time.Millisecond
	m.lifecycle.Timings.FailedSnapshotRetention = time.Hour
	m.lifecycle.Timings.PauseMaxBackoff = time.Second
	m.lifecycle.Timings.PauseMinBackoff = 50 * time.Millisecond
	m.lifecycle.Timings.TerminatedRetention = time.Hour
	m.lifecycle.Timings.TransitionStaleAfter = 500 * time.Millisecond
	m.outbox.PollInterval = outboxPoll
	m.pruner.FailedRetention = time.Hour
	m.pruner.TerminatedRetention = time.Hour
	m.reconciler.OrphanGrace = 200 * time.Millisecond
	m.reconciler.TrialGrace = time.Hour
	m.repairer.Timings.Interval = time.Hour // see Repair
	m.repairer.Timings.MaxBackoff = 200 * time.Millisecond
	m.repairer.Timings.MinBackoff = 20 * time.Millisecond
	m.repairer.Timings.OrphanGrace = 200 * time.Millisecond
	m.repairer.Timings.RebuildRetryAfter = 50 * time.Millisecond
	m.repairer.Timings.ScanInterval = time.Millisecond
	m.routing.SyncInterval = 50 * time.Millisecond
	m.sweeper.StepTimeout = 2 * time.Second
	m.templates.Timings.CommitSnapshotTTL = time.Hour
	m.templates.Timings.CredentialsLostAfter = time.Second
	m.templates.Timings.DeleteWait = 3 * time.Second
	m.templates.Timings.DispatchAttempts = 4
	m.templates.Timings.GuestUploadTimeout = time.Minute
	m.templates.Timings.GuestUploadWait = time.Minute
	m.templates.Timings.JobHeartbeat = 50 * time.Millisecond
	m.templates.Timings.MigrateAttemptTimeout = 10 * time.Second
	m.templates.Timings.MigrateRetryWindow = time.Hour
	m.templates.Timings.MigrateStaleAfter = 10 * time.Second
	m.templates.Timings.PrivateDispatchTimeout = 500 * time.Millisecond
	m.templates.Timings.RedispatchAfter = 200 * time.Millisecond
	m.templates.Timings.StartupGrace = 0
	m.placer.ReloadInterval = 50 * time.Millisecond
	if m.create.CreateTimeout >= time.Minute { // a test that is patient with creates is so with their signs of life
		m.Patient()
	}
}

// Patient lets a create go without a sign of life for as long as a loaded
// machine may need.
func (m *Master) Patient() { m.create.LostAfter = 30 * time.Second }

// AgentPace sets how long the upload of an agent waits for its turn, and takes.
func (m *Master) AgentPace(wait, read time.Duration) {
	m.templates.Timings.GuestUploadWait, m.templates.Timings.GuestUploadTimeout = wait, read
}

// StepWithin sets how long one step of a sweep may take.
func (m *Master) StepWithin(d time.Duration) { m.sweeper.StepTimeout = d }

// HostGrace sets how long after a start hosts are waited for.
func (m *Master) HostGrace(d time.Duration) { m.templates.Timings.StartupGrace = d }

// Repair makes rounds of repair begin every so often.
func (m *Master) Repair(every time.Duration) { m.repairer.Timings.Interval = every }

// RepairPause sets how long a host that failed is left alone.
func (m *Master) RepairPause(first, last time.Duration) {
	m.repairer.Timings.MinBackoff, m.repairer.Timings.MaxBackoff = first, last
}

// MoveQuiet sets how long a move of bytes may show no sign of life.
func (m *Master) MoveQuiet(d time.Duration) { m.templates.Timings.MigrateStaleAfter = d }

// MoveWithin sets how long a move of bytes is tried.
func (m *Master) MoveWithin(d time.Duration) { m.templates.Timings.MigrateRetryWindow = d }

// SpreadWait sets how long hosts wait for others to have an artifact.
func (m *Master) SpreadWait(d time.Duration) { m.distributor.PeerWait = d }

// CreateQuiet is how long a create may show no sign of life.
func (m *Master) CreateQuiet() time.Duration { return m.create.LostAfter }

// OrphanGrace sets how long a sandbox that no row knows is left alone.
func (m *Master) OrphanGrace(d time.Duration) {
	m.repairer.Timings.OrphanGrace = d
	m.reconciler.OrphanGrace = d
}

// KeepTrials sets how long a trial sandbox of nobody is left alone.
func (m *Master) KeepTrials(d time.Duration) { m.reconciler.TrialGrace = d }

// KeepTerminated sets how long rows of ended sandboxes are kept.
func (m *Master) KeepTerminated(d time.Duration) {
	m.lifecycle.Timings.TerminatedRetention = d
	m.pruner.TerminatedRetention = d
}

// KeepFailed sets how long failed jobs and given up messages are kept.
func (m *Master) KeepFailed(d time.Duration) { m.pruner.FailedRetention = d }

// ErrCrash is what a test's step returns for a process that ends there.
var ErrCrash = errors.New("the process ends here")

// At calls do at each step that the master passes.
func (m *Master) At(do func(step string) error) { m.failpoint = do }

// Seen returns a host as the scheduler of this master sees it.
func (m *Master) Seen(ctx context.Context, id host.ID) (f host.Record, known bool, err error) {
	v, _, err := m.fleet.View(ctx)
	if err == nil {
		f, known = v.Host(id)
	}
	return f, known, err
}

// Charged returns what the ledger holds against a host.
func (m *Master) Charged(id host.ID) host.Resources { return m.fleet.Ledger.Reserved(id) }

// Open returns how many choices are not yet seen in a report.
func (m *Master) Open() int {
	if _, _, err := m.fleet.View(context.Background()); err != nil {
		return -1
	}
	return m.fleet.Ledger.Len()
}

// Retry changes the retry classes.
func (m *Master) Retry(change func(*scheduler.RetryConfig)) {
	c, r := scheduler.DefaultRetryConfig(), *m.placer.Rules.Load()
	change(&c)
	p, err := scheduler.NewRetryPolicy(c)
	if err != nil {
		panic(err)
	}
	r.Retry, r.Budget = p, &placement.RetryBudget{RetryBudget: p.Budget()}
	m.placer.Rules.Store(&r)
}

// Look reads the fleet anew.
func (m *Master) Look(ctx context.Context) error {
	m.fleet.Invalidate()
	_, _, err := m.fleet.View(ctx)
	return err
}

// Lends reports whether the master has credentials in memory for a job.
func (m *Master) Lends(id string) bool { return m.templates.HoldsCredentials(template.JobID(id)) }

// HostFault is hostconn.Error.
func HostFault(ctx context.Context, err error, id host.ID) error { return hostconn.Error(ctx, err, id) }

// Route is one line of the table of routes.
type Route struct {
	Call     string // METHOD path
	Security string
	Proxied  bool
	Required []string // parameters
}

// Routes returns the table of routes.
func (m *Master) Routes() []Route {
	var all []Route
	for _, r := range m.routes(config.Config{}, &url.URL{}, http.NotFoundHandler()) {
		one := Route{Call: r.Method + " " + r.Path, Security: r.Security, Proxied: r.Mode == httpapi.Proxied}
		for _, p := range r.Params {
			if p.Required {
				one.Required = append(one.Required, p.Name)
			}
		}
		all = append(all, one)
	}
	return all
}

// Document returns the document of the face.
func (m *Master) Document() openapi.Document {
	return document(m.routes(config.Config{}, &url.URL{}, http.NotFoundHandler()))
}

// CollectEvery sets the pause between two looks for what nobody needs.
func (m *Master) CollectEvery(d time.Duration) { m.gc.Interval = d }

// CollectedNow says that it was just looked for what nobody needs.
func (m *Master) CollectedNow() { m.gc.LastRun = time.Now() }

// KeptDecision returns a decision as it is kept.
func KeptDecision(d client.Decision) ([]byte, error) { return placement.EncodeDecision(&d) }

// LineOf is where an instance type waits.
func (m *Master) LineOf(kind string) string { return m.placer.QueueKey(kind) }

// CloneKept sets how long what clones are made of is kept.
func (m *Master) CloneKept(d time.Duration) { m.create.CloneSnapshotTTL = d }

// RoutesByHand leaves the sweeps of routes to SweepRoutes, and has hook see what is
// said to Redis.
func (m *Master) RoutesByHand(hook redis.Hook) {
	m.routing.SyncInterval, m.routing.LastSync = time.Hour, time.Now()
	m.routing.Redis.AddHook(hook)
}

// SweepRoutes holds the routes against the rows once.
func (m *Master) SweepRoutes(ctx context.Context) error { return m.routing.Sync(ctx) }

// RecheckKeysEvery sets how often the key of a request in progress is checked again.
func (m *Master) RecheckKeysEvery(d time.Duration) { m.tenants.RecheckInterval = d }

// CreatesInFlight returns the number of creates that hold a place in the admission queue.
func (m *Master) CreatesInFlight() int {
	_, _, n := m.placer.Admission.Counts()
	return n
}

// StartedLongAgo makes a master take an old heartbeat as a host's silence, and not as its own outage.
func (m *Master) StartedLongAgo() { m.hosts.Uptime.Started = time.Now().Add(-time.Hour) }

// HostWait sets how long a create waits for a host that is about to report.
func (m *Master) HostWait(d time.Duration) { m.create.HostWait = d }

// LoseCreatesAfter sets the silence after which the sweep ends a create.
func (m *Master) LoseCreatesAfter(d time.Duration) { m.create.LostAfter = d }

// OutageWait sets how long a distribution waits out an outage.
func (m *Master) OutageWait(d time.Duration) { m.distributor.OutageWait = d }
