package main

import (
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerfiles/rig"
)

type builds struct {
	*rig.Rig
	tb cluster.TB
}

// times builds the apt Dockerfile in turns with buildah, without the cache, and with it.
func (b builds) times(rounds int) []bench.Figure {
	b.PushBase("debian")
	dir, image := b.Context("apt"), b.Registry+"/built"
	// Each build gets a new source for the last COPY, so that none finds its result already stored.
	timed := func(all *[]time.Duration, build func()) {
		b.Check(os.WriteFile(filepath.Join(dir, "start.sh"), []byte("#!/bin/sh\nexec sleep 86400 # "+rand.Text()+"\n"), 0o600))
		start := time.Now()
		build()
		*all = append(*all, time.Since(start))
	}
	var peer, cold, cached []time.Duration
	for range rounds + 1 {
		timed(&peer, func() {
			b.Buildah(dir, "docker://"+image)
			b.AddTemplate("peer", image)
		})
		timed(&cold, func() { b.Build("own", dir, "--no-cache") })
		timed(&cached, func() { b.Build("own", dir) })
	}
	peer, cold, cached = peer[1:], cold[1:], cached[1:] // the first round pulls the base
	return []bench.Figure{
		{
			Name: "build.vs_buildah", Value: bench.P50(cold) / bench.P50(peer), Unit: "x", N: rounds,
			Note: fmt.Sprintf("apt on Debian with the base pulled: tpl build --no-cache %s; buildah build, push and create-from-image %s", bench.Range(cold), bench.Range(peer)),
		},
		{
			Name: "build.cached_vs_cold", Value: bench.P50(cached) / bench.P50(cold), Unit: "x", N: rounds,
			Note: fmt.Sprintf("last COPY changed %s; --no-cache %s", bench.Range(cached), bench.Range(cold)),
		},
	}
}

// peak builds a large context, half of it in one file, with a template center that has just started.
func (b builds) peak(mib int) bench.Figure {
	dir := b.tb.TempDir()
	b.Check(os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("ARG REGISTRY\nFROM $REGISTRY/busybox\nCOPY . /data\nCMD sleep 86400\n"), 0o600))
	b.fill(filepath.Join(dir, "large"), int64(mib)<<19)
	for i := range mib * 4 {
		b.fill(filepath.Join(dir, fmt.Sprint("small", i)), 128<<10)
	}
	center := b.Process("templatecenter")
	b.Stop(center.Name)
	center = b.Spawn(center.Name, center.Role)
	b.Eventually("the template center", func() bool {
		_, err := b.Master.UploadLimits(b.tb.Context())
		return err == nil
	})
	cmd := b.BuildCommand("large", dir)
	if result := b.Exec(cmd); result.Code != 0 {
		b.tb.Fatalf("%+v", result)
	}
	centerKiB, err := bench.PeakKiB(center.PID)
	b.Check(err)
	usage, ok := cmd.ProcessState.SysUsage().(*syscall.Rusage)
	if !ok {
		b.tb.Fatal("the client's resource usage is unknown")
	}
	client, server := float64(usage.Maxrss)*1024/1e6, float64(centerKiB)*1024/1e6
	return bench.Figure{
		Name: "build.peak_mb", Value: max(client, server), Unit: "MB", N: 1,
		Note: fmt.Sprintf("the larger peak RSS with a context of %d MiB: client %.0f MB, template center %.0f MB", mib, client, server),
	}
}

func (b builds) fill(name string, size int64) {
	f, err := os.Create(name)
	b.Check(err)
	_, err = io.CopyN(f, rand.Reader, size)
	b.Check(err)
	b.Check(f.Close())
}
