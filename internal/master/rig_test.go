package master_test

import (
	"cmp"
	"context"
	"flag"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	apiKey        = "e2b_0123456789012345678901234567890123456789"
	callbackToken = "callback-token"
	hostToken     = "host-token"
)

// fallBehind holds a test back by TEST_LAG, such as 100ms, before each of its calls,
// reads and turns of a knob. The master's loops then win every race with the test, as
// they win the odd one on a busy machine.
func fallBehind() { <-time.After(lag) }

var lag, _ = time.ParseDuration(os.Getenv("TEST_LAG")) // none if it is not set

// loopInterval is the period of a rig's sweeps, outbox polls and heartbeats. They cost more CPU
// time than most tests' own work, so they are no more frequent than this.
var loopInterval = cmp.Or(lag, 500*time.Millisecond)

// Closing an httptest.Server closes the default transport's idle connections, and that can break
// a request of a parallel test.
func init() { http.DefaultClient.Transport = &http.Transport{} }

// These tests spend most of their time waiting for the master's loops and timeouts, so more of them
// run at once than a small machine has CPUs. The flag -parallel overrides this.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", strconv.Itoa(max(6, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	m.Run()
}

// face is an address that outlives the process behind it.
type face struct {
	*httptest.Server
	behind atomic.Pointer[http.Handler]
	last   atomic.Pointer[http.Handler]
}

func newFace(t *testing.T) *face {
	f := &face{}
	f.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(roleapi.HeaderAPIKey) != "" {
			fallBehind()
		}
		if h := f.behind.Load(); h != nil {
			(*h).ServeHTTP(w, r)
			return
		}
		// Close the connection at once. Without a deadline, the server would first wait for a body
		// that the client sends only after 100 Continue.
		_ = http.NewResponseController(w).SetReadDeadline(time.Now())
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(f.Close)
	return f
}

func (f *face) show(h http.Handler) { f.behind.Store(&h) }
func (f *face) hide()               { f.last.Store(f.behind.Swap(nil)) }

// back shows again what was hidden.
func (f *face) back() { f.behind.Store(f.last.Load()) }

// rig is a master with everything around it: a real database, a template
// centre and hosts that are real servers with knobs.
type rig struct {
	t      *testing.T
	dsn    string
	db     *store.Store
	cfg    config.Config
	front  *face
	center *fakeCenter
	api    *client.Client
	m      *running
	said   *spoken     // what all masters of the rig logged
	edited atomic.Bool // a test has written rows itself
}

// spoken keeps a log.
type spoken struct {
	mu   sync.Mutex
	text strings.Builder
}

func (s *spoken) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(b)
}

func (s *spoken) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

// running is one process of a master, with connections of its own.
type running struct {
	*master.Master
	db   *store.Store
	stop func()
}

// onBoth runs a test on each database that the system supports.
func onBoth(t *testing.T, test func(t *testing.T, dsn string)) {
	t.Run("sqlite", func(t *testing.T) { test(t, sqlite(t)) })
	t.Run("mariadb", func(t *testing.T) { test(t, storetest.MigratedMySQL(t, service.KeptMariaDB)) })
}

func sqlite(t *testing.T) string { return storetest.MigratedSQLite(t, service.SQLiteFile(t)) }

// newRig starts a master on dsn, without hosts. change may change its
// configuration.
func newRig(t *testing.T, dsn string, change ...func(*config.Config)) *rig {
	t.Helper()
	tier.Integration(t)
	r := &rig{t: t, dsn: dsn, front: newFace(t), said: &spoken{}}
	t.Cleanup(func() {
		if strings.Contains(r.said.String(), "handler panicked") {
			t.Error("a handler panicked: see the log")
		}
	})
	r.center = newFakeCenter(t, r.front.URL)
	c := config.Default()
	c.Master.DomainFilter = client.DomainFilterAddresses // Most fake hosts have no egress proxy.
	c.Auth = config.Auth{APIKey: apiKey, CallbackToken: callbackToken, HostToken: hostToken}
	c.Master.Addr, c.Master.DownloadBaseURL, c.Master.TemplateCenterAddr = r.front.URL, r.front.URL, r.center.front.URL
	c.Master.CreateTimeout, c.Master.DistributeTimeout = 6*time.Second, 6*time.Second
	c.Master.SweepInterval, c.Master.BuiltStaleAfter = loopInterval, 300*time.Millisecond
	c.Master.HostStaleAfter = 30 * time.Second // a loaded machine makes nobody sick
	for _, f := range change {
		f(&c)
	}
	r.cfg = c
	r.db = r.open()
	t.Cleanup(r.checkCounters)
	r.center.db = r.db
	r.api = client.New(r.front.URL, apiKey, client.WithRetryTime(0)) // tests see each failure
	return r
}

// checkCounters compares the counters with the rows that masters have written.
func (r *rig) checkCounters() {
	ctx := context.Background()
	drift, err := store.Read(ctx, r.db, func(tx *store.Tx) (store.Counts, error) { return sandboxdb.Drift(ctx, tx) })
	if err == nil && len(drift) > 0 && !r.edited.Load() { // some tests end with a broken database
		r.t.Errorf("the counters lack %+v", drift)
	}
}

func (r *rig) open() *store.Store {
	r.t.Helper()
	db, err := store.Open(r.t.Context(), store.Options{DSN: r.dsn, AutoMigrate: true})
	must(r.t, err)
	r.t.Cleanup(func() { must(r.t, db.Close()) })
	return db
}

// start begins a new process of the master behind the front.
func (r *rig) start(change ...func(*running)) *running {
	r.t.Helper()
	m := r.process(change...)
	r.m = m
	r.front.show(watched(r.t, m))
	return m
}

// process begins a master that the front does not show.
func (r *rig) process(change ...func(*running)) *running {
	r.t.Helper()
	p := &running{db: r.open()}
	var err error
	p.Master, err = master.New(master.Deps{Config: r.cfg, Store: p.db, Log: slog.New(slog.NewTextHandler(io.MultiWriter(r.said, testLog{r.t}), &slog.HandlerOptions{Level: slog.LevelDebug})), Metrics: prometheus.NewRegistry()})
	must(r.t, err)
	must(r.t, p.Prepare(r.t.Context()))
	p.Quicken(min(loopInterval, r.cfg.Master.SweepInterval))
	for _, f := range change {
		f(p)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	p.stop = sync.OnceFunc(func() {
		cancel()
		select {
		case err := <-ended:
			must(r.t, err)
		case <-time.After(20 * time.Second):
			r.t.Error("the master did not stop")
		}
	})
	r.t.Cleanup(p.stop)
	return p
}

// crash removes what is left of a process that ended at a step.
func (r *rig) crash() {
	r.front.hide()
	r.m.stop()
}

// crashAt makes a process that ends at the given step as if it were killed, and
// tells when it did: its connections close, so that it writes nothing more.
func crashAt(step string) (change func(*running), reached chan struct{}) {
	reached = make(chan struct{})
	var once sync.Once
	return func(p *running) {
		p.At(func(name string) error {
			if name != step {
				return nil
			}
			once.Do(func() {
				_ = p.db.Close() // whatever was open there is broken off
				close(reached)
			})
			return master.ErrCrash
		})
	}, reached
}

type testLog struct{ t *testing.T }

func (l testLog) Write(b []byte) (int, error) {
	if testkit.Verbose() {
		defer func() { _ = recover() }() // the test may have ended
		l.t.Logf("%s", b)
	}
	return len(b), nil
}

var must = testkit.Must

// refused demands that err carries code.
func refused(t *testing.T, err error, code *fault.Code) {
	t.Helper()
	if err == nil || fault.Of(err) != code {
		t.Fatalf("got %v, want %s", err, code.Name)
	}
}

// image is a request for a template of the image that the fake centre makes.
func image(change ...func(*client.FromImageRequest)) client.FromImageRequest {
	q := client.FromImageRequest{SourceImageRef: "registry.local/base:1", WritableLayerSize: "64Mi"}
	for _, f := range change {
		f(&q)
	}
	return q
}

func alias(name string) func(*client.FromImageRequest) {
	return func(q *client.FromImageRequest) { q.Alias = name }
}

// spec makes an image's template another than those of other numbers.
func spec(n int) func(*client.FromImageRequest) {
	return func(q *client.FromImageRequest) {
		q.Overrides = &client.ContainerOverride{Envs: []client.KeyValue{{Key: "SPEC", Value: strconv.Itoa(n)}}}
	}
}

// ended waits for a job's end.
func (r *rig) ended(id string) *client.Job {
	r.t.Helper()
	var j *client.Job
	testkit.Eventually(r.t, "job "+id+" ends", func() bool {
		got, err := r.api.GetJob(r.t.Context(), id)
		if err == nil {
			j = got
		}
		return err == nil && (j.Status == client.StatusReady || j.Status == client.StatusFailed)
	})
	return j
}

// template makes a template and returns its job when it is ready.
func (r *rig) template(change ...func(*client.FromImageRequest)) *client.Job {
	r.t.Helper()
	j, err := r.api.CreateTemplateFromImage(r.t.Context(), image(change...))
	must(r.t, err)
	j = r.ended(j.JobID)
	if j.Status != client.StatusReady {
		r.t.Fatalf("job %s: %s %s", j.JobID, j.ErrorCode, j.ErrorMessage)
	}
	return j
}

// sandboxes returns the rows of all sandboxes.
func (r *rig) sandboxes() (list []sandbox.Sandbox) {
	r.t.Helper()
	r.view(func(ctx context.Context, tx *store.Tx) (err error) {
		list, err = sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{Limit: 10_000})
		return err
	})
	return list
}

func (r *rig) create(name string) (client.SandboxResponse, error) {
	return r.api.CreateSandbox(r.t.Context(), client.SandboxCreateRequest{TemplateID: name})
}

// view runs a read in a transaction.
func (r *rig) view(do func(ctx context.Context, tx *store.Tx) error) {
	r.t.Helper()
	fallBehind()
	must(r.t, r.db.View(r.t.Context(), func(tx *store.Tx) error { return do(r.t.Context(), tx) }))
}

func hostID(i int) host.ID { return host.ID([]string{"host-a", "host-b", "host-c", "host-d"}[i]) }

func tplID(j *client.Job) template.ID { return template.ID(j.TemplateID) }

func hostRow(ctx context.Context, tx *store.Tx, id host.ID) (host.Record, error) {
	return sandboxdb.GetHost(ctx, tx, id)
}
