package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// serve returns the URL of a server that responds to each request URI in bodies.
func serve(t *testing.T, status int, bodies map[string]string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, ok := bodies[r.RequestURI]
		if r.Header.Get("Upgrade") != "" {
			body, ok = bodies[r.URL.Path]
		}
		if !ok {
			t.Errorf("unexpected request for %s", r.RequestURI)
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func asError(t *testing.T, err error) *client.Error {
	t.Helper()
	e, ok := errors.AsType[*client.Error](err)
	if !ok {
		t.Fatalf("got %#v, want a *client.Error", err)
	}
	return e
}

func TestErrorResponse(t *testing.T) {
	const body = `{"error":{"code":"no_capacity","message":"m","cause":"c","remedy":"r","retryable":true}}`
	c := client.New(serve(t, http.StatusTooManyRequests, map[string]string{
		"/cube/sandbox": body, "/cube/sandbox/exec": body, "/cube/template/from-image": body, "/cube/schedule/fleet": body,
		"/cube/sandbox/files?path=f&sandbox_id=s": body, "/cube/sandbox/files?archive=true&path=f&sandbox_id=s": body,
		"/cube/sandbox/logs?follow=false&sandbox_id=s&tail=0": body,
	}), "key")
	ctx := t.Context()
	errorOf := func(_ any, err error) error { return err }
	want := client.ErrorDetail{Code: "no_capacity", Message: "m", Cause: "c", Remedy: "r", Retryable: true}
	for name, err := range map[string]error{
		"JSON":      c.DeleteSandbox(ctx, "s"),
		"exec":      errorOf(c.Exec(ctx, client.ExecRequest{}, nil, nil)),
		"multipart": errorOf(c.CreateTemplateFromImage(ctx, client.FromImageRequest{Envd: "agent"})),
		"download":  c.ScheduleFleet(ctx, io.Discard),
		"read":      c.ReadFile(ctx, "s", "f", io.Discard),
		"write":     errorOf(c.WriteFile(ctx, "s", "f", strings.NewReader(""))),
		"archive":   c.WriteArchive(ctx, "s", "f", strings.NewReader("")),
		"logs":      c.SandboxLogs(ctx, "s", io.Discard, client.LogOptions{}),
	} {
		if e := asError(t, err); e.ErrorDetail != want || e.HTTPStatus != http.StatusTooManyRequests || err.Error() != "m" {
			t.Errorf("%s: got %+v with status %d", name, e.ErrorDetail, e.HTTPStatus)
		}
		if !errors.Is(err, fault.NoCapacity) || fault.Describe(err) != fault.Detail(want) {
			t.Errorf("%s: internal callers see %+v", name, fault.Describe(err))
		}
	}
}

func TestErrorsOfTheClient(t *testing.T) {
	gateway := serve(t, http.StatusBadGateway, map[string]string{"/notify/health": "<html>"})
	for address, want := range map[string]struct {
		code   string
		status int
	}{"http://127.0.0.1:1": {"peer_unavailable", 0}, gateway: {"peer_unavailable", http.StatusBadGateway}, "::": {"invalid_input", 0}} {
		if e := asError(t, client.New(address, "key", client.WithRetryTime(0)).Health(t.Context())); e.Code != want.code || e.HTTPStatus != want.status || e.Remedy == "" {
			t.Errorf("%s: got %+v with status %d", address, e.ErrorDetail, e.HTTPStatus)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := client.New(gateway, "key").Health(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled context: got %v", err)
	}
}

func TestErrorsWithinAResponse(t *testing.T) {
	c := client.New(serve(t, http.StatusOK, map[string]string{
		"/cube/sandbox/exec":  `{"stdout":"aGk="} {"error":{"code":"command_not_found","message":"m"}}`,
		"/cube/sandbox/batch": `{"data":[{"sandbox_id":"s"},{"error":{"code":"no_capacity","message":"m"}}]}`,
	}), "key")
	_, err := c.Exec(t.Context(), client.ExecRequest{}, nil, nil)
	if e := asError(t, err); e.Code != "command_not_found" || e.HTTPStatus != 0 {
		t.Errorf("exec: got %+v with status %d", e.ErrorDetail, e.HTTPStatus)
	}
	batch, err := c.CreateSandboxes(t.Context(), client.SandboxBatchRequest{})
	if err != nil || batch.Data[0].Err() != nil || asError(t, batch.Data[1].Err()).Code != "no_capacity" {
		t.Errorf("batch: got %+v, %v", batch, err)
	}
}

func TestOptions(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/notify/health" {
			http.Redirect(w, r, "/notify/health", http.StatusTemporaryRedirect)
			return
		}
		_, _ = io.WriteString(w, `{"warnings":["`+r.Header.Get("X-Api-Key")+`","`+r.Header.Get("X-Hook")+`"]}`)
	}))
	defer s.Close()
	roots := x509.NewCertPool()
	roots.AddCert(s.Certificate())
	for name, transport := range map[string]client.Option{"TLS": client.WithTLSConfig(&tls.Config{RootCAs: roots}), "HTTP client": client.WithHTTPClient(s.Client())} {
		var warnings []string
		c := client.New(s.URL+"/", "key", transport,
			client.WithRequestHook(func(r *http.Request) { r.Header.Set("X-Hook", "hook") }),
			client.WithWarningHandler(func(w []string) { warnings = w }))
		if err := c.Health(t.Context()); err != nil || !slices.Equal(warnings, []string{"key", "hook"}) {
			t.Errorf("%s: got %q, %v", name, warnings, err)
		}
		if _, err := c.ListHosts(t.Context()); asError(t, err).HTTPStatus != http.StatusTemporaryRedirect {
			t.Errorf("%s: redirect: got %v", name, err)
		}
	}
	if s.Client().CheckRedirect != nil {
		t.Error("WithHTTPClient modified its argument")
	}
}

func TestListSandboxesFollowsCursors(t *testing.T) {
	c := client.New(serve(t, http.StatusOK, map[string]string{
		"/cube/sandbox/list?label=a%3Db":          `{"data":[{"sandbox_id":"1"}],"next":"n"}`,
		"/cube/sandbox/list?cursor=n&label=a%3Db": `{"data":[{"sandbox_id":"2"}]}`,
	}), "key")
	all, err := c.ListSandboxes(t.Context(), client.SandboxQuery{Labels: map[string]string{"a": "b"}})
	if err != nil || len(all) != 2 || all[1].SandboxID != "2" {
		t.Errorf("got %+v, %v", all, err)
	}
}

func TestWaitForJob(t *testing.T) {
	c := client.New(serve(t, http.StatusOK, map[string]string{
		"/cube/template/jobs/good/logs?after=0&wait=30": `{"next":3}`,
		"/cube/template/jobs/good/logs?after=3&wait=30": `{"next":4,"ended":true}`,
		"/cube/template/from-image?job_id=good":         `{"job":{"status":"READY"}}`,
		"/cube/template/jobs/bad/logs?after=0&wait=30":  `{"ended":true}`,
		"/cube/template/from-image?job_id=bad":          `{"job":{"status":"FAILED","error_code":"image_not_found","error_message":"pull x: image_not_found"}}`,
	}), "key")
	if job, err := c.WaitForJob(t.Context(), "good"); err != nil || job.Status != client.StatusReady {
		t.Errorf("got %+v, %v", job, err)
	}
	job, err := c.WaitForJob(t.Context(), "bad")
	if e := asError(t, err); job == nil || e.Code != "image_not_found" || e.Message != "job bad failed: pull x: image_not_found" || e.Remedy == "" {
		t.Errorf("got %+v, %+v", job, e.ErrorDetail)
	}
}

func TestSeconds(t *testing.T) {
	for d, want := range map[time.Duration]int64{-time.Hour: -1, -1: -1, 0: 0, 400 * time.Millisecond: 1, 1400 * time.Millisecond: 1, time.Minute: 60} {
		if got := client.Seconds(d); got != want {
			t.Errorf("Seconds(%s) = %d, want %d", d, got, want)
		}
	}
}

func TestStartProcess(t *testing.T) {
	c := client.New(serve(t, http.StatusOK, map[string]string{"/cube/sandbox/exec": `{"pid":7}`}), "key")
	if pid, err := c.StartProcess(t.Context(), client.ExecRequest{}); pid != 7 || err != nil {
		t.Errorf("got %d, %v", pid, err)
	}
}

func TestInterruptedStreams(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, `{"stdout":"aGk="}`)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	defer s.Close()
	c := client.New(s.URL, "key")
	for name, call := range map[string]func(context.Context, io.Writer) error{
		"exec": func(ctx context.Context, w io.Writer) error {
			_, err := c.Exec(ctx, client.ExecRequest{}, w, nil)
			return err
		},
		"file":     func(ctx context.Context, w io.Writer) error { return c.ReadFile(ctx, "s", "f", w) },
		"download": c.ScheduleFleet,
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		if err := call(ctx, interrupting(cancel)); !errors.Is(err, context.Canceled) {
			t.Errorf("%s, canceled: got %v", name, err)
		}
		r, closed := io.Pipe()
		_ = r.Close()
		err := call(t.Context(), closed)
		if _, isError := errors.AsType[*client.Error](err); isError || !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("%s, failing writer: got %#v", name, err)
		}
	}
}
