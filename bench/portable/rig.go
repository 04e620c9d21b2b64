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
	"path/filepath"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/ociimage"
)

const (
	template = "bench"
	waitTime = 20 * time.Minute
)

var hosts = []string{"host0", "host1"}

// rig is a master, a template center and two hosts, which share this machine's cores and disk.
type rig struct {
	options
	*cluster.Cluster
	tb      cluster.TB
	ctx     context.Context
	store   string           // has the files of saved state
	peakKiB map[string]int64 // of the processes that have ended, by name
	idleKiB map[string]int64 // after the first start
}

// newRig prepares a rig, which the end of the current bench.Try removes.
func newRig(ctx context.Context, o options) *rig {
	dir := bench.TempDir("")
	tb, finish := cluster.NewTB(ctx)
	bench.Cleanup(func() error { return errors.Join(finish(), mount.DetachBelow(dir)) })
	c := cluster.Prepare(tb, cluster.Options{Hosts: len(hosts), Defaults: true, Bin: o.bin, Dir: dir, Env: []string{
		"PADDOCK_DURABLE_STATE=off", "PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_HEARTBEAT_INTERVAL=500ms",
		"PADDOCK_START_TIMEOUT=2m", "PADDOCK_CREATE_TIMEOUT=4m", "PADDOCK_TRANSITION_TIMEOUT=10m",
	}})
	return &rig{options: o, Cluster: c, tb: tb, ctx: ctx, store: filepath.Join(c.DataDir, "saved-state"), peakKiB: map[string]int64{}, idleKiB: map[string]int64{}}
}

func (r *rig) open() {
	r.Up()
	for _, name := range append([]string{"master"}, hosts...) {
		r.idleKiB[name] = bench.Must(bench.PeakKiB(r.Process(name).PID))
	}
	images := httptest.NewServer(registry.New(registry.Logger(stdlog.New(io.Discard, "", 0))))
	defer images.Close()
	image := strings.TrimPrefix(images.URL, "http://") + "/bench:1"
	bench.Check(ociimage.Push(r.ctx, image, workload.Busybox, 0, v1.Config{}))
	r.AddTemplate(template, image, "--writable-layer-size", fmt.Sprint(r.mib+64, "Mi"))
}

// startMaster restarts the master with a value of master.durable_state.
func (r *rig) startMaster(durableState string) {
	r.stop("master")
	r.start("master", "PADDOCK_DURABLE_STATE="+durableState)
}

func (r *rig) start(name string, env ...string) {
	r.Launch(name, env...)
	r.WaitReady()
}

// stop records the peak memory of processes, and stops them.
func (r *rig) stop(names ...string) {
	for _, name := range names {
		r.peakKiB[name] = max(r.peakKiB[name], bench.Must(bench.PeakKiB(r.Process(name).PID)))
		r.Stop(name)
	}
}

func (r *rig) shell(box, script string) string {
	var out strings.Builder
	exit := bench.Must(r.Master.Exec(r.ctx, client.ExecRequest{SandboxID: box, Command: []string{"/bin/sh", "-ec", script}, TimeoutMS: waitTime.Milliseconds()}, &out, os.Stderr))
	if exit.Code != 0 {
		bench.Check(fmt.Errorf("%q: exit status %d", script, exit.Code))
	}
	return out.String()
}

// files returns the sizes of the files below a directory, without the master's copy of runsc.
func (r *rig) files(dir ...string) map[string]int64 {
	sizes := map[string]int64{}
	bench.Check(filepath.WalkDir(filepath.Join(dir...), func(path string, _ fs.DirEntry, err error) error {
		if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() && filepath.Ext(path) != ".program" {
			sizes[path] = info.Size()
		}
		return ignore.NotExist(err)
	}))
	return sizes
}
