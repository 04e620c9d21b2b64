package templatecenter_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/lease"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

const (
	token   = "the-shared-token"
	timeout = 60 * time.Second
)

// forEachDatabase runs test on SQLite and on MariaDB.
func forEachDatabase(t *testing.T, test func(t *testing.T, db *store.Store)) {
	for name, dsn := range map[string]func(*testing.T) string{
		"sqlite":  sqlite,
		"mariadb": func(t *testing.T) string { return storetest.MigratedMySQL(t, service.KeptMariaDB) },
	} {
		t.Run(name, func(t *testing.T) { test(t, open(t, dsn(t))) })
	}
}

func sqlite(t *testing.T) string { return storetest.MigratedSQLite(t, service.SQLiteFile(t)) }

func open(t *testing.T, dsn string) *store.Store {
	t.Helper()
	db, err := store.Open(t.Context(), store.Options{DSN: dsn, AutoMigrate: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return db
}

// fakeMaster records reports and writes the rows that the real master would. If set, intercept can reject a
// report.
type fakeMaster struct {
	t  *testing.T
	db *store.Store

	mu        sync.Mutex
	reports   map[string][]roleapi.JobReport
	traces    map[string]string
	intercept func(jobID string, r roleapi.JobReport) int // an HTTP status, or 0
	calls     int
	root      http.HandlerFunc // serves snapshot roots
}

func (m *fakeMaster) setRoot(root http.HandlerFunc) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root = root
}

func (m *fakeMaster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == roleapi.PathSnapshotRoot {
		m.mu.Lock()
		root := m.root
		m.mu.Unlock()
		root(w, r)
		return
	}
	body, err := io.ReadAll(r.Body)
	var rep roleapi.JobReport
	if err == nil {
		err = json.Unmarshal(body, &rep)
	}
	jobID := strings.Split(r.URL.Path, "/")[4]
	if err == nil {
		var key auth.TicketKey
		if key, err = auth.NewTicketKey(token, "", auth.ForReport, jobID); err == nil {
			err = key.Check(r.Header.Get(roleapi.HeaderCallbackToken), time.Now(), "report")
		}
	}
	if err != nil {
		m.t.Errorf("report of %s: %v, token %q", jobID, err, r.Header.Get(roleapi.HeaderCallbackToken))
	}
	m.mu.Lock()
	intercept := m.intercept
	m.calls++
	m.mu.Unlock()
	if intercept != nil {
		if status := intercept(jobID, rep); status != 0 {
			writeError(w, status)
			return
		}
	}
	if err := m.write(r.Context(), template.JobID(jobID), rep); err != nil {
		m.t.Logf("report of %s not written: %v", jobID, err)
		if errors.Is(err, fault.StaleController) {
			serve.WriteError(w, r, err)
			return
		}
		writeError(w, http.StatusConflict)
		return
	}
	m.mu.Lock()
	m.reports[jobID] = append(m.reports[jobID], rep)
	m.traces[jobID] = r.Header.Get("Traceparent")
	m.mu.Unlock()
	_, _ = w.Write([]byte(`{"status":"ok"}`))
}

// writeError writes an error in the master's format. For 429 it uses an unknown code, as a newer master
// might, which the client classifies by status.
func writeError(w http.ResponseWriter, status int) {
	code := map[int]string{http.StatusNotFound: "job_not_found", http.StatusConflict: "state_conflict", http.StatusTooManyRequests: "unheard_of"}[status]
	if code == "" {
		code = "store_unavailable"
	}
	w.WriteHeader(status)
	_, _ = w.Write([]byte(`{"error":{"code":"` + code + `","message":"injected error"}}`))
}

func (m *fakeMaster) write(ctx context.Context, jobID template.JobID, r roleapi.JobReport) error {
	return m.db.Update(ctx, func(tx *store.Tx) error {
		if r.Epoch != 0 {
			if err := tx.Guard(ctx, lease.Fence{Subject: template.BuildSubject(jobID), Holder: r.Holder, Epoch: lease.Epoch(r.Epoch)}); err != nil {
				return err
			}
		}
		j, err := templatedb.GetJob(ctx, tx, jobID)
		if err != nil {
			return err
		}
		if p, err := roleapi.Phases.Parse(r.Phase); err == nil {
			j.Phase, j.Progress = p, r.Progress
		}
		event := template.OnJobStarted
		switch r.Status {
		case client.StatusBuilt:
			event, j.ArtifactID = template.OnJobBuilt, template.ArtifactID(r.ArtifactID)
			if err := register(ctx, tx, r); err != nil {
				return err
			}
		case client.StatusFailed:
			event, j.Error, j.ErrorCode = template.OnJobFailed, r.ErrorMessage, r.ErrorCode
		}
		_, err = templatedb.MoveJob(ctx, tx, j, event)
		return err
	})
}

func register(ctx context.Context, tx *store.Tx, r roleapi.JobReport) error {
	a, err := templatedb.GetArtifact(ctx, tx, template.ArtifactID(r.ArtifactID))
	if errors.Is(err, fault.ArtifactNotFound) {
		a, err = templatedb.AddArtifact(ctx, tx, template.Artifact{ID: template.ArtifactID(r.ArtifactID), ContentKey: r.ContentKey, Digest: r.SourceImageDigest, Token: "dl-" + r.ArtifactID})
	}
	if err != nil {
		return err
	}
	a.SHA256, a.SizeBytes, a.Backend, a.Location = r.Ext4SHA256, r.Ext4SizeBytes, r.StorageBackend, r.ObjectKey
	if c := r.ImageConfig; c != nil {
		a.ImageConfig = template.ImageConfig{Entrypoint: c.Entrypoint, Cmd: c.Cmd, Env: c.Env, WorkingDir: c.WorkingDir, User: c.User}
	}
	_, err = templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactStored)
	return err
}

func (m *fakeMaster) setIntercept(intercept func(jobID string, r roleapi.JobReport) int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.intercept = intercept
}

func (m *fakeMaster) reportsOf(jobID string) []roleapi.JobReport {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]roleapi.JobReport(nil), m.reports[jobID]...)
}

// outcome waits for a job's final report and returns it.
func (m *fakeMaster) outcome(jobID string) roleapi.JobReport {
	m.t.Helper()
	var last roleapi.JobReport
	testkit.Eventually(m.t, "outcome of "+jobID, func() bool {
		for _, r := range m.reportsOf(jobID) {
			if r.Status == client.StatusBuilt || r.Status == client.StatusFailed {
				last = r
				return true
			}
		}
		return false
	})
	return last
}

// gate is a registry proxy that can block manifest requests.
type gate struct {
	host string

	mu       sync.Mutex
	opened   chan struct{}
	requests int
}

func newGate(t *testing.T, registry string) *gate {
	t.Helper()
	g := &gate{opened: make(chan struct{})}
	close(g.opened)
	target, err := url.Parse("http://" + registry)
	if err != nil {
		t.Fatal(err)
	}
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/manifests/") {
			g.mu.Lock()
			g.requests++
			opened := g.opened
			g.mu.Unlock()
			select {
			case <-opened:
			case <-r.Context().Done():
				return
			}
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	t.Cleanup(g.open)
	g.host = strings.TrimPrefix(s.URL, "http://")
	return g
}

func (g *gate) block() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.opened, g.requests = make(chan struct{}), 0
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-g.opened:
	default:
		close(g.opened)
	}
}

func (g *gate) waiting() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.requests
}

// rig is a template center with a database, a registry and a fake master.
type rig struct {
	t            *testing.T
	db           *store.Store
	master       *fakeMaster
	registry     string
	gate         *gate
	deps         templatecenter.Deps
	center       *templatecenter.Center
	url          string
	client       *roleapi.CenterClient
	stop         func()
	renewTimeout time.Duration // if set, passed to UseFastTimings
	log          testLog
}

// newRig starts a center. If change is not nil, it adjusts the dependencies first.
func newRig(t *testing.T, db *store.Store, change func(*templatecenter.Deps)) *rig {
	t.Helper()
	r := &rig{t: t, db: db, master: &fakeMaster{t: t, db: db, reports: map[string][]roleapi.JobReport{}, traces: map[string]string{}}, registry: service.SharedRegistry(t), log: testLog{t, &sync.Mutex{}, &strings.Builder{}}}
	r.gate = newGate(t, r.registry)
	callback := httptest.NewServer(r.master)
	t.Cleanup(callback.Close)
	guest := filepath.Join(t.TempDir(), "guest")
	if err := os.WriteFile(guest, []byte("guest"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := config.Default()
	c.Master.Addr, c.Auth.CallbackToken = callback.URL, token
	c.TemplateCenter.WorkDir, c.TemplateCenter.GuestBinary = filepath.Join(t.TempDir(), "work"), guest
	c.TemplateCenter.CacheDir = filepath.Join(t.TempDir(), "layers")
	c.ArtifactStore.Dir = filepath.Join(t.TempDir(), "artifacts")
	r.deps = templatecenter.Deps{Config: c, Store: db, Log: slog.New(slog.NewTextHandler(r.log, nil))}
	if change != nil {
		change(&r.deps)
	}
	r.start()
	return r
}

// start starts the center, or restarts it after stop.
func (r *rig) start() {
	r.t.Helper()
	r.deps.Metrics = telemetry.NewRegistry()
	c, err := templatecenter.Open(r.deps)
	if err != nil {
		r.t.Fatal(err)
	}
	r.center = c
	if r.renewTimeout > 0 {
		c.UseFastTimings(r.renewTimeout)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	s := httptest.NewServer(validatingHandler(r.t, c))
	r.url, r.client = s.URL, roleapi.NewCenterClient(s.URL, token)
	r.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			r.t.Error(err)
		}
		s.Close()
	})
	r.t.Cleanup(r.stop)
}

// testLog captures a center's log so that tests can search it.
type testLog struct {
	t  *testing.T
	mu *sync.Mutex
	b  *strings.Builder
}

func (l testLog) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), text)
}

func (l testLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.b.Write(b)
	l.t.Log(strings.TrimSpace(string(b)))
	return len(b), nil
}

// image pushes an image and returns a reference to it that goes through the gate.
func (r *rig) image(name, content string) string {
	r.t.Helper()
	ref := service.Image(r.t, r.registry, name, service.File{Name: "bin/"}, service.File{Name: "bin/app", Body: content, Mode: 0o755})
	return strings.Replace(ref, r.registry, r.gate.host, 1)
}

// job stores a job for ref, as the master would. The center may claim a public job at
// once, so block the gate or arm a failpoint first.
func (r *rig) job(ref string, change ...func(*client.FromImageRequest)) roleapi.TCBuildRequest {
	r.t.Helper()
	return r.jobOf("", ref, change...)
}

func (r *rig) jobOf(tenant, ref string, change ...func(*client.FromImageRequest)) roleapi.TCBuildRequest {
	r.t.Helper()
	req := client.FromImageRequest{RequestID: id.New("req-"), SourceImageRef: ref, InstanceType: "cubebox", NetworkType: "tap", WritableLayerSize: "1Gi"}
	for _, c := range change {
		c(&req)
	}
	private := req.RegistryUsername != "" || req.EnvdSHA256 != ""
	kept := req
	kept.RegistryUsername, kept.RegistryPassword = "", ""
	stored, err := json.Marshal(struct {
		client.FromImageRequest
		Private bool `json:"private,omitempty"`
	}{kept, private})
	if err != nil {
		r.t.Fatal(err)
	}
	j := template.Job{ID: template.JobID(id.New("job-")), TemplateID: template.ID(id.New("tpl-")), Tenant: tenant, RequestID: req.RequestID, Operation: template.OpCreate, AttemptNo: 1, Phase: template.PhasePulling, Request: stored, ImageRef: ref, PhaseTimes: template.PhaseTimes{}}
	r.update(func(ctx context.Context, tx *store.Tx) error { _, err := templatedb.AddJob(ctx, tx, j); return err })
	return roleapi.TCBuildRequest{JobID: string(j.ID), TemplateID: string(j.TemplateID), Request: req}
}

func (r *rig) update(fn func(ctx context.Context, tx *store.Tx) error) {
	r.t.Helper()
	ctx := context.WithoutCancel(r.t.Context())
	testkit.Eventually(r.t, "an update without a version conflict", func() bool {
		err := r.db.Update(ctx, func(tx *store.Tx) error { return fn(ctx, tx) })
		if err != nil && !errors.Is(err, fault.VersionConflict) {
			r.t.Fatal(err)
		}
		return err == nil
	})
}

// submit submits a job and fails the test if it is rejected.
func (r *rig) submit(b roleapi.TCBuildRequest) {
	r.t.Helper()
	err := r.client.Build(r.t.Context(), b)
	// The center also polls for queued jobs, so it may have finished this one already.
	if errors.Is(err, fault.JobNotFound) && r.jobRow(b.JobID).State != template.JobQueued {
		return
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// mustBuild builds ref and returns its outcome, which must be BUILT.
func (r *rig) mustBuild(ref string) roleapi.JobReport {
	r.t.Helper()
	b := r.job(ref)
	r.submit(b)
	out := r.master.outcome(b.JobID)
	if out.Status != client.StatusBuilt {
		r.t.Fatalf("outcome %+v", out)
	}
	return out
}

func (r *rig) jobRow(jobID string) (j template.Job) {
	r.t.Helper()
	r.update(func(ctx context.Context, tx *store.Tx) (err error) {
		j, err = templatedb.GetJob(ctx, tx, template.JobID(jobID))
		return err
	})
	return j
}

// listFiles returns the file names in the work directory and in the store.
func (r *rig) listFiles() (work, stored []string) {
	r.t.Helper()
	for dir, into := range map[string]*[]string{r.deps.Config.TemplateCenter.WorkDir: &work, r.deps.Config.ArtifactStore.Dir: &stored} {
		list, err := os.ReadDir(dir)
		if err != nil {
			r.t.Fatal(err)
		}
		for _, e := range list {
			if e.Name() != "chunks" && !strings.HasPrefix(e.Name(), ".") { // chunks are collected in the background
				*into = append(*into, e.Name())
			}
		}
	}
	return work, stored
}

// post sends raw JSON to a path of the center and returns status and body.
func (r *rig) post(path, with, body string) (int, string) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodPost, r.url+path, bytes.NewReader([]byte(body)))
	if err != nil {
		r.t.Fatal(err)
	}
	if with != "" {
		req.Header.Set(roleapi.HeaderCallbackToken, with)
	}
	return r.do(req)
}

func (r *rig) do(req *http.Request) (int, string) {
	r.t.Helper()
	a, err := http.DefaultClient.Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	return a.StatusCode, string(b)
}
