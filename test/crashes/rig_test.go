// Package crashes_test checks what a sandbox keeps when its runtime is killed, or its host's disk loses power.
package crashes_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func init() {
	tier.IntegrationPackage()
	networktest.IsolateProcess()
}

var drivers = []string{"runsc", "oci"}

type rig struct {
	*cluster.Cluster
	t *testing.T
}

func start(t *testing.T, o cluster.Options) rig {
	t.Helper()
	o.Env = append([]string{"PADDOCK_DRIVERS=runsc,oci"}, o.Env...)
	c := cluster.Start(t, o)
	applets := strings.Fields("cat chmod cmp dd find head ln md5sum mkdir mv rm seq sleep sort stat sync tail truncate xargs")
	probe, err := os.ReadFile(runtimetest.Build(t, "internal/sandboxes/cubelet/runtime/runtimetest/probe"))
	c.Check(err)
	files := append(service.BusyboxFiles(t, applets...), service.File{Name: "bin/probe", Body: string(probe), Mode: 0o755})
	c.AddTemplate("box", service.Image(t, c.Registry, "busybox", files...), "--memory", "256Mi", "--writable-layer-size", "256Mi")
	return rig{c, t}
}

func (r rig) run(name string, test func(rig)) {
	r.t.Run(name, func(t *testing.T) { test(rig{r.For(t), t}) })
}

type sandbox struct {
	rig
	id string
}

func (r rig) create(flags ...string) sandbox {
	r.t.Helper()
	return r.own(r.Must(append([]string{"sandbox", "create", "box"}, flags...)...))
}

// own deletes a sandbox when the test ends.
func (r rig) own(output string) sandbox {
	s := sandbox{r, strings.TrimSpace(output)}
	r.t.Cleanup(func() { _ = r.Master.DeleteSandbox(context.WithoutCancel(r.t.Context()), s.id) })
	return s
}

func (s sandbox) do(verb string, args ...string) string {
	s.t.Helper()
	return strings.TrimSpace(s.Must(append([]string{"sandbox", verb, s.id}, args...)...))
}

func (s sandbox) shell(script string) string {
	s.t.Helper()
	return s.do("exec", "--cwd", "/root", "--", "sh", "-ec", script)
}

func (s sandbox) info() *client.Sandbox {
	s.t.Helper()
	info, err := s.Master.GetSandbox(s.t.Context(), s.id)
	s.Check(err)
	return info
}

func (s sandbox) await(phase string) {
	s.t.Helper()
	s.Eventually("the phase "+phase, func() bool { return s.info().Phase == phase })
}

// kill ends the sandbox's runtime, as a bug or the host's kernel would.
func (s sandbox) kill() {
	s.t.Helper()
	_, e := hostdisk.Of(s.t, s.Cluster).Sandbox(s.id)
	s.Check(e.Kernel.Kill())
	s.Check(e.Kernel.Wait(s.t.Context()))
}

// crash is kill, followed by a resume.
func (s sandbox) crash() {
	s.t.Helper()
	s.kill()
	s.await("crashed")
	s.do("resume")
}

// journalTime returns when gVisor last wrote to the sandbox's journal.
func (s sandbox) journalTime() (latest time.Time) {
	dir, _ := hostdisk.Of(s.t, s.Cluster).Sandbox(s.id)
	logs, err := filepath.Glob(filepath.Join(dir, "runtime/upper/log-*"))
	s.Check(err)
	for _, log := range logs {
		if at := savedstate.LayerTime(log); at.After(latest) {
			latest = at
		}
	}
	return latest
}
