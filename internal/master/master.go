// Package master is the control plane of templates and sandboxes. This package only
// wires its subpackages together; each of them has one job.
//
// The master owns every row of jobs, templates, hosts and sandboxes, and every call
// to a host. Work that must follow a commit is an outbox message of the same
// transaction, so a crash between the two loses nothing. The master never reports
// "unknown" as "gone", and never stores a registry's credentials.
package master

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/master/access"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/background"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/builds"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/create"
	"github.com/paddock-dev/paddock/internal/master/deletion"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/events"
	"github.com/paddock-dev/paddock/internal/master/eviction"
	"github.com/paddock-dev/paddock/internal/master/fleet"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/homes"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/hosts"
	"github.com/paddock-dev/paddock/internal/master/integrity"
	"github.com/paddock-dev/paddock/internal/master/kubenodes"
	"github.com/paddock-dev/paddock/internal/master/lifecycle"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/masterkey"
	"github.com/paddock-dev/paddock/internal/master/merges"
	"github.com/paddock-dev/paddock/internal/master/moves"
	"github.com/paddock-dev/paddock/internal/master/outbox"
	"github.com/paddock-dev/paddock/internal/master/overview"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/reconcile"
	"github.com/paddock-dev/paddock/internal/master/recovery"
	"github.com/paddock-dev/paddock/internal/master/retention"
	"github.com/paddock-dev/paddock/internal/master/rotation"
	"github.com/paddock-dev/paddock/internal/master/routing"
	"github.com/paddock-dev/paddock/internal/master/runtimes"
	"github.com/paddock-dev/paddock/internal/master/sso"
	"github.com/paddock-dev/paddock/internal/master/stategc"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/master/templates"
	"github.com/paddock-dev/paddock/internal/master/tenants"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/master/webhooks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/templates/progress"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// Deps are what a master needs.
type Deps struct {
	Config  config.Config
	Store   *store.Store
	Log     *slog.Logger
	Metrics *prometheus.Registry
	Version string // of this program
	// Progress reports the progress of pulls. If nil, the configured Redis is used, if any.
	Progress templates.ProgressCache
	TLS      *mtls.Keyring // nil: plain text
	Keys     *keyring.Ring // nil: the configured encryption keys
	// Readiness serves the readiness route. If nil, the master is always ready.
	Readiness *serve.Readiness
	// RunscVersion returns the version of the program in cubelet.runsc, or "". If nil, the master stores no runtime.
	RunscVersion func() string
}

// Master is the control plane. Create one with New.
type Master struct {
	handler   http.Handler
	readiness *serve.Readiness
	failpoint func(name string) error
	progress  io.Closer // nil unless the master opened the progress cache itself

	db          *masterdb.DB
	keys        *masterkey.Keys
	rotation    *rotation.Service
	tasks       *background.Group
	sweeper     *sweep.Sweeper
	audit       *audit.Log
	tenants     *tenants.Service
	signOn      *tenants.SignOn
	hostConns   *hostconn.Pool
	fleet       *fleet.Cache
	outbox      *outbox.Dispatcher
	placer      *placement.Placer
	backlog     *backlog.Backlog
	egress      *egress.Service
	routing     *routing.Publisher
	copies      *copies.Service
	holders     *holders.Service
	integrity   *integrity.Service
	moves       *moves.Service
	uploader    *copies.Uploader
	stateGC     *stategc.Collector
	lifecycle   *lifecycle.Service
	volumes     *volumes.Service
	expirer     *lifecycle.Expirer
	create      *create.Service
	access      *access.Service
	hosts       *hosts.Service
	drainer     *hosts.Drainer
	mover       *hosts.Mover
	kubeNodes   *kubenodes.Reconciler
	verifier    *templates.Verifier
	distributor *templates.Distributor
	cleaner     *templates.Cleaner
	templates   *templates.Service
	builds      *builds.Service
	merges      *merges.Service
	overview    overview.Service
	gc          *templates.Collector
	superseded  *templates.SupersededPruner
	repairer    *templates.Repairer
	reconciler  *reconcile.Reconciler
	events      *events.Feed
	webhooks    *webhooks.Service
	pruner      *retention.Pruner
	recounter   *quota.Recounter
	versions    recovery.Versions
	runtimes    *runtimes.Service
}

// New returns a master. It reads the scheduler's rules file and sso.ca_file, and does no other I/O.
// Each component is created after those that it depends on.
func New(d Deps) (m *Master, err error) {
	m = &Master{failpoint: fail.Point, readiness: cmp.Or(d.Readiness, &serve.Readiness{})}
	c := d.Config
	failpoint := func(name string) error { return m.failpoint(name) } // Tests replace m.failpoint after New.
	center := roleapi.NewCenterClient(c.Master.TemplateCenterAddr, c.Auth.CallbackToken.Reveal()).WithTLS(d.TLS.ClientTLS())
	pulls := d.Progress
	if pulls == nil && c.Redis.Enabled() {
		r := progress.NewRedis(c.Redis)
		pulls = r
		m.progress = r
	}

	m.db = &masterdb.DB{Store: d.Store, Operator: tenant.Operator(c.WorkspaceAPI.Tenant)}
	m.keys = &masterkey.Keys{DB: m.db, Ring: d.Keys}
	if d.Keys == nil {
		if m.keys.Ring, err = keyring.New(c.WorkspaceAPI.EncryptionKey, c.WorkspaceAPI.PreviousEncryptionKey); err != nil {
			return nil, err
		}
	}
	m.tasks = background.NewGroup()
	m.sweeper = sweep.New(d.Store, d.Log, c.Master.SweepInterval)
	m.audit = audit.NewLog(m.db, d.Log)
	m.tenants = tenants.New(m.db, c.Auth, c.WorkspaceAPI.User)
	m.tenants.Version = d.Version
	m.signOn = &tenants.SignOn{Tenants: m.tenants, Config: c.SSO}
	if m.signOn.Party, err = sso.New(c.SSO, d.Log); err != nil {
		return nil, err
	}
	m.hostConns = hostconn.NewPool(m.db, c.Auth.HostToken, d.TLS)
	m.fleet = fleet.NewCache(fleet.FromStore(d.Store, c.Master.HostStaleAfter), c.Master.HostStaleAfter)
	m.outbox = outbox.New(m.db, d.Log)
	m.placer, err = placement.New(placement.Config{
		DB: m.db, Log: d.Log, Metrics: d.Metrics, Fleet: m.fleet,
		HostStaleAfter: c.Master.HostStaleAfter, RulesPath: c.Master.SchedulerConfig,
	})
	if err != nil {
		return nil, err
	}
	m.routing = routing.New(m.db, m.outbox, c.Redis)
	m.egress = &egress.Service{
		DB: m.db, Log: d.Log, Keys: m.keys, Tasks: m.tasks, Hosts: m.hostConns,
		CheckNames: c.Master.DomainFilter != client.DomainFilterAddresses,
	}

	fetcher := &templates.Fetcher{Tasks: m.tasks} // It is completed below, because trials need creates, and creates need fetches.
	uptime := deletion.Uptime{Started: time.Now(), HostStaleAfter: c.Master.HostStaleAfter}
	onHosts := deletion.Guard{Uptime: uptime}
	pausedDisk := host.ReserveSaved
	if c.Master.PausedDisk == string(host.ReserveFull) {
		pausedDisk = host.ReserveFull
	}
	m.verifier = &templates.Verifier{
		DB: m.db, Log: d.Log, Center: center, Tasks: m.tasks, Heal: c.Master.HealRebuild,
		DistributeTimeout: c.Master.DistributeTimeout, LocalArtifactDir: c.ArtifactStore.Dir,
	}
	m.copies = copies.New(copies.Config{
		DB: m.db, Log: d.Log, Failpoint: failpoint, Tasks: m.tasks, Hosts: m.hostConns, Fleet: m.fleet, Placer: m.placer,
		Egress: m.egress, Images: m.verifier, Runsc: c.Cubelet.Runsc, RunscVersion: d.RunscVersion,
		Transfer: transfer.New(transfer.Config{
			Store: c.ArtifactStore, Hosts: m.hostConns, Keys: m.keys.Materials, Log: d.Log,
			CheckIdentity: copies.SameStore(m.db),
		}),
		HostStaleAfter: c.Master.HostStaleAfter, Timeout: c.Master.DurableTimeout, Retention: c.Master.DurableRetention,
		Interval: max(c.Master.SweepInterval, time.Second),
	})
	m.holders = &holders.Service{
		DB: m.db, Log: d.Log, Failpoint: failpoint, Hosts: m.hostConns, Fleet: m.fleet, Routing: m.routing,
		Egress: m.egress, Fetcher: fetcher, Copies: m.copies, Deletion: onHosts,
	}
	finder := &homes.Finder{Placer: m.placer, Deletion: onHosts}
	m.integrity = &integrity.Service{DB: m.db, Log: d.Log, Hosts: m.hostConns, Copies: m.copies, Holders: m.holders, Homes: finder}
	m.moves = &moves.Service{
		DB: m.db, Tasks: m.tasks, Fleet: m.fleet, Placer: m.placer, Fetcher: fetcher,
		Copies: m.copies, Holders: m.holders, Integrity: m.integrity, PausedDisk: pausedDisk,
	}
	m.uploader = &copies.Uploader{Service: m.copies, Mode: c.Master.DurableState}
	m.stateGC = &stategc.Collector{DB: m.db, Log: d.Log, Copies: m.copies, Holders: m.holders}
	evictor := eviction.New(eviction.Config{
		DB: m.db, Log: d.Log, Metrics: d.Metrics, Tasks: m.tasks, Fleet: m.fleet, Homes: finder, Hosts: m.hostConns, Routing: m.routing,
		Images: m.verifier, Copies: m.copies, Holders: m.holders, Deletion: onHosts, PausedDisk: pausedDisk,
		Uploads: c.Master.DurableState != "off",
	})
	if c.ArtifactStore.Backend != "s3" {
		evictor.StoreDir = c.ArtifactStore.StateDir
	}
	m.backlog = backlog.New(backlog.Config{DB: m.db, Log: d.Log, Metrics: d.Metrics, Fleet: m.fleet, Placer: m.placer})
	m.lifecycle = lifecycle.New(lifecycle.Config{
		DB: m.db, Log: d.Log, Metrics: d.Metrics, Failpoint: failpoint, Tasks: m.tasks, Sweeper: m.sweeper,
		Outbox: m.outbox, Hosts: m.hostConns, Fleet: m.fleet, Routing: m.routing, Egress: m.egress,
		HostStaleAfter: c.Master.HostStaleAfter, CreateTimeout: c.Master.CreateTimeout,
		TransitionTimeout: c.Master.TransitionTimeout, Backlog: m.backlog, Deletion: onHosts,
		Copies: m.copies, Holders: m.holders, Integrity: m.integrity, Moves: m.moves,
	})
	m.keys.Archive = m.copies.Transfer
	m.rotation = rotation.New(m.keys, m.egress, d.Log)
	m.volumes = volumes.New(volumes.Config{
		DB: m.db, Failpoint: failpoint, Outbox: m.outbox, Hosts: m.hostConns, Fleet: m.fleet, Copies: m.copies, Deletion: onHosts,
	})
	m.expirer = &lifecycle.Expirer{
		DB: m.db, Outbox: m.outbox, Lifecycle: m.lifecycle, Hosts: m.hostConns, Deletion: onHosts, Copies: m.copies, Homes: finder,
	}
	m.create = create.New(create.Config{
		DB: m.db, Log: d.Log, Metrics: d.Metrics, Failpoint: failpoint, Outbox: m.outbox, Hosts: m.hostConns,
		Fleet: m.fleet, Placer: m.placer, Routing: m.routing, Egress: m.egress, Lifecycle: m.lifecycle,
		Copies: m.copies, Holders: m.holders, Integrity: m.integrity, Moves: m.moves,
		CreateTimeout: c.Master.CreateTimeout, GuestsOpen: c.Auth.GuestsOpen(), Fetcher: fetcher, FetchTimeout: c.Master.FetchTimeout,
		Backlog: m.backlog, Authorize: m.tenants.Authorize, E2BWaits: c.Master.E2BWait != "off",
	})
	m.access = access.New(access.Config{
		DB: m.db, Log: d.Log, Audit: m.audit, Hosts: m.hostConns, Lifecycle: m.lifecycle,
		GuestsOpen: c.Auth.GuestsOpen(),
	})

	m.mover = &hosts.Mover{
		DB: m.db, Log: d.Log, Wake: wake.New(), Copies: m.copies, State: m.moves, Lifecycle: m.lifecycle,
		Interval: c.Master.SweepInterval, HostStaleAfter: c.Master.HostStaleAfter,
	}
	m.runtimes = &runtimes.Service{DB: m.db, Log: d.Log, Hosts: m.hostConns, Copies: m.copies, HostStaleAfter: c.Master.HostStaleAfter}
	m.hosts = &hosts.Service{
		DB: m.db, Log: d.Log, Sweeper: m.sweeper, Outbox: m.outbox, Hosts: m.hostConns, Fleet: m.fleet, Routing: m.routing,
		Lifecycle: m.lifecycle, ResolveWarmTemplates: m.create.ResolveWarmTemplates, Prefetch: fetcher.Prefetch, Egress: m.egress,
		TLS: d.TLS, TLSConfig: c.TLS, MasterURL: c.Master.Addr, Uptime: uptime,
		StartMoves: m.mover.Wake.Fire, Homes: finder, Copies: m.copies, Holders: m.holders,
		HostStaleAfter: c.Master.HostStaleAfter, PausedDisk: pausedDisk, WhySleepersStay: evictor.WhyStay, EvictExcess: evictor.EvictExcess,
		RetiredRuntimes: m.runtimes.Retired,
	}
	m.drainer = &hosts.Drainer{DB: m.db, Log: d.Log, Outbox: m.outbox, Lifecycle: m.lifecycle, Deletion: onHosts}
	m.kubeNodes = &kubenodes.Reconciler{
		DB: m.db, Log: d.Log, Hosts: m.hosts, Backlog: m.backlog, Deletion: onHosts,
		Namespace: c.Master.KubernetesNamespace, Credentials: c.Master.KubernetesCredentials, Interval: c.Master.SweepInterval,
	}

	m.distributor = templates.NewDistributor(templates.DistributorConfig{
		DB: m.db, Log: d.Log, Failpoint: failpoint, Hosts: m.hostConns, Fleet: m.fleet, Sandboxes: m.lifecycle,
		Trials: m.create, HostStaleAfter: c.Master.HostStaleAfter, DistributeWorkers: c.Master.DistributeWorkers,
		DistributeTimeout: c.Master.DistributeTimeout, DownloadBaseURL: c.Master.DownloadBaseURL, FetchTimeout: c.Master.FetchTimeout,
		CallbackToken: c.Auth.CallbackToken,
	})
	fetcher.Distributor = m.distributor
	fetcher.Verifier = m.verifier
	m.verifier.Distributor = m.distributor
	m.cleaner = templates.NewCleaner(templates.CleanerConfig{
		DB: m.db, Log: d.Log, Failpoint: failpoint, Outbox: m.outbox, Hosts: m.hostConns, Fleet: m.fleet,
		Center: center, HostStaleAfter: c.Master.HostStaleAfter, DistributeWorkers: c.Master.DistributeWorkers,
	})
	m.templates = templates.New(templates.Config{
		DB: m.db, Log: d.Log, Failpoint: failpoint, Tasks: m.tasks, Sweeper: m.sweeper, Outbox: m.outbox,
		Hosts: m.hostConns, Center: center, CenterTLS: d.TLS.ClientTLS(), Progress: pulls, Sandboxes: m.lifecycle, Verifier: m.verifier,
		Distributor: m.distributor, Cleaner: m.cleaner, SnapshotHost: m.moves.SnapshotHost,
		HostStaleAfter: c.Master.HostStaleAfter, BuiltStaleAfter: c.Master.BuiltStaleAfter,
		SweepInterval: c.Master.SweepInterval, RunningStaleAfter: c.TemplateCenter.RunningStaleAfter,
		CenterReconcileInterval: c.TemplateCenter.ReconcileInterval,
		PendingStaleAfter:       c.TemplateCenter.PendingStaleAfter, MaxEnvdMiB: c.TemplateCenter.MaxEnvdMiB,
		LocalArtifactDir: c.ArtifactStore.Dir, CallbackToken: c.Auth.CallbackToken,
		AlternateCallbackToken: c.Auth.AlternateCallbackToken, InsecureOpen: c.Auth.InsecureOpen,
	})
	m.create.ImageTemplate = m.templates.ImageTemplate
	m.builds = &builds.Service{
		DB: m.db, Failpoint: failpoint, Templates: m.templates, Create: m.create, Lifecycle: m.lifecycle, Access: m.access,
	}
	m.merges = &merges.Service{DB: m.db, Hosts: m.hostConns, Create: m.create}
	m.overview = overview.Service{DB: m.db, HostStaleAfter: c.Master.HostStaleAfter}
	m.gc = templates.NewCollector(templates.CollectorConfig{
		DB: m.db, Log: d.Log, Failpoint: failpoint, Sweeper: m.sweeper, Cleaner: m.cleaner,
		ArtifactGCAfter: c.Master.ArtifactGCAfter,
	})
	m.superseded = &templates.SupersededPruner{DB: m.db, Log: d.Log, Retention: c.Master.SupersededRetention, Started: time.Now()}
	m.repairer = templates.NewRepairer(templates.RepairerConfig{
		DB: m.db, Log: d.Log, Fleet: m.fleet, Verifier: m.verifier, Distributor: m.distributor, Redo: m.templates.Redo,
		HealRebuild: c.Master.HealRebuild,
	})

	m.reconciler = reconcile.New(reconcile.Config{
		DB: m.db, Log: d.Log, Hosts: m.hostConns, Lifecycle: m.lifecycle, ReconcileArtifacts: m.gc.ReconcileArtifacts, Routing: m.routing,
		HostStaleAfter: c.Master.HostStaleAfter, CreateTimeout: c.Master.CreateTimeout, Deletion: onHosts,
	})
	m.events = events.New(m.db, d.Log, c.Master.HostStaleAfter)
	if m.webhooks, err = webhooks.New(m.db, d.Log, m.events, m.egress, c.Controller.AllowedAddresses); err != nil {
		return nil, err
	}
	m.pruner = retention.New(m.db, d.Log, d.Metrics, c.Master.SweepInterval, c.Master.AuditRetention)
	m.recounter = &quota.Recounter{DB: m.db, Log: d.Log, Interval: c.Master.SweepInterval}
	m.versions = recovery.Versions{DB: m.db, Uptime: uptime}
	if d.Store != nil { // The tests of the scheduler's rules have no database.
		d.Metrics.MustRegister(m.overview.Metrics(), m.copies.Metrics(), m.kubeNodes)
	}
	m.handler, err = m.newHandler(d)
	return m, err
}

// Prepare completes the counters and the index of labels of a database that has none yet. Call it before serving.
func (m *Master) Prepare(ctx context.Context) error { return m.recounter.CountFirst(ctx) }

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
	loops.Go(func() { m.rotation.Run(ctx) })
	loops.Go(func() { m.expirer.Run(ctx) })
	loops.Go(func() { m.mover.Run(ctx) })
	loops.Go(func() { m.kubeNodes.Run(ctx) })
	loops.Go(func() { m.repairer.Run(ctx) })
	loops.Go(func() { (&integrity.Checker{Service: m.integrity}).Run(ctx) })
	loops.Go(func() { m.integrity.RunRepairs(ctx) })
	loops.Go(func() { m.copies.KeepRuntimesRegularly(ctx) })
	loops.Go(func() { m.uploader.Run(ctx) })
	loops.Go(func() { m.stateGC.Run(ctx) })
	loops.Go(func() { m.placer.Run(ctx) })
	loops.Go(func() { m.backlog.Run(ctx) })
	loops.Go(func() { m.audit.Run(ctx) })
	loops.Go(func() { m.access.Reaper.Run(ctx) })
	loops.Go(func() { m.pruner.Run(ctx) })
	loops.Go(func() { m.recounter.Run(ctx) })
	loops.Go(func() { m.events.Run(ctx) })
	loops.Go(func() { m.webhooks.Run(ctx) })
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
		m.superseded.SweepSteps(),
		m.gc.SweepSteps(),
		m.cleaner.SweepSteps(),
		m.reconciler.SweepSteps(),
		m.events.SweepSteps(),
		m.routing.SweepSteps(),
		m.create.ReservationSweepSteps(),
	)
}
