package scale_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/test/scale"
	"github.com/paddock-dev/paddock/test/testkit"
)

// rig is a filled installation with a master in this process.
type rig struct {
	*scale.Installation
	t       *testing.T
	url     string
	config  config.Config
	tenant  *client.Client // the largest
	handler atomic.Pointer[http.Handler]
}

var must = testkit.Must

// newRig returns an installation whose master serves requests, but runs no tasks yet. Hosts report only on demand, and after a pause or a resume.
func newRig(t *testing.T, dsn string, size scale.Size) *rig {
	db, err := store.Open(t.Context(), store.Options{DSN: dsn, AutoMigrate: true})
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	r := &rig{t: t, config: config.Default()}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) { (*r.handler.Load()).ServeHTTP(w, q) }))
	center := httptest.NewServer(scale.Center())
	t.Cleanup(front.Close)
	t.Cleanup(center.Close)
	c := &r.config
	c.Auth = config.Auth{APIKey: scale.OperatorKey, CallbackToken: scale.CallbackToken, HostToken: scale.HostToken}
	c.Master.Addr, c.Master.DownloadBaseURL, c.Master.TemplateCenterAddr = front.URL, front.URL, center.URL
	c.Master.SweepInterval, c.Master.HostStaleAfter = 250*time.Millisecond, time.Hour
	c.WorkspaceAPI.EncryptionKey, c.ArtifactStore.StateDir = scale.EncryptionKey, t.TempDir()
	r.url, r.Installation = front.URL, &scale.Installation{DB: db}
	r.newMaster()
	r.Installation, err = scale.Start(t.Context(), db, r.url, size, time.Hour)
	must(t, err)
	t.Cleanup(r.Fleet.Close)
	must(t, r.AddPrototype(t.Context(), r.url))
	must(t, r.Fill(t.Context(), c.ArtifactStore.StateDir))
	must(t, r.newMaster().Prepare(t.Context()))
	r.tenant = client.New(r.url, r.Keys[0], client.WithRetryTime(0))
	return r
}

func (r *rig) newMaster() *master.Master {
	log := slog.New(slog.NewTextHandler(r.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	m, err := master.New(master.Deps{Config: r.config, Store: r.DB, Log: log, Metrics: prometheus.NewRegistry()})
	must(r.t, err)
	r.handler.Store(new(m.Handler()))
	return m
}

// start starts a new master with its tasks.
func (r *rig) start() (stop func()) {
	m := r.newMaster()
	must(r.t, r.Fleet.Report(r.t.Context()))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- m.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		must(r.t, <-ended)
	})
	r.t.Cleanup(stop)
	return stop
}

// run is start, and returns when the master has made its first passes.
func (r *rig) run() (stop func()) {
	stop, ctx := r.start(), r.t.Context()
	testkit.Eventually(r.t, "the counters are trusted and the usage is summed", func() bool {
		inst, err := store.Read(ctx, r.DB, func(tx *store.Tx) (installdb.Installation, error) { return installdb.Get(ctx, tx) })
		return err == nil && inst.CountedUS > 0 &&
			r.count(`SELECT COUNT(*) FROM usage_interval WHERE ended_us > ? AND ended_us < ?`, inst.SummedUS, time.Now().Add(-2*time.Hour).UnixMicro()) == 0
	})
	r.awaitSweeps(2)
	return stop
}

func (r *rig) awaitSweeps(n int) {
	first, _ := r.Fleet.Hosts[0].Asked()
	testkit.Eventually(r.t, "the master has swept", func() bool {
		sweeps, _ := r.Fleet.Hosts[0].Asked()
		return sweeps >= first+n
	})
}

func (r *rig) count(query string, args ...any) int64 {
	r.t.Helper()
	n, err := store.Read(r.t.Context(), r.DB, func(tx *store.Tx) (n int64, err error) {
		_, err = tx.Row(r.t.Context(), query, args, &n)
		return n, err
	})
	must(r.t, err)
	return n
}

// own returns the first number from i on that belongs to the largest tenant.
func own(i int) int {
	for scale.TenantOf(i) != 0 {
		i++
	}
	return i
}
