// Package templatecenter is the build service. It builds artifacts from images, and stores, serves and
// deletes them.
//
// Template centers share a queue, which is the job table. The master owns the job and template rows, and a
// center reports progress to it. A center writes a job row itself only to claim the job, to requeue it on
// shutdown, or to fail it when it has stalled. It never calls a host.
package templatecenter

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/installation"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/progress"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/blobcache"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// ProgressCache publishes the progress of pulls. Losing it breaks nothing.
type ProgressCache interface {
	Put(ctx context.Context, id template.JobID, p template.Pull) error
	Clear(ctx context.Context, id template.JobID) error
}

// Deps holds the dependencies of a Center.
type Deps struct {
	Config  config.Config
	Store   *store.Store
	Log     *slog.Logger
	Metrics *prometheus.Registry
	// Progress defaults to the configured Redis, if there is one.
	Progress ProgressCache
	// Free returns the free bytes in a directory. If it is nil, the center queries the file system.
	Free func(dir string) (int64, error)
	TLS  *mtls.Keyring // nil: plain text
}

// Center is a template center.
type Center struct {
	cfg     config.Config
	db      *store.Store
	log     *slog.Logger
	master  *roleapi.ReportClient
	pulls   ProgressCache
	free    func(dir string) (int64, error)
	metrics metrics
	handler http.Handler
	queue   *queue
	ready   atomic.Bool
	health  healthCache
	gc      chunkCollector
	unknown atomic.Int64 // items in the store without a row, as last logged
	listing listing      // only the sweep uses it

	registries *source.Registries
	chunks     rootfs.KnownChunks
	downloads  sync.Map // template.ArtifactID to *openImage
	verified   verifiedFiles
	measuring  chan struct{} // limits the exports that hash their image

	openMu    sync.Mutex
	artifacts *artifact.Store
	guard     *installation.Writer // of artifacts
	legacy    *artifact.Store      // the directory used before a switch to S3; may be nil
	cache     *blobcache.Cache
	work      *os.File // holds the lock on the work directory
	closers   []io.Closer

	complete sync.Map // set of the checksums of images; see checkChunks
}

// New returns a template center. It defers all I/O to Run.
func New(d Deps) (*Center, error) {
	c := &Center{
		cfg: d.Config, db: d.Store, log: d.Log, pulls: d.Progress, free: d.Free,
		master:  roleapi.NewReportClient(d.Config.Master.Addr, d.Config.Auth.CallbackToken.Reveal()).WithTLS(d.TLS.ClientTLS()),
		metrics: newMetrics(d.Metrics), registries: source.NewRegistries(d.Config.TemplateCenter),
		measuring: make(chan struct{}, maxMeasuring), gc: chunkCollector{d.Log, wake.New()},
	}
	c.registries.Documents = &imageDocuments{db: d.Store, log: d.Log}
	if c.pulls == nil && d.Config.Redis.Enabled() {
		r := progress.NewRedis(d.Config.Redis)
		c.pulls, c.closers = r, append(c.closers, r)
	}
	if c.pulls == nil {
		c.pulls = &progress.Memory{}
	}
	c.queue = newQueue(c, d.Config.TemplateCenter.MaxConcurrentBuilds)
	c.handler = c.routes(d.Metrics)
	return c, nil
}

// Open is like New, but also prepares the directories, so that fault.DataDirUnusable, fault.DataDirLocked
// and fault.ToolMissing surface before any request is served.
func Open(d Deps) (*Center, error) {
	c, err := New(d)
	if err != nil {
		return nil, err
	}
	return c, c.open()
}

// open creates the directories, locks the work directory and removes an earlier process's leftovers from
// it. It is idempotent.
func (c *Center) open() (err error) {
	c.openMu.Lock()
	defer c.openMu.Unlock()
	if c.artifacts != nil {
		return nil
	}
	work := c.cfg.TemplateCenter.WorkDir
	if err := os.MkdirAll(work, 0o700); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir %s", work)
	}
	if c.work, err = lockDir(work); err != nil {
		return err
	}
	if err := rootfs.Sweep(work); err != nil {
		return errors.Join(fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir %s", work), c.work.Close())
	}
	if c.cache, err = openCache(c.cfg.TemplateCenter, c.log); err != nil {
		return errors.Join(err, c.work.Close())
	}
	artifacts, err := artifact.Open(c.cfg.ArtifactStore)
	if err != nil {
		return errors.Join(err, c.cache.Close(), c.work.Close())
	}
	c.legacy = findLegacy(c.cfg.ArtifactStore)
	c.artifacts = artifacts
	c.guard = &installation.Writer{Guard: installation.Guard{DB: c.db, Log: c.log, Store: markedStore{artifacts, c.db}, Recognize: c.recognize}}
	return nil
}

// lockDir prevents two processes from sweeping each other's builds. The kernel releases the lock when the
// process exits.
func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "templatecenter.work_dir %s", dir)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fault.Wrap(fault.DataDirLocked, err, "templatecenter.work_dir %s", dir), f.Close())
	}
	return f, nil
}

func openCache(t config.TemplateCenter, log *slog.Logger) (*blobcache.Cache, error) {
	return blobcache.Open(blobcache.Options{Dir: t.CacheDir, Quota: int64(t.CacheQuotaMiB) << 20, Log: log})
}

// Handler returns the HTTP API. It rejects requests until Open or Run has opened the store.
func (c *Center) Handler() http.Handler { return c.handler }

// readyStore returns the artifact store, or fault.PeerUnavailable if it is not open yet.
func (c *Center) readyStore() (*artifact.Store, error) {
	c.openMu.Lock()
	defer c.openMu.Unlock()
	if c.artifacts == nil {
		return nil, fault.New(fault.PeerUnavailable, "the template center is starting")
	}
	return c.artifacts, nil
}

// Run builds queued jobs and sweeps until ctx is done. It then cancels the running builds and spends up to
// ten seconds requeuing them. Private jobs fail instead, because no other center has their credentials. The
// center cannot be reused.
func (c *Center) Run(ctx context.Context) error {
	if err := c.open(); err != nil {
		return err
	}
	var loops sync.WaitGroup
	loops.Go(func() { c.queue.run(ctx) })
	loops.Go(func() { c.gc.run(ctx, c.collectable) })
	loops.Go(func() { c.guard.Run(ctx) })
	c.sweepLoop(ctx)
	loops.Wait()
	c.queue.stop()
	var errs []error
	for _, closer := range append(c.closers, c.cache, c.work) {
		errs = append(errs, closer.Close())
	}
	return errors.Join(errs...)
}

// sweepLoop sweeps periodically. It also retries the readiness check every second until it passes.
func (c *Center) sweepLoop(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for next := time.Now(); ; {
		if !c.ready.Load() {
			c.ready.Store(c.readHosts(ctx) == nil)
		}
		if !time.Now().Before(next) {
			c.sweep(ctx)
			next = time.Now().Add(c.cfg.TemplateCenter.ReconcileInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// readHosts is the readiness check: it verifies that the host list can be read from the database.
func (c *Center) readHosts(ctx context.Context) error {
	return c.db.View(ctx, func(tx *store.Tx) error {
		_, err := sandboxdb.ListHosts(ctx, tx)
		return err
	})
}

// Ready returns why this template center cannot build or serve artifacts, or nil.
func (c *Center) Ready(ctx context.Context) error {
	if !c.ready.Load() {
		return fault.New(fault.StoreUnavailable, "the host list has not been loaded yet")
	}
	if err := c.db.Reachable(ctx); err != nil {
		return err
	}
	return c.health.check(ctx, c.readyStore)
}

func (c *Center) serveHealth(w http.ResponseWriter, r *http.Request) {
	resp := roleapi.TCAnswer{Status: "ok", Checks: map[string]string{"store": "ok", "nodemeta": "ok", "artifacts": "ok"}}
	status := http.StatusOK
	if err := c.db.Ping(r.Context()); err != nil {
		resp.Status, resp.Checks["store"], status = "not_ready", fault.Of(err).Name, http.StatusServiceUnavailable
	}
	if !c.ready.Load() {
		resp.Status, resp.Checks["nodemeta"], status = "not_ready", "the host list has not been loaded yet", http.StatusServiceUnavailable
	}
	if err := c.health.check(r.Context(), c.readyStore); err != nil {
		resp.Status, resp.Checks["artifacts"], status = "not_ready", fault.Of(err).Name, http.StatusServiceUnavailable
	}
	serve.WriteJSON(w, status, resp)
}

const (
	healthTimeout = 3 * time.Second // for one probe of the artifact store
	healthTTL     = 5 * time.Second // how long its result is cached
)

// healthCache caches the artifact store's health, so that frequent checks neither load the store nor hang
// with it.
type healthCache struct {
	mu        sync.Mutex
	checkedAt time.Time
	err       error
}

func (p *healthCache) check(ctx context.Context, store func() (*artifact.Store, error)) error {
	artifacts, err := store()
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.checkedAt) < healthTTL {
		return p.err
	}
	// Other callers share the result, so this caller's cancellation must not abort the probe.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), healthTimeout)
	defer cancel()
	_, p.err = artifacts.Identity(ctx)
	p.checkedAt = time.Now()
	return p.err
}

type metrics struct {
	phase   *prometheus.HistogramVec
	build   *prometheus.HistogramVec
	waiting prometheus.Gauge
	running prometheus.Gauge
	wait    prometheus.Histogram
	bytes   *prometheus.CounterVec
	stalled prometheus.Counter
}

func newMetrics(reg *prometheus.Registry) metrics {
	seconds := prometheus.ExponentialBuckets(0.05, 2, 15)
	m := metrics{
		phase:   prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "paddock_build_phase_seconds", Help: "Duration of each phase of a build.", Buckets: seconds}, []string{"phase"}),
		build:   prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "paddock_build_seconds", Help: "Duration of builds by outcome, excluding time in the queue.", Buckets: seconds}, []string{"outcome"}),
		waiting: prometheus.NewGauge(prometheus.GaugeOpts{Name: "paddock_builds_waiting", Help: "Jobs waiting for a builder, across all template centers."}),
		running: prometheus.NewGauge(prometheus.GaugeOpts{Name: "paddock_builds_running", Help: "Builds running in this process."}),
		wait:    prometheus.NewHistogram(prometheus.HistogramOpts{Name: "paddock_build_wait_seconds", Help: "Time that jobs waited for a builder.", Buckets: seconds}),
		bytes:   prometheus.NewCounterVec(prometheus.CounterOpts{Name: "paddock_artifact_bytes_total", Help: "Artifact bytes stored, and served to hosts."}, []string{"direction"}),
		stalled: prometheus.NewCounter(prometheus.CounterOpts{Name: "paddock_jobs_stalled_total", Help: "Stalled jobs that the sweep marked as failed."}),
	}
	reg.MustRegister(m.phase, m.build, m.waiting, m.running, m.wait, m.bytes, m.stalled)
	return m
}
