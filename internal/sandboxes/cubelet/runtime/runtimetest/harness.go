package runtimetest

import (
	"cmp"
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/test/tier"
)

// NewHarness returns a Harness with real mounts, networks and cgroups. open receives a short path for the
// driver's state. The test fails if anything is left at its end.
func NewHarness(t *testing.T, subnet string, open func(dir string) (runtime.Driver, error)) Harness {
	t.Helper()
	tier.Integration(t)
	dir := networktest.TempDir(t, ".")
	tag := networktest.Tag(dir)
	image := Image(t, dir, nil)
	driver, err := open(filepath.Join(shortDir(t), "state"))
	must(t, err)
	parent, err := cgroup.Open("paddock-" + tag)
	must(t, err)
	nets := network.New(tag, netip.MustParsePrefix(subnet))
	must(t, nets.Open(t.Context()))
	mounts := mount.New(filepath.Join(dir, "mounts"))
	t.Cleanup(func() {
		for _, err := range []error{driver.Close(), parent.Remove(), nets.Close(context.Background()), mounts.Sweep()} {
			if err != nil {
				t.Error(err)
			}
		}
	})
	created := 0
	h := Harness{Driver: driver}
	h.New = func(tb testing.TB, o Options) runtime.Sandbox {
		created++
		return newSandbox(tb, o, sandboxDeps{driver, parent, nets, mounts, image, filepath.Join(dir, "s"+strconv.Itoa(created))})
	}
	h.Enforced = func(id string) (int, int) { return parent.Group(id).PIDLimitHits(), parent.Group(id).OOMKills() }
	if driver.Headroom(0) > 0 { // the runtime enforces the limits
		h.Enforced = func(id string) (int, int) {
			events, err := driver.LimitEvents(testContext(t), id)
			if err != nil {
				t.Errorf("the sandbox did not survive its limit: %v", err)
			}
			return int(events.ForkRefusals), int(events.OOMKills)
		}
	}
	h.LimitCPU = func(tb testing.TB, id string, milli int64) {
		must(tb, parent.Group(id).LimitCPU(milli))
	}
	h.Processes = func(tb testing.TB, id string) int {
		b, err := os.ReadFile(filepath.Join("/sys/fs/cgroup/pids/paddock-"+tag, id, "pids.current"))
		if err != nil {
			b, err = os.ReadFile(filepath.Join("/sys/fs/cgroup/paddock-"+tag, id, "pids.current"))
		}
		must(tb, err)
		n, err := strconv.Atoi(strings.TrimSpace(string(b)))
		must(tb, err)
		return n
	}
	return h
}

type sandboxDeps struct {
	driver runtime.Driver
	parent *cgroup.Parent
	nets   *network.Pool
	mounts *mount.Table
	image  string
	dir    string
}

func newSandbox(tb testing.TB, o Options, p sandboxDeps) runtime.Sandbox {
	tb.Helper()
	check := func(err error) {
		tb.Helper()
		if err != nil {
			tb.Fatal(err)
		}
	}
	name := id.New("i")
	net, err := p.nets.Reserve(name)
	check(err)
	group := p.parent.Group(name)
	tb.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), StepTimeout)
		defer cancel()
		for _, err := range []error{p.driver.Delete(ctx, name), group.Destroy(ctx), p.nets.Destroy(net), p.mounts.Release("image")} {
			if err != nil {
				tb.Error(err)
			}
		}
	})
	root, err := p.mounts.Acquire("image", p.image)
	check(err)
	check(p.nets.Create(net))
	limits := cgroup.Limits{MemBytes: cmp.Or(o.MemBytes, 256<<20), PIDs: o.PIDs}
	memBytes := limits.MemBytes
	limits.MemBytes += p.driver.Headroom(memBytes)
	check(group.Create(limits))
	check(os.MkdirAll(p.dir, 0o700))
	s := runtime.Sandbox{
		ID: name, Dir: p.dir, RootFS: root, NetNS: net.Path(), WritableBytes: o.WritableBytes, Args: o.Args, Hostname: name,
		Env: []string{"PATH=/bin"}, Log: filepath.Join(p.dir, "log"), Join: group.Command,
		Files: []runtime.File{
			{Path: "etc", Mode: 0o755, Dir: true},
			{Path: "etc/hostname", Mode: 0o644, Data: []byte(name + "\n")},
			{Path: "etc/hosts", Mode: 0o644, Data: []byte("127.0.0.1 localhost\n")},
			{Path: "tmp", Mode: 0o1777, Dir: true},
		},
	}
	s.Layer, s.Privileges, s.Mounts, s.OpenFiles = o.Layer, o.Privileges, o.Mounts, o.OpenFiles
	s.Image, s.MemBytes, s.PIDs = p.image, memBytes, limits.PIDs
	s.WritableBytes = cmp.Or(s.WritableBytes, 64<<20)
	return s
}

// shortDir returns a temporary directory whose path is short enough for sockets.
func shortDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/run", "paddock-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.Remove(dir); err != nil {
			t.Errorf("files are left: %v", err)
		}
	})
	return dir
}
