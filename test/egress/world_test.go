// Package egress_test follows the outbound traffic of real sandboxes to servers in the test's own
// network namespaces.
package egress_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
)

const (
	api      = "api." + rig.Domain
	neighbor = "neighbor." + rig.Domain // at the same address
	template = "curl"
)

type world struct {
	*cluster.Cluster
	t        *testing.T
	internet *rig.Internet
	image    string
	// streams receives a channel for each request of /stream, whose response ends with the text sent on it.
	streams chan chan string
}

func newWorld(t *testing.T, env ...string) world {
	w := world{t: t, internet: rig.NewInternet(t), streams: make(chan chan string, 8)}
	w.internet.Serve(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/endless" {
			_, _ = io.WriteString(out, "first\n")
			_ = http.NewResponseController(out).Flush()
			<-r.Context().Done()
			return
		}
		if r.URL.Path != "/stream" {
			_, _ = io.WriteString(out, digest(r.Header.Get("Authorization")+r.URL.Query().Get("key")))
			return
		}
		end := make(chan string, 1)
		w.streams <- end
		select {
		case text := <-end:
			_, _ = io.WriteString(out, text)
		case <-r.Context().Done():
		}
	}))
	w.Cluster = cluster.Start(t, cluster.Options{Env: append(env, w.internet.Env...)})
	busybox, err := os.ReadFile(service.Busybox(t))
	w.Check(err)
	w.image = service.GitImage(t, w.Registry, append(w.internet.Files(), service.File{Name: "usr/bin/busybox", Body: string(busybox), Mode: 0o755})...)
	w.AddTemplate(template, w.image)
	return w
}

// digest is the server's answer to a header. An echo would put the secret into the sandbox.
func digest(header string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(header))) }

func (w world) run(name string, test func(world)) {
	w.t.Run(name, func(t *testing.T) {
		sub := w
		sub.t, sub.Cluster = t, w.For(t)
		test(sub)
	})
}

func (w world) setSecret(name, value string) {
	w.t.Helper()
	_, err := w.Master.SetSecret(w.t.Context(), client.SecretSetRequest{Name: name, Value: value})
	w.Check(err)
}

// inject returns the flags that allow api and send it a secret.
func inject(secret string, more ...string) []string {
	return append(more, "--allow-out", api, "--inject", api+":Authorization=${secrets."+secret+"}")
}

type sandbox struct {
	world
	id string
}

func (w world) create(from string, flags ...string) sandbox {
	w.t.Helper()
	return w.own(w.Must(append([]string{"sandbox", "create", from, "--timeout", "1h"}, flags...)...))
}

func (w world) own(output string) sandbox {
	s := sandbox{w, strings.TrimSpace(output)}
	w.t.Cleanup(func() { w.Check(w.Master.DeleteSandbox(context.WithoutCancel(w.t.Context()), s.id)) })
	return s
}

// do runs a subcommand of `paddock sandbox` on s.
func (s sandbox) do(verb string, args ...string) string {
	s.t.Helper()
	return s.Must(append([]string{"sandbox", verb, s.id}, args...)...)
}

func (s sandbox) shell(script string) string {
	r := s.Try("sandbox", "exec", s.id, "--timeout", "10m", "--", "bash", "-c", script)
	return r.Stdout + r.Stderr
}

func (s sandbox) want(part, script string) {
	s.t.Helper()
	if got := s.shell(script); !strings.Contains(got, part) {
		s.t.Fatalf("%s: got %q, want %q", script, got, part)
	}
}

const callAPI = "curl -sS https://" + api

// sends checks the header that the server receives from s.
func (s sandbox) sends(header string) {
	s.t.Helper()
	s.want(digest(header), callAPI)
}

// await repeats a script until its output has part. A slow host may get a change only after a heartbeat.
func (s sandbox) await(part, script string) {
	s.t.Helper()
	s.Eventually(part+" from "+script, func() bool { return strings.Contains(s.shell(script), part) })
}

// stream starts a request that stays open. finish ends it, and returns curl's output.
func (s sandbox) stream() (finish func() string) {
	s.t.Helper()
	output := make(chan string, 1)
	go func() { output <- s.shell(callAPI + "/stream") }()
	select {
	case end := <-s.streams:
		return func() string { end <- "complete"; return <-output }
	case text := <-output:
		s.t.Fatalf("the stream did not open: %s", text)
		return nil
	}
}

// logged returns the entry of the egress log with a summary of the form "verdict protocol name:port allow_out".
func (s sandbox) logged(summary string) client.EgressEntry {
	s.t.Helper()
	log, err := s.Master.SandboxEgress(s.t.Context(), s.id)
	s.Check(err)
	i := slices.IndexFunc(log.Entries, func(e client.EgressEntry) bool {
		return summary == strings.TrimSpace(fmt.Sprintf("%s %s %s:%d %s", e.Verdict, e.Protocol, e.Name, e.Port, e.AllowOut))
	})
	if i < 0 {
		s.t.Fatalf("the log lacks %q: %+v", summary, log.Entries)
	}
	return log.Entries[i]
}
