package objects_test

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/workspaces/objects"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

const maxGranted = 2 << 20

var must = testkit.Must

func wantFault(t *testing.T, err error, code *fault.Code) {
	t.Helper()
	if !errors.Is(err, code) {
		t.Errorf("got %v, want %s", err, code.Name)
	}
}

func objectOf(key, content string) blob.Object {
	return blob.Object{Key: key, Size: uint64(len(content)), SHA256: digest(content)}
}

// servedDir is a Dir behind a server with the usual middleware.
type servedDir struct {
	*objects.Dir
	t      *testing.T
	path   string
	server *httptest.Server
	log    bytes.Buffer // read it after closing the server
}

func serveDir(t *testing.T, path string) *servedDir {
	d, mux := &servedDir{t: t, path: path}, http.NewServeMux()
	log := slog.New(slog.NewTextHandler(&d.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	d.server = httptest.NewServer(serve.NewMiddleware("cloud", log, prometheus.NewRegistry()).Wrap(mux))
	t.Cleanup(d.server.Close)
	var err error
	d.Dir, err = objects.OpenDir(objects.DirOptions{Path: path, URL: d.server.URL + "/", SigningKey: "secret", MaxBytes: maxGranted})
	must(t, err)
	mux.Handle(objects.GrantPath, d)
	return d
}

func (d *servedDir) upload(key, sha256 string) workspace.Grant {
	g, err := d.GrantUpload(d.t.Context(), key, sha256, time.Hour)
	must(d.t, err)
	return g
}

func (d *servedDir) download(key string, ttl time.Duration) workspace.Grant {
	g, err := d.GrantDownload(d.t.Context(), key, ttl)
	must(d.t, err)
	return g
}

// put serves a PUT without a connection, which the server might close before the body is sent.
func (d *servedDir) put(g workspace.Grant, body io.Reader) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	d.ServeHTTP(w, httptest.NewRequestWithContext(d.t.Context(), g.Method, g.URL, body))
	return w
}

// wantEntries checks the names at the top of the directory, where temporary files are.
func (d *servedDir) wantEntries(want ...string) {
	d.t.Helper()
	entries, err := os.ReadDir(d.path)
	must(d.t, err)
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return e.Name() == ".store-id" })
	if !slices.EqualFunc(entries, want, func(e os.DirEntry, name string) bool { return e.Name() == name }) {
		d.t.Errorf("the directory holds %v, want %q", entries, want)
	}
}

func TestDirectoryGrants(t *testing.T) {
	const bound, free = "revisions/t/r/w/revision.bundle", "revisions/t/r/w/session.jsonl"
	d := serveDir(t, t.TempDir())
	verify := func(o blob.Object, want bool) {
		t.Helper()
		if ok, err := d.Verify(t.Context(), o); ok != want || err != nil {
			t.Errorf("verify %v: %t, %v", o, ok, err)
		}
	}
	use(t, d.upload(bound, digest("good")), "evil", http.StatusBadRequest)
	use(t, d.download(bound, time.Hour), "", http.StatusNotFound)
	for key, sum := range map[string]string{bound: digest("good"), free: ""} {
		verify(objectOf(key, "good"), false)
		use(t, d.upload(key, sum), "good", http.StatusOK)
		use(t, d.upload(key, ""), strings.Repeat("x", maxGranted), http.StatusPreconditionFailed)
		for range 2 {
			verify(objectOf(key, "good"), true)
			verify(objectOf(key, "evil"), false)
			verify(blob.Object{Key: key, Size: 5, SHA256: digest("good")}, false)
			_ = unix.Removexattr(filepath.Join(d.path, key), "user.paddock.sha256") // as on a file system without attributes
		}
		if got := use(t, d.download(key, time.Hour), "", http.StatusOK); got != "good" {
			t.Errorf("downloaded %q", got)
		}
	}
	use(t, d.download(bound, -time.Second), "", http.StatusForbidden)
	g := d.upload("revisions/t/r/w2/revision.bundle", digest("good"))
	for _, change := range [][2]string{{"w2", "w3"}, {"expires=", "expires=1"}, {"sha256=", "x="}, {"signature=", "x="}} {
		use(t, workspace.Grant{Method: g.Method, URL: strings.Replace(g.URL, change[0], change[1], 1)}, "good", http.StatusForbidden)
	}
	use(t, workspace.Grant{Method: http.MethodGet, URL: g.URL}, "", http.StatusForbidden)
	for _, key := range []string{bound, free} {
		must(t, d.Remove(t.Context(), key))
	}
	if left, err := os.ReadDir(filepath.Join(d.path, "revisions/t")); err != nil || len(left) > 0 {
		t.Errorf("left in the tenant's directory: %v, %v", left, err)
	}
	d.wantEntries("revisions")

	use(t, g, "good", http.StatusOK)
	d.server.Close()
	u, err := url.Parse(g.URL)
	must(t, err)
	if log := d.log.String(); !strings.Contains(log, u.Path) || strings.Contains(log, u.Query().Get("signature")) {
		t.Errorf("the log must have the path and not the signature:\n%s", log)
	}
	must(t, os.RemoveAll(d.path))
	_, err = d.Verify(t.Context(), objectOf(g.Key, "good"))
	wantFault(t, err, fault.ObjectStoreUnavailable)
}

func TestDirectoryBoundsAPut(t *testing.T) {
	d, large := serveDir(t, t.TempDir()), strings.Repeat("x", maxGranted+1)
	for name, body := range map[string]io.Reader{"with a length": strings.NewReader(large), "chunked": io.MultiReader(strings.NewReader(large))} {
		if w := d.put(d.upload("revisions/t/r/w/a", ""), body); w.Code != http.StatusRequestEntityTooLarge {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
	}
	d.wantEntries()
}

// startPut returns once the store has begun to receive a PUT. finish completes it and returns its status.
func (d *servedDir) startPut(key, content string) (finish func() int) {
	from, to := io.Pipe()
	var put sync.WaitGroup
	var status int
	g := d.upload(key, "")
	put.Go(func() { status = d.put(g, from).Code })
	_, err := io.WriteString(to, content)
	must(d.t, err)
	return func() int {
		must(d.t, to.Close())
		put.Wait()
		return status
	}
}

func TestOnlyTheFirstOfConcurrentPutsIsStored(t *testing.T) {
	const key = "revisions/t/r/w/a"
	d := serveDir(t, t.TempDir())
	slow, fast := d.startPut(key, "slow"), d.startPut(key, "fast")
	if first, second := fast(), slow(); first != http.StatusOK || second != http.StatusPreconditionFailed {
		t.Errorf("statuses %d and %d", first, second)
	}
	if got := use(t, d.download(key, time.Hour), "", http.StatusOK); got != "fast" {
		t.Errorf("stored %q", got)
	}
	d.wantEntries("revisions")
}

func TestOpeningRemovesOnlyAbandonedTemporaryFiles(t *testing.T) {
	d := serveDir(t, t.TempDir())
	finish := d.startPut("revisions/t/r/w/a", "content")
	active, err := os.ReadDir(d.path)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(d.path, active[0].Name()+"0"), []byte("of a killed process, so not locked"), 0o600))
	serveDir(t, d.path).wantEntries(active[0].Name())
	if status := finish(); status != http.StatusOK {
		t.Errorf("status %d", status)
	}
	d.wantEntries("revisions")
}

func TestFullObjectDirectory(t *testing.T) {
	tier.Integration(t)
	path := t.TempDir()
	must(t, unix.Mount("tmpfs", path, "tmpfs", 0, "size=256k"))
	t.Cleanup(func() { must(t, unix.Unmount(path, 0)) })
	d, large := serveDir(t, path), strings.Repeat("x", 1<<20)
	g := d.upload("revisions/t/r/w/a", "")
	for name, body := range map[string]io.Reader{"with a length": strings.NewReader(large), "chunked": io.MultiReader(strings.NewReader(large))} {
		if w := d.put(g, body); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), `"code":"disk_full"`) {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		}
	}
	wantFault(t, d.Put(t.Context(), objectOf("uploads/t/a", large), strings.NewReader(large)), fault.DiskFull)
	d.wantEntries()
	use(t, g, "small", http.StatusOK)
}
