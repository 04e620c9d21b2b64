package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/test/cluster"
)

const (
	template = "bench"
	writable = 64 << 20         // bytes of each writable layer: hundreds must fit the disk
	waitTime = 3 * time.Minute  // bounds every wait
	execTime = 30 * time.Minute // bounds every command; emulation is slow
)

// rig is a whole Paddock with one template. Warm pools are off unless a family turns them on.
type rig struct {
	options
	*cluster.Cluster
	tb            cluster.TB
	image         string
	master, proxy string // host:port
}

// withRig runs do on a new rig of the given roles and settings, and removes the rig.
func withRig(ctx context.Context, o options, roles, env []string, do func(*rig)) {
	dir := bench.Must(os.MkdirTemp("", "paddock-bench-"))
	tb, finish := cluster.NewTB(ctx)
	defer func() { bench.Check(errors.Join(finish(), mount.DetachBelow(dir), os.RemoveAll(dir))) }()
	c := cluster.Prepare(tb, cluster.Options{Roles: roles, Defaults: true, Bin: o.bin, Dir: dir, Env: []string{
		"PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_DRIVERS=" + o.driver, "PADDOCK_DEFAULT_DRIVER=" + o.driver, "PADDOCK_MICROVM_ACCEL=" + o.accel,
		// The default limits would refuse hundreds of sandboxes on a small machine.
		"PADDOCK_CPU_OVERCOMMIT=20", "PADDOCK_MEM_OVERCOMMIT=3", "PADDOCK_MAX_SANDBOXES=4096",
		"PADDOCK_START_TIMEOUT=2m", "PADDOCK_CREATE_TIMEOUT=4m", "PADDOCK_TRANSITION_TIMEOUT=20m",
	}})
	c.Unsetenv("PADDOCK_SANDBOX_SUBNET") // the default is larger
	c.Setenv(env...)
	r := &rig{options: o, Cluster: c, tb: tb, master: c.Getenv("PADDOCK_MASTER_LISTEN"), proxy: c.Getenv("PADDOCK_PROXY_LISTEN")}
	images := httptest.NewServer(registry.New(registry.Logger(stdlog.New(io.Discard, "", 0))))
	defer images.Close()
	r.image = strings.TrimPrefix(images.URL, "http://") + "/bench:1"
	push(ctx, r.image, workload.Busybox)
	r.Up()
	r.makeTemplate(ctx, template, nil)
	do(r)
}

// onUp makes a family of a measurement that needs one `paddock up` with these settings.
func onUp(do func(context.Context, *rig), env ...string) func(context.Context, options) {
	return func(ctx context.Context, o options) {
		withRig(ctx, o, []string{"up"}, env, func(r *rig) { do(ctx, r) })
	}
}

func (r *rig) makeTemplate(ctx context.Context, alias string, o *client.ContainerOverride) {
	r.buildTemplate(ctx, client.FromImageRequest{
		SourceImageRef: r.image, Alias: alias, WritableLayerSize: fmt.Sprintf("%dMi", writable>>20), Overrides: o,
	})
}

func (r *rig) buildTemplate(ctx context.Context, q client.FromImageRequest) {
	j := bench.Must(r.Master.CreateTemplateFromImage(ctx, q))
	r.await(ctx, "the template", func() bool {
		if now, err := r.Master.GetJob(ctx, j.JobID); err == nil {
			j = now
		}
		return j.Status == client.StatusReady || j.Status == client.StatusFailed
	})
	if j.Status == client.StatusFailed {
		bench.Check(errors.New(j.ErrorMessage))
	}
}

func (r *rig) await(ctx context.Context, what string, ok func() bool) {
	if err := poll(ctx, 50*time.Millisecond, ok); err != nil {
		bench.Check(fmt.Errorf("waiting for %s: %w\n%s", what, err, r.Logs()))
	}
}

// awaitWarm waits until n warm sandboxes are ready.
func (r *rig) awaitWarm(ctx context.Context, n int) {
	r.awaitMetric(ctx, "paddock_warm_ready_sandboxes", n)
}

func (r *rig) awaitMetric(ctx context.Context, series string, n int) {
	r.await(ctx, fmt.Sprint(series, " ", n), func() bool { return r.metric(ctx, series) == fmt.Sprint(n) })
}

// metric returns the value of a series of `paddock up`, or "" if it has none.
func (r *rig) metric(ctx context.Context, series string) string {
	var page strings.Builder
	bench.Check(get(ctx, "http://"+r.master+roleapi.PathMetrics, "", &page))
	_, rest, _ := strings.Cut(page.String(), "\n"+series+" ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// awaitPool waits for a warm sandbox, if the pool is on.
func (r *rig) awaitPool(ctx context.Context, warm bool) {
	if warm {
		r.awaitWarm(ctx, 1)
	}
}

func poll(ctx context.Context, every time.Duration, ok func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, waitTime)
	defer cancel()
	for !ok() {
		if err := backoff.Sleep(ctx, every); err != nil {
			return err
		}
	}
	return nil
}

// plain asks for a sandbox with the default resources.
var plain = client.SandboxCreateRequest{TemplateID: template}

// sized asks for a sandbox of which many fit the host.
func sized(cpu, mem string) client.SandboxCreateRequest {
	q := plain
	q.Containers = []client.Container{{Resources: &client.ResourceSpec{CPU: cpu, Mem: mem}}}
	return q
}

// add creates a sandbox without timing that, and returns its ID.
func (r *rig) add(ctx context.Context, q client.SandboxCreateRequest) string {
	return bench.Must(r.Master.CreateSandbox(ctx, q)).SandboxID
}

// exec runs a command through the master; it must succeed.
func (r *rig) exec(ctx context.Context, id string, command ...string) error {
	exit, err := r.Master.Exec(ctx, client.ExecRequest{SandboxID: id, Command: command, TimeoutMS: execTime.Milliseconds()}, io.Discard, io.Discard)
	if err == nil && exit.Code != 0 {
		err = fmt.Errorf("%s in sandbox %s: exit status %d", command[0], id, exit.Code)
	}
	return err
}

// answers proves that a sandbox is usable.
func (r *rig) answers(ctx context.Context, id string) error { return r.exec(ctx, id, "/bin/true") }

// each calls do for every sandbox, several at a time.
func each(ctx context.Context, ids []string, do func(context.Context, string) error) {
	var all errgroup.Group
	all.SetLimit(16)
	for _, id := range ids {
		all.Go(func() error { return do(ctx, id) })
	}
	bench.Check(all.Wait())
}
