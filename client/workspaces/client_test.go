package workspaces

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// scripted is a server whose nth request gets the nth handler. The last handler serves the rest.
type scripted struct {
	mu       sync.Mutex
	requests []*http.Request
}

func serveScript(t *testing.T, handlers ...http.HandlerFunc) (*Client, *scripted) {
	t.Parallel()
	s := &scripted{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		handle := handlers[min(len(s.requests), len(handlers)-1)]
		s.requests = append(s.requests, r.Clone(context.Background()))
		s.mu.Unlock()
		handle(w, r)
	}))
	server.Config.SetKeepAlivesEnabled(false) // or net/http would repeat some requests itself
	server.Start()
	t.Cleanup(server.Close)
	return New(server.URL, "key", "acme", WithRetryTime(time.Hour)), s
}

func (s *scripted) each(field func(*http.Request) string) (values []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.requests {
		values = append(values, field(r))
	}
	return values
}

func (s *scripted) headers(name string) []string {
	return s.each(func(r *http.Request) string { return r.Header.Get(name) })
}

func reply(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func refusal(code string) string {
	return `{"error":{"code":"` + code + `","message":"refused","remedy":"try this"}}`
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// cutShort promises all of body and sends n bytes.
func cutShort(body string, n int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		fmt.Fprint(w, body[:n])
	}
}

func wantCode(t *testing.T, err error, code string) *Error {
	t.Helper()
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Code != code {
		t.Fatalf("got %v, want an *Error with code %s", err, code)
	}
	return e
}

func TestRetriesShareOneIdempotencyKey(t *testing.T) {
	const run = `{"id":"r"}`
	c, server := serveScript(t, hangUp, reply(503, refusal("store_unavailable")), reply(502, "<html>"), cutShort(run, 4), func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) != `{"prompt":"p"}` {
			t.Errorf("body %s", body)
		}
		fmt.Fprint(w, run)
	})
	for range 2 {
		if got, err := c.CreateRun(t.Context(), RunRequest{Prompt: "p"}); err != nil || got.ID != "r" {
			t.Fatalf("%+v, %v", got, err)
		}
	}
	keys := server.headers("Idempotency-Key")
	if len(keys) != 6 || keys[0] == "" || len(slices.Compact(slices.Clone(keys[:5]))) != 1 || keys[5] == keys[0] {
		t.Errorf("keys %q, want five of one and then another", keys)
	}
}

func TestRefusalIsNotRetried(t *testing.T) {
	c, server := serveScript(t, reply(404, refusal("not_found")))
	_, err := c.GetRun(t.Context(), "../a b")
	if e := wantCode(t, err, "not_found"); e.HTTPStatus != 404 || e.Remedy != "try this" {
		t.Errorf("%+v", e)
	}
	_ = c.DeleteModel(t.Context(), "..") // only the path matters
	want := []string{"/api/v1/tenants/acme/runs/..%2Fa%20b", "/api/v1/tenants/acme/models/%2E%2E"}
	if got := server.each(func(r *http.Request) string { return r.RequestURI }); !slices.Equal(got, want) {
		t.Errorf("requests %q, want %q", got, want)
	}
}

func TestRetriesEnd(t *testing.T) {
	c, server := serveScript(t, reply(503, refusal("store_unavailable")))
	WithRetryTime(0)(c)
	_, err := c.GetRun(t.Context(), "r")
	if wantCode(t, err, "store_unavailable"); len(server.headers("")) != 1 {
		t.Error("the call was retried without a retry time")
	}

	ctx, cancel := context.WithCancel(t.Context())
	WithRetryTime(time.Hour)(c)
	WithRetryHandler(func(error) { cancel() })(c)
	if _, err := c.GetRun(ctx, "r"); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
}

func TestWrongAddressFailsAtOnce(t *testing.T) {
	c := New("http://127.0.0.1:0", "key", "acme", WithRetryHandler(func(err error) { t.Fatalf("retried after %v", err) }))
	_, err := c.GetRun(t.Context(), "r")
	wantCode(t, err, "peer_unavailable")
	_, err = c.WaitRun(t.Context(), "r")
	wantCode(t, err, "peer_unavailable")
}

func TestListsFollowCursors(t *testing.T) {
	c, server := serveScript(t, reply(200, `{"items":[{"name":"a"}],"nextCursor":"a&"}`), reply(200, `{"items":[{"name":"b"}],"nextCursor":""}`))
	models, err := c.ListModels(t.Context())
	cursors := server.each(func(r *http.Request) string { return r.URL.Query().Get("after") })
	if err != nil || len(models) != 2 || models[1].Name != "b" || !slices.Equal(cursors, []string{"", "a&"}) {
		t.Errorf("%+v, %v, cursors %q", models, err, cursors)
	}
}

func runWithObjects(content string) Run {
	object := StoredObject{Size: int64(len(content)), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(content)))}
	return Run{ID: "r", Delivery: Delivery{Revision: &Revision{Bundle: &object, History: object}}}
}

func TestDownloadSurvivesCutsAndChecksTheDigest(t *testing.T) {
	const content = "0123456789"
	c, _ := serveScript(t, cutShort(content, 4), cutShort(content, 2), cutShort(content, 7), reply(200, content), reply(200, "0123456780"))
	var got bytes.Buffer
	if err := c.DownloadBundle(t.Context(), runWithObjects(content), &got); err != nil || got.String() != content {
		t.Errorf("%q, %v", &got, err)
	}
	err := c.DownloadBundle(t.Context(), runWithObjects(content), io.Discard)
	if e := wantCode(t, err, "peer_unavailable"); !strings.Contains(e.Message, "SHA-256") {
		t.Errorf("a damaged download: %v", e)
	}
	closed, w := io.Pipe()
	_ = closed.Close()
	if err := c.DownloadBundle(t.Context(), runWithObjects(content), w); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want the writer's error", err)
	}
	wantCode(t, c.DownloadBundle(t.Context(), Run{}, io.Discard), "not_found")
}

func TestUploadIsSkippedIfTheServerHasTheFile(t *testing.T) {
	c, server := serveScript(t, reply(404, ""), hangUp, reply(404, ""), func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) != "content" || r.ContentLength != 7 {
			t.Errorf("body %q with length %d", body, r.ContentLength)
		}
	}, reply(200, ""))
	for range 2 {
		upload, err := c.Upload(t.Context(), strings.NewReader("content"), 7)
		if want := fmt.Sprintf("paddock-upload://%x", sha256.Sum256([]byte("content"))); err != nil || upload.URL != want {
			t.Fatalf("%+v, %v", upload, err)
		}
	}
	if got := server.each(func(r *http.Request) string { return r.Method }); !slices.Equal(got, []string{"HEAD", "PUT", "HEAD", "PUT", "HEAD"}) {
		t.Errorf("requests %q", got)
	}
}

func TestChangesAreTheLastRecord(t *testing.T) {
	records := strings.Repeat(`{"type":"update"}`+"\n", 20_000)
	history := records + `{"type":"changes","filesChanged":1,"files":[{"path":"a"}],"warning":"w"}` + "\n"
	c, _ := serveScript(t, func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(history))
	}, reply(200, history), reply(200, records))
	for _, server := range []string{"serves a range", "ignores the range"} {
		if got, err := c.GetChanges(t.Context(), runWithObjects(history)); err != nil || got.FilesChanged != 1 || got.Warning != "w" {
			t.Errorf("a server that %s: %+v, %v", server, got, err)
		}
	}
	if got, err := c.GetChanges(t.Context(), runWithObjects(records)); err != nil || got.FilesChanged != 0 {
		t.Errorf("a history without a summary: %+v, %v", got, err)
	}
}
