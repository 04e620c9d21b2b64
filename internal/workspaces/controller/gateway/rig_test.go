package gateway

import (
	"context"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/test/testkit"
)

// executionID is the only pending execution of a rig.
const executionID = "e1"

// fakeCloud answers each call with the stored response of its type, and records the requests.
type fakeCloud struct {
	grpc.ClientConnInterface

	mu        sync.Mutex
	responses []proto.Message
	requests  []proto.Message
	outages   int // calls that fail next
}

func (c *fakeCloud) Invoke(_ context.Context, _ string, req, reply any, _ ...grpc.CallOption) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests = append(c.requests, req.(proto.Message))
	if c.outages > 0 {
		c.outages--
		return status.Error(codes.Unavailable, "restarting")
	}
	for _, resp := range c.responses {
		if proto.MessageName(resp) == proto.MessageName(reply.(proto.Message)) {
			proto.Merge(reply.(proto.Message), resp)
		}
	}
	return nil
}

func (c *fakeCloud) failNext(calls int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outages = calls
}

func received[T proto.Message](c *fakeCloud) (all []T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, req := range c.requests {
		if typed, ok := req.(T); ok {
			all = append(all, typed)
		}
	}
	return all
}

// rig is a gateway as a Node sees it, over HTTP/2.
type rig struct {
	*Gateway
	t       *testing.T
	cloud   *fakeCloud
	handler http.Handler
	link    *httptest.Server
	end     context.CancelFunc // ends the execution
}

func newRig(t *testing.T, o Options, input *controlpb.ExecutionInput, responses ...proto.Message) *rig {
	t.Helper()
	r := &rig{t: t, cloud: &fakeCloud{responses: responses}}
	ctx, end := context.WithCancel(t.Context())
	o.Conn, r.end = r.cloud, end
	var err error
	r.Gateway, err = New(o)
	must(t, err)
	t.Cleanup(r.Close)
	r.handler = r.Handler(Scope{Epoch: 7, WorkspaceID: "w1", Execution: func(id string) (context.Context, *controlpb.ExecutionInput) {
		if id != executionID {
			return nil, nil
		}
		return ctx, input
	}})
	r.link = httptest.NewUnstartedServer(r.handler)
	r.link.EnableHTTP2 = true
	r.link.StartTLS()
	t.Cleanup(r.link.Close)
	return r
}

// open sends a request with headers given as name, value, name, value.
func (r *rig) open(method, path, body string, headers ...string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(r.t.Context(), method, r.link.URL+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	return r.link.Client().Do(req)
}

type reply struct {
	status int
	header http.Header
	body   string
	err    error // the response was aborted
}

func (r *rig) do(method, path, body string, headers ...string) reply {
	resp, err := r.open(method, path, body, headers...)
	if err != nil {
		return reply{err: err}
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return reply{resp.StatusCode, resp.Header, string(text), err}
}

func (r reply) wantOK(t *testing.T, body string) {
	t.Helper()
	if r.status != http.StatusOK || r.err != nil || r.body != body {
		t.Errorf("got %d %q (%v), want 200 %q", r.status, r.body, r.err, body)
	}
}

func (r reply) wantError(t *testing.T, status int, code *fault.Code) {
	t.Helper()
	if got := r.header.Get(nodelink.HeaderError); r.status != status || got != code.Name || !strings.Contains(r.body, `"code":"`+code.Name+`"`) && !strings.Contains(r.body, code.Name+`","status"`) {
		t.Errorf("got %d %s %q (%v), want %d %s", r.status, got, r.body, r.err, status, code.Name)
	}
}

// wantFailure finishes the execution and checks its failure, where nil means none.
func (r *rig) wantFailure(code *fault.Code) error {
	r.t.Helper()
	err := r.Finish(executionID)
	if (err == nil) != (code == nil) || err != nil && fault.Of(err) != code {
		r.t.Fatalf("the execution's failure is %v, want %v", err, code)
	}
	return err
}

func serve(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s
}

func serveTLS(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	s := httptest.NewTLSServer(handler)
	t.Cleanup(s.Close)
	return s
}

// trusting returns options that let users reach the servers.
func trusting(t *testing.T, servers ...*httptest.Server) Options {
	o := Options{CAFile: filepath.Join(t.TempDir(), "ca.pem")}
	must(t, os.WriteFile(o.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: servers[0].Certificate().Raw}), 0o600))
	for _, s := range servers {
		o.AllowedAddresses = append(o.AllowedAddresses, s.Listener.Addr().String())
	}
	return o
}

// unreached returns a handler that fails the test.
func unreached(t *testing.T) http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unexpected request %s %s", r.Method, r.URL) }
}

var must = testkit.Must
