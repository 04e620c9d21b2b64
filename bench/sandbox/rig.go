package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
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
	dir, data     string
	image         string
	master, proxy string // host:port
	env           []string
	roles         map[string]*exec.Cmd
	api           *client.Client
}

// withRig runs do on a new rig of the given roles and settings, and removes the rig.
func withRig(ctx context.Context, o options, roles, env []string, do func(*rig)) {
	dir := bench.Must(os.MkdirTemp("", "paddock-bench-"))
	r := &rig{options: o, dir: dir, data: filepath.Join(dir, "data"), roles: map[string]*exec.Cmd{}}
	defer func() { bench.Check(r.close()) }()
	images := httptest.NewServer(registry.New(registry.Logger(stdlog.New(io.Discard, "", 0))))
	defer images.Close()
	r.image = strings.TrimPrefix(images.URL, "http://") + "/bench:1"
	push(ctx, r.image, workload.Busybox)
	r.configure(ctx, env)
	for _, role := range roles {
		r.start(role)
		// The first role makes the secrets and the database that the others share.
		r.await(ctx, "the master", func() bool {
			left, err := clientfile.Master.Read(r.data)
			r.api = client.New(left.Address, left.APIKey)
			return err == nil
		})
	}
	r.await(ctx, "a healthy host", func() bool {
		hosts, err := r.api.ListHosts(ctx)
		return err == nil && len(hosts) == 1 && hosts[0].Health == "healthy"
	})
	r.makeTemplate(ctx, template, nil)
	do(r)
}

// onUp makes a family of a measurement that needs one `paddock up` with these settings.
func onUp(do func(context.Context, *rig), env ...string) func(context.Context, options) {
	return func(ctx context.Context, o options) {
		withRig(ctx, o, []string{"up"}, env, func(r *rig) { do(ctx, r) })
	}
}

// configure chooses addresses, and lifts the limits that would refuse hundreds of sandboxes on a small machine.
func (r *rig) configure(ctx context.Context, env []string) {
	var free [5]string
	for i := range free {
		l := bench.Must((&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0"))
		defer l.Close()
		free[i] = l.Addr().String()
	}
	r.master, r.proxy = free[0], free[1]
	r.env = append(os.Environ(),
		"PADDOCK_DATA_DIR="+r.data, "PADDOCK_MASTER_LISTEN="+r.master, "PADDOCK_PROXY_LISTEN="+r.proxy,
		"CUBE_TEMPLATE_CENTER_LISTEN="+free[2], "PADDOCK_CUBELET_LISTEN="+free[3], "PADDOCK_CUBELET_METRICS_LISTEN="+free[4],
		"CLOUD_CONTROL_GRPC_ADDR=127.0.0.1:0", "CLOUD_CONTROL_HTTP_ADDR=127.0.0.1:0",
		"PADDOCK_ON_STOP=kill", "PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_DRIVERS="+r.driver, "PADDOCK_DEFAULT_DRIVER="+r.driver,
		"PADDOCK_CPU_OVERCOMMIT=20", "PADDOCK_MEM_OVERCOMMIT=3", "PADDOCK_MAX_SANDBOXES=4096",
		"PADDOCK_START_TIMEOUT=2m", "PADDOCK_CREATE_TIMEOUT=4m", "PADDOCK_TRANSITION_TIMEOUT=20m", "PADDOCK_MICROVM_ACCEL="+r.accel)
	r.env = append(r.env, env...)
}

func (r *rig) start(role string) {
	log := bench.Must(os.OpenFile(filepath.Join(r.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600))
	defer log.Close()
	c := exec.Command(filepath.Join(r.bin, "paddock"), role) // stop ends it, with a signal
	c.Env, c.Stdout, c.Stderr = r.env, log, log
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for this program, which stops it in order
	bench.Check(c.Start())
	r.roles[role] = c
}

// stop signals a role, if it was started, and waits for its end. Any other end than the one asked for is an error.
func (r *rig) stop(role string, signal syscall.Signal) error {
	c := r.roles[role]
	if c == nil {
		return nil
	}
	delete(r.roles, role)
	force := time.AfterFunc(waitTime, func() { _ = c.Process.Kill() }) // Wait tells
	defer force.Stop()
	err := errors.Join(c.Process.Signal(signal), c.Wait())
	if err == nil || signal == syscall.SIGKILL && !c.ProcessState.Exited() {
		return nil
	}
	return fmt.Errorf("paddock %s: %w\n%s", role, err, r.logTail())
}

func (r *rig) makeTemplate(ctx context.Context, alias string, o *client.ContainerOverride) {
	r.buildTemplate(ctx, client.FromImageRequest{
		SourceImageRef: r.image, Alias: alias, WritableLayerSize: fmt.Sprintf("%dMi", writable>>20), Overrides: o,
	})
}

func (r *rig) buildTemplate(ctx context.Context, q client.FromImageRequest) {
	j := bench.Must(r.api.CreateTemplateFromImage(ctx, q))
	r.await(ctx, "the template", func() bool {
		if now, err := r.api.GetJob(ctx, j.JobID); err == nil {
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
		bench.Check(fmt.Errorf("waiting for %s: %w\n%s", what, err, r.logTail()))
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

func (r *rig) logTail() string {
	b, err := os.ReadFile(filepath.Join(r.dir, "log"))
	if err != nil {
		return err.Error()
	}
	return fault.ClipEnd(string(b), 4<<10)
}

// close ends all that the rig started and removes its files.
func (r *rig) close() error {
	var errs []error
	for _, role := range []string{"up", "cubelet", "templatecenter", "master"} {
		errs = append(errs, r.stop(role, syscall.SIGTERM))
	}
	return errors.Join(append(errs, mount.DetachBelow(r.dir), os.RemoveAll(r.dir))...)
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
	return bench.Must(r.api.CreateSandbox(ctx, q)).SandboxID
}

// exec runs a command through the master; it must succeed.
func (r *rig) exec(ctx context.Context, id string, command ...string) error {
	exit, err := r.api.Exec(ctx, client.ExecRequest{SandboxID: id, Command: command, TimeoutMS: execTime.Milliseconds()}, io.Discard, io.Discard)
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
