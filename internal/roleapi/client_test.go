package roleapi_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// recordingServer starts a server for h. Each call of last returns the next request that it received.
func recordingServer(t *testing.T, h http.HandlerFunc) (url string, last func() *http.Request) {
	t.Helper()
	seen := make(chan *http.Request, 100)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen <- r.Clone(context.Background())
		h(w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL, func() *http.Request { return <-seen }
}

func TestFaultCodesRoundTrip(t *testing.T) {
	for _, code := range fault.All() {
		if code == fault.Internal {
			continue // its message is hidden; tested below
		}
		url, _ := recordingServer(t, func(w http.ResponseWriter, r *http.Request) { serve.WriteError(w, r, fault.New(code, "the thing")) })
		_, err := client.New(url, "k", client.WithRetryTime(time.Millisecond)).GetJob(t.Context(), "job-x")
		if !errors.Is(err, code) || !strings.Contains(err.Error(), "the thing") {
			t.Errorf("%s was decoded as %v", code.Name, err)
		}
		if d := fault.DetailOf(err); d.Code != code.Name || d.Remedy != code.Remedy || d.Retryable != code.Class.Retry {
			t.Errorf("%s was decoded as %+v", code.Name, d)
		}
	}
	url, _ := recordingServer(t, func(w http.ResponseWriter, r *http.Request) { serve.WriteError(w, r, errors.New("secret message")) })
	if _, err := client.New(url, "k").ListHosts(t.Context()); !errors.Is(err, fault.Internal) || strings.Contains(err.Error(), "secret") {
		t.Errorf("an internal error was decoded as %v", err)
	}
}

func TestUnknownCodeIsPreserved(t *testing.T) {
	url, _ := recordingServer(t, func(w http.ResponseWriter, _ *http.Request) {
		serve.WriteJSON(w, http.StatusConflict, client.Envelope{Error: (*client.ErrorDetail)(&fault.Detail{Code: "brand_new", Message: "it is new"})})
	})
	_, err := client.New(url, "k").ListTemplates(t.Context(), client.TemplateQuery{})
	if c := fault.Of(err); c.Name != "brand_new" || c.Class != fault.ClassConflict {
		t.Errorf("got %v of class %s", err, fault.Of(err).Class.Name)
	}
}

func TestInvalidResponseIsPeerUnavailable(t *testing.T) {
	for name, h := range map[string]http.HandlerFunc{
		"another server":     func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", http.StatusBadGateway) },
		"empty error":        func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) },
		"foreign JSON error": func(w http.ResponseWriter, _ *http.Request) { serve.WriteJSON(w, 500, map[string]string{"a": "b"}) },
		"truncated response": func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"data":[{`) },
		"no response":        func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		url, _ := recordingServer(t, h)
		if _, err := client.New(url, "k", client.WithRetryTime(time.Millisecond)).ListTemplates(t.Context(), client.TemplateQuery{}); fault.Of(err) != fault.PeerUnavailable {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := client.New("http://127.0.0.1:1", "k").Health(t.Context()); fault.Of(err) != fault.PeerUnavailable || !strings.Contains(err.Error(), "http://127.0.0.1:1") {
		t.Errorf("closed port: %v", err)
	}
	if err := client.New("http://bad host", "k").Health(t.Context()); fault.Of(err) != fault.InvalidInput {
		t.Errorf("invalid address: %v", err)
	}
}

func TestRequestPathsAndHeaders(t *testing.T) {
	url, last := recordingServer(t, func(w http.ResponseWriter, _ *http.Request) { serve.WriteJSON(w, http.StatusOK, roleapi.OK("r")) })
	ctx := logs.WithRequestID(t.Context(), "req-of-mine")
	c := client.New(url+"/", "the-key", client.WithRequestHook(roleapi.Propagate))
	for name, do := range map[string]func() error{
		"PUT /cube/template/a%2Fb/alias":                    func() error { _, err := c.SetTemplateAlias(ctx, "a/b", "x"); return err },
		"GET /cube/template/build/job%2F1/status":           func() error { _, err := c.GetBuildStatus(ctx, "job/1"); return err },
		"GET /cube/template?template_id=a%26b":              func() error { _, err := c.GetTemplate(ctx, "a&b"); return err },
		"GET /cube/template/a%2Fb/receipt":                  func() error { return c.TemplateReceipt(ctx, "a/b", io.Discard) },
		"GET /cube/rootfs-artifact?artifact_id=rfs-1":       func() error { _, err := c.GetArtifact(ctx, "rfs-1"); return err },
		"GET /cube/sandbox/info?sandbox_id=i1":              func() error { _, err := c.GetSandbox(ctx, "i1"); return err },
		"GET /cube/sandbox/list?all=true":                   func() error { _, err := c.ListSandboxes(ctx, client.SandboxQuery{All: true}); return err },
		"DELETE /cube/sandbox":                              func() error { return c.DeleteSandbox(ctx, "i1") },
		"DELETE /cube/template":                             func() error { return c.DeleteTemplate(ctx, "t") },
		"GET /cube/sandbox/files?path=%2Fa+b&sandbox_id=i1": func() error { return c.ReadFile(ctx, "i1", "/a b", io.Discard) },
		"PUT /cube/sandbox/files?path=%2Fa&sandbox_id=i1":   func() error { _, err := c.WriteFile(ctx, "i1", "/a", strings.NewReader("x")); return err },
		"GET /internal/meta/nodes/h%2F1":                    func() error { _, err := c.GetHost(ctx, "h/1"); return err },
		"GET /notify/health":                                func() error { return c.Health(ctx) },
		"POST /internal/meta/nodes/h1/status": func() error {
			return roleapi.NewHostClient(url, "the-key").Report(ctx, "h1", roleapi.HostStatusRequest{})
		},
		"POST /internal/template/jobs/job-1/status": func() error { return roleapi.NewReportClient(url, "the-key").Job(ctx, "job-1", roleapi.JobReport{}) },
		"GET /tc/api/v1/artifact/receipt?artifact_id=rfs-1": func() error {
			b, err := roleapi.NewCenterClient(url, "the-key").Receipt(ctx, "rfs-1")
			if err == nil {
				err = b.Close()
			}
			return err
		},
		"POST /tc/api/v1/artifact/delete": func() error { return roleapi.NewCenterClient(url, "the-key").DeleteArtifact(ctx, "rfs-1") },
	} {
		if err := do(); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		r := last()
		if got := r.Method + " " + r.URL.RequestURI(); got != name {
			t.Errorf("requested %s, want %s", got, name)
		}
		keys := r.Header.Get(roleapi.HeaderAPIKey) + r.Header.Get(roleapi.HeaderHostToken) + r.Header.Get(roleapi.HeaderCallbackToken)
		if keys != "the-key" || r.Header.Get(roleapi.HeaderRequestID) != "req-of-mine" {
			t.Errorf("%s: key %q, request id %q", name, keys, r.Header.Get(roleapi.HeaderRequestID))
		}
	}
}

func TestInterruptedExecStreamFails(t *testing.T) {
	for name, c := range map[string]struct {
		body string
		code *fault.Code
	}{
		"nothing":         {``, fault.PeerUnavailable},
		"no exit":         {`{"pid":1}` + "\n" + `{"stdout":"aGk="}` + "\n", fault.PeerUnavailable},
		"half a line":     {`{"stdout":"aG`, fault.PeerUnavailable},
		"an error":        {`{"pid":1}` + "\n" + `{"error":{"code":"deadline_exceeded","message":"time is up"}}`, fault.DeadlineExceeded},
		"failed to start": {`{"error":{"code":"command_not_found","message":"x"}}`, fault.CommandNotFound},
	} {
		url, _ := recordingServer(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, c.body) })
		var out bytes.Buffer
		if _, err := client.New(url, "k").Exec(t.Context(), client.ExecRequest{}, &out, io.Discard); !errors.Is(err, c.code) {
			t.Errorf("%s: %v, want %s", name, err, c.code.Name)
		}
	}
	url, _ := recordingServer(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"pid":1}`+"\n"+`{"stdout":"b3V0"}`+"\n"+`{"stderr":"ZXJy"}`+"\n"+`{"exit":{"code":7,"signal":"KILL"}}`)
	})
	var out, errs bytes.Buffer
	exit, err := client.New(url, "k").Exec(t.Context(), client.ExecRequest{}, &out, &errs)
	if err != nil || exit != (client.ExecExit{Code: 7, Signal: "KILL"}) || out.String() != "out" || errs.String() != "err" {
		t.Errorf("got %+v %q %q %v", exit, out.String(), errs.String(), err)
	}
}

// A truncated file must not look complete.
func TestTruncatedFileFails(t *testing.T) {
	url, _ := recordingServer(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		_, _ = io.WriteString(w, "half")
		panic(http.ErrAbortHandler)
	})
	var got bytes.Buffer
	if err := client.New(url, "k", client.WithRetryTime(200*time.Millisecond)).ReadFile(t.Context(), "i1", "/a", &got); fault.Of(err) != fault.PeerUnavailable {
		t.Errorf("got %q, %v", got.String(), err)
	}
}

func TestInvalidRequestIDIsNotSent(t *testing.T) {
	url, last := recordingServer(t, func(w http.ResponseWriter, _ *http.Request) { serve.WriteJSON(w, http.StatusOK, roleapi.OK("r")) })
	for _, given := range []string{"a\x00b", "a\nX-Api-Key: b", "a\x7f", "ä"} {
		err := roleapi.NewReportClient(url, "the-key").Job(logs.WithRequestID(t.Context(), given), "job-1", roleapi.JobReport{})
		if err != nil {
			t.Errorf("%q: %v", given, err)
			continue
		}
		if got, ok := last().Header[roleapi.HeaderRequestID]; ok {
			t.Errorf("%q was sent as %q", given, got)
		}
	}
}
