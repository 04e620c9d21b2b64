// Package defaults_test checks, as a user would, that Paddock's defaults give the right result, lose nothing and leak nothing.
package defaults_test

import (
	"context"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
)

const template = "curl"

type world struct {
	*cluster.Cluster
	t     *testing.T
	image string
	files []service.File // of an image that has only BusyBox
}

func TestDefaults(t *testing.T) {
	internet := rig.NewInternet(t)
	internet.Serve(http.HandlerFunc(serve))
	w := world{t: t, Cluster: cluster.Start(t, cluster.Options{Env: internet.Env})}
	busybox, err := os.ReadFile(service.Busybox(t))
	w.Check(err)
	w.files = []service.File{{Name: "usr/bin/busybox", Body: string(busybox), Mode: 0o755}}
	w.image = service.GitImage(t, w.Registry, append(internet.Files(), w.files...)...)
	w.AddTemplate(template, w.image)

	w.run("drawn restrictions", checkDrawnRestrictions)
	w.run("order of rules", checkOrder)
	w.run("a create's denials", checkDenialsLast)
	w.run("denials outlast a new policy", checkDenialsOutlast)
	w.run("two meanings", checkAmbiguity)
	w.run("conflicts with a template", checkConflicts)
	w.run("reuse", checkReuse)
	w.run("unknown fields", checkUnknownFields)
	w.run("timeouts", checkTimeouts)
	w.run("retention", checkRetention)
	w.run("ports", checkPorts)
	w.run("links", checkLinks)
	w.run("recordings", checkRecordings)
	w.run("plain HTTP", checkPlainHTTP)
	w.run("relative paths", checkRelativePaths)
	w.run("an image's command", checkImageCommand)
	w.run("values with commas", checkCommas)
}

func (w world) run(name string, test func(world)) {
	w.t.Run(name, func(t *testing.T) {
		sub := w
		sub.t, sub.Cluster = t, w.For(t)
		test(sub)
	})
}

// newTemplate returns the ID of a template of the world's image.
func (w world) newTemplate(network *client.NetworkConfig, overrides *client.ContainerOverride) string {
	w.t.Helper()
	job, err := w.Master.CreateTemplateFromImage(w.t.Context(), client.FromImageRequest{
		SourceImageRef: w.image, WritableLayerSize: "64Mi", Network: network, Overrides: overrides,
	})
	w.Check(err)
	w.Must("tpl", "watch", job.JobID)
	return job.TemplateID
}

// refuses checks that a command fails, and names the cause.
func (w world) refuses(cause string, args ...string) {
	w.t.Helper()
	if r := w.Try(args...); r.Code == 0 || !strings.Contains(r.Stderr, cause) {
		w.t.Errorf("%q: want an error with %q, got %+v", args, cause, r)
	}
}

type sandbox struct {
	world
	id string
}

func (w world) create(from string, flags ...string) sandbox {
	w.t.Helper()
	return w.own(w.Must(append([]string{"sandbox", "create", from}, flags...)...))
}

// own deletes a sandbox when the test ends.
func (w world) own(output string) sandbox {
	s := sandbox{w, strings.TrimSpace(output)}
	w.t.Cleanup(func() { _ = w.Master.DeleteSandbox(context.WithoutCancel(w.t.Context()), s.id) })
	return s
}

// do runs a subcommand of `paddock sandbox` on s.
func (s sandbox) do(verb string, args ...string) string {
	s.t.Helper()
	return strings.TrimSpace(s.Must(append([]string{"sandbox", verb, s.id}, args...)...))
}

func (s sandbox) shell(script string) string {
	s.t.Helper()
	return s.do("exec", "--user", "root", "--", "bash", "-c", script)
}

func (s sandbox) info() *client.Sandbox {
	s.t.Helper()
	info, err := s.Master.GetSandbox(s.t.Context(), s.id)
	s.Check(err)
	return info
}

func (w world) equal(what, got, want string) {
	w.t.Helper()
	if got != want {
		w.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}
