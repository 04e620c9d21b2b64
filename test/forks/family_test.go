package forks_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/forks/memop"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/service"
)

// family is a cluster whose sandboxes run the holder program.
type family struct {
	*cluster.Cluster
	t *testing.T
}

// member is a sandbox or a snapshot, with its expected contents.
type member struct {
	id     string
	want   *model
	paused bool
	source *member // of a snapshot
}

func startFamily(t *testing.T, env ...string) family { return newFamily(t, cluster.Options{Env: env}) }

// startSmallFamily has a disk that only its own sandboxes use.
func startSmallFamily(t *testing.T) family {
	return newFamily(t, cluster.Options{Dir: hostdisk.ClusterDir(t), Env: []string{"PADDOCK_WARM_MAX_PER_TEMPLATE=0"}}, "--writable-layer-size", "64Mi")
}

func newFamily(t *testing.T, o cluster.Options, templateFlags ...string) family {
	o.Roles = []string{"master", "templatecenter", "cubelet", "cloud"}
	c := cluster.Start(t, o)
	program, err := os.ReadFile(runtimetest.Build(t, "test/forks/holder"))
	c.Check(err)
	shell, err := os.ReadFile(service.Busybox(t))
	c.Check(err)
	c.AddTemplate("holder", service.Image(t, c.Registry, "holder",
		service.File{Name: "etc/passwd", Body: "root:x:0:0::/:/bin/sh\n"},
		service.File{Name: "bin/sh", Body: string(shell), Mode: 0o755},
		service.File{Name: "bin/cat", Body: string(shell), Mode: 0o755},
		service.File{Name: "holder", Body: string(program), Mode: 0o755}), templateFlags...)
	return family{c, t}
}

func (f family) disk() hostdisk.Disk { return hostdisk.Of(f.t, f.Cluster) }

func (f family) sandbox(args ...string) string {
	f.t.Helper()
	f.t.Log(strings.Join(args, " "))
	return strings.TrimSpace(f.MustSlowly(f.Dir, append([]string{"sandbox"}, args...)...))
}

// founder starts a sandbox whose regions are filled, and partly shared with a child process.
func (f family) founder() *member {
	m := &member{id: f.sandbox("create", "holder"), want: new(model)}
	_, err := f.Master.StartProcess(f.t.Context(), client.ExecRequest{SandboxID: m.id, Command: []string{"/holder", "serve"}})
	f.Check(err)
	f.await(m)
	fill := everywhere(memop.Store, 0)
	f.apply(m, append(fill, memop.Op{Kind: memop.Fork}, fill[memop.Heap])...)
	return m
}

func (f family) await(m *member) {
	f.t.Helper()
	f.Eventually("the holder of "+m.id+" responds", func() bool {
		_, err := f.ask(m, []memop.Op{})
		return err == nil
	})
}

func (f family) ask(m *member, ops []memop.Op) (results []uint64, err error) {
	input, err := json.Marshal(ops)
	f.Check(err)
	var out bytes.Buffer
	exit, err := f.Master.Exec(f.t.Context(), client.ExecRequest{SandboxID: m.id, Command: []string{"/holder", "ask"}, Stdin: input, TimeoutMS: 300_000}, &out, &out)
	if err == nil && (json.Unmarshal(out.Bytes(), &results) != nil || len(results) != len(ops)) {
		err = fmt.Errorf("the holder of %s failed on %+v: %+v %s", m.id, ops, exit, &out)
	}
	return results, err
}

func (f family) resume(m *member) {
	f.t.Helper()
	if m.paused {
		f.sandbox("resume", m.id)
		m.paused = false
	}
}

// apply runs the operations in the sandbox and on its model, and compares the results.
func (f family) apply(m *member, ops ...memop.Op) {
	f.t.Helper()
	f.resume(m)
	got, err := f.ask(m, ops)
	if err != nil {
		f.t.Fatalf("%v\n%s", err, f.Try("sandbox", "logs", m.id).Stdout)
	}
	for i, op := range ops {
		if m.want.apply(op) != got[i] {
			f.t.Fatalf("%s has wrong bytes in %+v, after %+v", m.id, op, ops[:i])
		}
	}
}

func (f family) verifyAndDelete(m *member) {
	f.t.Helper()
	f.apply(m, slices.Concat(everywhere(memop.FileRead, memop.LayerFile), everywhere(memop.Load, 0), everywhere(memop.ChildLoad, 0))...)
	f.sandbox("delete", m.id)
}
