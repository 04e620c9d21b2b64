package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	stdlog "log"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/test/ociimage"
)

const (
	master   = "127.0.0.1:8089"
	template = "bench"
	waitTime = 20 * time.Minute
)

var hosts = []string{"host0", "host1"}

// rig is a master, a template center and two hosts, which share this machine's cores and disk.
type rig struct {
	options
	ctx       context.Context
	dir       string
	store     string // the files of saved state, below dir
	env       []string
	api       *client.Client
	processes map[string]*exec.Cmd
	peakKiB   map[string]int64 // of the processes that have ended, by name
	idleKiB   map[string]int64 // after the first start
}

func newRig(ctx context.Context, o options) *rig {
	dir, key := bench.Must(os.MkdirTemp("", "paddock-bench-")), id.New("e2b_")
	return &rig{
		options: o, ctx: ctx, dir: dir, store: "master/saved-state", api: client.New("http://"+master, key), processes: map[string]*exec.Cmd{}, peakKiB: map[string]int64{}, idleKiB: map[string]int64{},
		env: append(os.Environ(),
			"PADDOCK_DATA_DIR="+filepath.Join(dir, "master"), "PADDOCK_MASTER_LISTEN="+master, "PADDOCK_API_KEY="+key,
			"PADDOCK_HOST_TOKEN="+id.New("host-token-"), "CUBE_TEMPLATE_CALLBACK_TOKEN="+id.New("callback-"),
			"PADDOCK_DURABLE_STATE=off", "PADDOCK_ON_STOP=kill", "PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_HEARTBEAT_INTERVAL=500ms",
			"PADDOCK_START_TIMEOUT=2m", "PADDOCK_CREATE_TIMEOUT=4m", "PADDOCK_TRANSITION_TIMEOUT=10m"),
	}
}

func (r *rig) open() {
	r.startMaster("off")
	r.start("templatecenter", "templatecenter")
	r.startHosts()
	for name, c := range r.processes {
		r.idleKiB[name] = bench.Must(bench.PeakKiB(c.Process.Pid))
	}
	images := httptest.NewServer(registry.New(registry.Logger(stdlog.New(io.Discard, "", 0))))
	defer images.Close()
	image := strings.TrimPrefix(images.URL, "http://") + "/bench:1"
	bench.Check(ociimage.Push(r.ctx, image, workload.Busybox, 0, v1.Config{}))
	job := bench.Must(r.api.CreateTemplateFromImage(r.ctx, client.FromImageRequest{SourceImageRef: image, Alias: template, WritableLayerSize: fmt.Sprint(r.mib+64, "Mi")}))
	r.await("the template", func() bool {
		if job = bench.Must(r.api.GetJob(r.ctx, job.JobID)); job.Status == client.StatusFailed {
			bench.Check(errors.New(job.ErrorMessage))
		}
		return job.Status == client.StatusReady
	})
}

func (r *rig) start(name, role string, env ...string) {
	log := bench.Must(os.OpenFile(filepath.Join(r.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600))
	defer log.Close()
	c := exec.Command(filepath.Join(r.bin, "paddock"), role)
	c.Env, c.Stdout, c.Stderr = slices.Concat(r.env, env), log, log
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for this program, which stops it in order
	bench.Check(c.Start())
	r.processes[name] = c
}

// startMaster starts or restarts the master with a value of master.durable_state.
func (r *rig) startMaster(durableState string) {
	bench.Check(r.stop("master"))
	r.start("master", "master", "PADDOCK_DURABLE_STATE="+durableState)
	r.await("the master", func() bool {
		_, err := r.api.ListHosts(r.ctx)
		return err == nil
	})
}

// startHosts starts the cubelets that do not run.
func (r *rig) startHosts() {
	for i, name := range hosts {
		if r.processes[name] != nil {
			continue
		}
		began := time.Now()
		r.start(name, "cubelet", "PADDOCK_DATA_DIR="+filepath.Join(r.dir, name), "PADDOCK_NODE_ID="+name, fmt.Sprintf("PADDOCK_SANDBOX_SUBNET=10.%d.0.0/24", 200+i),
			fmt.Sprint("PADDOCK_CUBELET_LISTEN=127.0.0.1:", 9100+i), fmt.Sprint("PADDOCK_CUBELET_METRICS_LISTEN=127.0.0.1:", 9200+i))
		r.await(name, func() bool {
			h, err := r.api.GetHost(r.ctx, name)
			return err == nil && h.Health == "healthy" && bench.Must(time.Parse(time.RFC3339, h.RegisteredAt)).After(began)
		})
	}
}

func (r *rig) stop(name string) error {
	c := r.processes[name]
	if c == nil {
		return nil
	}
	delete(r.processes, name)
	peak, err := bench.PeakKiB(c.Process.Pid)
	r.peakKiB[name] = max(r.peakKiB[name], peak)
	return errors.Join(err, c.Process.Signal(syscall.SIGTERM), c.Wait())
}

func (r *rig) close() error {
	return errors.Join(r.stop(hosts[0]), r.stop(hosts[1]), r.stop("templatecenter"), r.stop("master"), mount.DetachBelow(r.dir), os.RemoveAll(r.dir))
}

func (r *rig) await(what string, ok func() bool) {
	ctx, cancel := context.WithTimeout(r.ctx, 2*time.Minute)
	defer cancel()
	for !ok() {
		if err := backoff.Sleep(ctx, 100*time.Millisecond); err != nil {
			log := bench.Must(os.ReadFile(filepath.Join(r.dir, "log")))
			bench.Check(fmt.Errorf("waiting for %s: %w\n%s", what, err, fault.ClipEnd(string(log), 4<<10)))
		}
	}
}

func (r *rig) shell(box, script string) string {
	var out strings.Builder
	exit := bench.Must(r.api.Exec(r.ctx, client.ExecRequest{SandboxID: box, Command: []string{"/bin/sh", "-ec", script}, TimeoutMS: waitTime.Milliseconds()}, &out, os.Stderr))
	if exit.Code != 0 {
		bench.Check(fmt.Errorf("%q: exit status %d", script, exit.Code))
	}
	return out.String()
}

// files returns the sizes of the files below a directory of the rig.
func (r *rig) files(dir ...string) map[string]int64 {
	sizes := map[string]int64{}
	bench.Check(filepath.WalkDir(filepath.Join(r.dir, filepath.Join(dir...)), func(path string, _ fs.DirEntry, err error) error {
		if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() {
			sizes[path] = info.Size()
		}
		return ignore.NotExist(err)
	}))
	return sizes
}
