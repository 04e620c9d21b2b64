package streams

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/client"
)

// webCommand serves /tmp on port 8000. Its CGI program "cat" returns the request's body, and "wait" returns one line
// at once and another when /tmp/end exists.
const webCommand = `busybox mkdir -p /tmp/cgi-bin; cd /tmp/cgi-bin
printf '#!/bin/sh\necho; head -c $CONTENT_LENGTH | tee -a /tmp/posted' >cat
printf '#!/bin/sh\necho; echo started; until [ -e /tmp/end ]; do sleep 0.1; done; echo ended' >wait
busybox chmod +x *; nc -ll -p 7000 -e cat & exec busybox httpd -f -p 8000 -h /tmp`

var withProxy = []string{"master", "templatecenter", "cubelet", "proxy"}

// createIdle creates a sandbox with the shortest idle pause that runs webCommand, and waits until it is paused.
func (r rig) createIdle(q client.SandboxCreateRequest) string {
	r.t.Helper()
	q.TemplateID, q.IdlePauseMS, q.Wait, q.Containers = "box", 100, 600, []client.Container{{Command: []string{"sh", "-c", webCommand}}}
	q.Ports = append(q.Ports, 8000)
	created, err := r.Master.CreateSandbox(r.t.Context(), q)
	r.Check(err)
	id := created.SandboxID
	r.t.Cleanup(func() { _ = r.Master.DeleteSandbox(context.Background(), id) }) // it may have ended
	r.shell(id, "for port in 7000 8000; do until nc 127.0.0.1 $port </dev/null; do sleep 0.1; done; done")
	r.asleep(id)
	return id
}

func (r rig) info(id string) *client.Sandbox {
	r.t.Helper()
	s, err := r.Master.GetSandbox(r.t.Context(), id)
	r.Check(err)
	return s
}

func (r rig) asleep(id string) (s *client.Sandbox) {
	r.t.Helper()
	r.Eventually("the idle pause of "+id, func() bool {
		s = r.info(id)
		return s.Idle && s.Status == client.SandboxPaused
	})
	return s
}

func (r rig) want(what string, got, want any) {
	r.t.Helper()
	if got != want {
		r.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// callCGI calls a CGI program through the proxy.
func (r rig) callCGI(id, program, body string) (status int, _ io.Reader) {
	r.t.Helper()
	q, err := http.NewRequestWithContext(r.t.Context(), http.MethodPost, "http://"+r.Getenv("PADDOCK_PROXY_LISTEN")+"/cgi-bin/"+program, strings.NewReader(body))
	r.Check(err)
	q.Header.Set("E2b-Sandbox-Id", id)
	q.Header.Set("E2b-Sandbox-Port", "8000")
	resp, err := http.DefaultClient.Do(q)
	r.Check(err)
	r.t.Cleanup(func() { _ = resp.Body.Close() })
	return resp.StatusCode, resp.Body
}

func (r rig) echoByProxy(id, text string) {
	r.t.Helper()
	_, body := r.callCGI(id, "cat", text)
	got, err := io.ReadAll(body)
	r.Check(err)
	r.want("the response", string(got), text)
}

// lateReports restarts the cubelet behind a relay. The result adds a sandbox to the idle ones of its heartbeats, as
// when a call arrives while the report is on its way.
func (r rig) lateReports() (report func(*client.Sandbox)) {
	var late atomic.Pointer[client.Sandbox]
	server := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		p.SetURL(&url.URL{Scheme: "http", Host: r.address})
		if s := late.Load(); s != nil && strings.HasSuffix(p.In.URL.Path, "/status") {
			idle, _ := json.Marshal(map[string]int64{s.SandboxID: s.Generation}) // it cannot fail
			body, _ := io.ReadAll(p.In.Body)                                     // the master rejects a partial one
			if !bytes.Contains(body, []byte(`"idle":`)) {
				body = bytes.Replace(body, []byte("{"), []byte(`{"idle":`+string(idle)+`,`), 1)
			}
			p.Out.Body, p.Out.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		}
	}})
	r.t.Cleanup(server.Close)
	r.WaitStarted(r.Launch("cubelet", "CUBE_MASTER_ADDR="+server.URL))
	r.WaitReady()
	return late.Store
}

func (r rig) run(name string, test func(rig)) {
	r.t.Run(name, func(t *testing.T) { test(r.through(t, r.address)) })
}

// admitOnly gives the host memory for n sandboxes, and returns its ID.
func (r rig) admitOnly(n int64) string {
	host := func() client.Host {
		hosts, err := r.Master.ListHosts(r.t.Context())
		r.Check(err)
		return hosts[0]
	}
	limit := (n*256 + 200) << 20 // the rest is for the runtime's overhead
	_, err := r.Master.SetHostQuota(r.t.Context(), host().NodeID, client.HostQuotaRequest{MemBytes: &limit})
	r.Check(err)
	r.Eventually("the host's quota", func() bool { return host().Allocatable.MemBytes == limit })
	return host().NodeID
}

// queued starts a command, and returns when its wake-up is the only one in the queue.
func (r rig) queued(id, cause string) (result <-chan error) {
	r.t.Helper()
	done := make(chan error, 1)
	go func() {
		q := script(id, "true")
		q.TimeoutMS = 10_000
		_, err := r.Master.Exec(r.t.Context(), q, nil, nil)
		done <- err
	}()
	r.Eventually("the wake-up waits", func() bool {
		list, err := r.Master.ListWaitingCreates(r.t.Context())
		r.Check(err)
		if len(done) > 0 {
			r.t.Fatalf("the command did not wait: %v", <-done)
		}
		return len(list) == 1 && list[0].Count == 1 && list[0].Code == cause
	})
	return done
}

// occupy keeps a sandbox in use until the result is called.
func (r rig) occupy(id string) (leave func()) {
	p, _ := r.exec(r.t.Context(), script(id, "cat"), client.ExecStreams{})
	p.echo("started")
	return func() {
		p.echo("still here")
		r.Check(p.in.Close())
		r.Check(p.wait())
	}
}
