package client_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
)

// flaky is a server that fails its first requests in the given ways, and records all.
type flaky struct {
	mu       sync.Mutex
	failures []http.HandlerFunc
	bodies   []string
	peers    []string
}

func newFlaky(t *testing.T, failures ...http.HandlerFunc) (*flaky, *client.Client) {
	f := &flaky{failures: failures}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/ready" { // only on an overloaded machine
			return
		}
		body, _ := io.ReadAll(r.Body)
		f.mu.Lock()
		defer f.mu.Unlock()
		f.bodies, f.peers = append(f.bodies, string(body)), append(f.peers, r.RemoteAddr)
		if n := len(f.bodies); n <= len(f.failures) {
			f.failures[n-1](w, r)
			return
		}
		_, _ = io.WriteString(w, "{}")
	}))
	t.Cleanup(s.Close)
	return f, client.New(s.URL, "key", client.WithRetryTime(time.Minute-time.Second))
}

func (f *flaky) received() (bodies, peers []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bodies, f.peers
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
func badGateway(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, "<html>", http.StatusBadGateway)
}

func refuse(status int, code, retryAfter string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", retryAfter)
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error":{"code":%q,"message":"m"}}`, code)
	}
}

func errOf(_ any, err error) error { return err }

func TestSafeCallsAreRetriedOnNewConnections(t *testing.T) {
	ctx, large := t.Context(), bytes.Repeat([]byte("x"), 5<<20)
	for name, call := range map[string]func(*client.Client) error{
		"read":     func(c *client.Client) error { return errOf(c.ListHosts(ctx)) },
		"download": func(c *client.Client) error { return c.ReadFile(ctx, "s", "/f", io.Discard) },
		"create":   func(c *client.Client) error { return errOf(c.CreateSandbox(ctx, client.SandboxCreateRequest{})) },
		"build":    func(c *client.Client) error { return errOf(c.Commit(ctx, client.CommitRequest{RequestID: "r"})) },
		"file":     func(c *client.Client) error { return errOf(c.WriteFile(ctx, "s", "/f", bytes.NewReader(large))) },
		"stream": func(c *client.Client) error {
			return c.WriteArchive(ctx, "s", "/", io.MultiReader(strings.NewReader("tar")))
		},
	} {
		f, c := newFlaky(t, hangUp, badGateway, refuse(503, "store_unavailable", "1"))
		if err := call(c); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		bodies, peers := f.received()
		if len(bodies) != 4 || len(slices.Compact(bodies)) != 1 || len(slices.Compact(peers)) != 4 {
			t.Errorf("%s: requests from %q, with bodies %.40q", name, peers, bodies)
		}
		var sent client.SandboxCreateRequest
		if name == "create" && (json.Unmarshal([]byte(bodies[0]), &sent) != nil || sent.RequestID == "") {
			t.Errorf("a create without a request ID: %s", bodies[0])
		}
	}
}

func TestOtherFailuresAreReportedAtOnce(t *testing.T) {
	ctx := t.Context()
	create := func(c *client.Client) error { return errOf(c.CreateSandbox(ctx, client.SandboxCreateRequest{})) }
	remove := func(c *client.Client) error { return c.DeleteSandbox(ctx, "s") }
	for name, c := range map[string]struct {
		failure http.HandlerFunc
		call    func(*client.Client) error
	}{
		"not idempotent":        {hangUp, func(c *client.Client) error { return errOf(c.RollbackSandbox(ctx, client.RollbackRequest{})) }},
		"a build without a key": {badGateway, func(c *client.Client) error { return errOf(c.Commit(ctx, client.CommitRequest{})) }},
		"a delete by name":      {hangUp, func(c *client.Client) error { return c.DeleteVolume(ctx, "v") }},
		"a long stream": {badGateway, func(c *client.Client) error {
			return errOf(c.WriteFile(ctx, "s", "/f", io.MultiReader(bytes.NewReader(make([]byte, 5<<20)))))
		}},
		"retries are off": {badGateway, func(c *client.Client) error { return create(c.With(client.WithRetryTime(0))) }},
		"no capacity":     {refuse(503, "no_capacity", "1"), create},
		"another server":  {http.NotFound, create},
		"a dead host":     {refuse(503, "host_unreachable", "60"), remove},
		"nothing there":   {refuse(404, "sandbox_not_found", ""), remove},
	} {
		f, api := newFlaky(t, c.failure)
		asError(t, c.call(api))
		if bodies, _ := f.received(); len(bodies) != 1 {
			t.Errorf("%s: %d requests", name, len(bodies))
		}
	}
}

func TestADeferredDownloadKeepsItsLength(t *testing.T) {
	for body, want := range map[string]error{"whole": nil, "who": io.ErrUnexpectedEOF} {
		_, c := newFlaky(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/x-paddock-deferred")
			fmt.Fprint(w, "\n", `{"status":200,"header":{"Content-Length":["5"]}}`, "\n", body)
		})
		archive, size, err := c.ExportTemplate(t.Context(), "base", "")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAll(archive); size != 5 || !errors.Is(err, want) {
			t.Errorf("%q: size %d, error %v", body, size, err)
		}
		archive.Close()
	}
}

func TestARetriedDeleteAcceptsItsOwnEffect(t *testing.T) {
	for _, first := range []http.HandlerFunc{hangUp, refuse(503, "host_unreachable", "1")} {
		_, c := newFlaky(t, first, refuse(404, "sandbox_not_found", ""))
		if err := c.DeleteSandbox(t.Context(), "s"); err != nil {
			t.Error(err)
		}
	}
}

func TestRetriesEnd(t *testing.T) {
	_, c := newFlaky(t, slices.Repeat([]http.HandlerFunc{badGateway}, 1000)...)
	if e := asError(t, c.With(client.WithRetryTime(100*time.Millisecond)).Health(t.Context())); e.HTTPStatus != http.StatusBadGateway {
		t.Errorf("got %v", e)
	}
	stopped := httptest.NewServer(nil)
	stopped.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if e := asError(t, client.New(stopped.URL, "key", client.WithRetryTime(time.Hour)).Health(ctx)); e.Code != "peer_unavailable" {
		t.Errorf("got %v", e)
	}
}
