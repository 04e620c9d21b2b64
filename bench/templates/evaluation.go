package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
)

// taskResult is what one task has cost.
type taskResult struct {
	taskImage
	artifact        string
	convert         time.Duration // CPU time
	start, restart  time.Duration // until the first command has ended, with a fetch and without
	hostCPU         time.Duration // of the cubelet during the start
	test            time.Duration
	requests, bytes int64 // of the store, during the start
}

// catalogResult is what a catalog of tasks has cost.
type catalogResult struct {
	tasks              []taskResult
	size               int64 // of the first image
	plain              time.Duration
	cached             [3]int64 // see pageCache
	read               int64
	host, store, layer int64 // bytes of the host's images, of the store, and of the distinct layers unpacked
	peak               map[string]int64
}

// evaluation runs a catalog of tasks whose images share a toolchain, first with shared chunks and blocks. It then
// repeats a few tasks with whole images, on the file system of -work.
func evaluation(ctx context.Context, o options) (figures []bench.Figure) {
	bench.Check(bench.Try("evaluation", func() {
		if o.tasks < 2 || o.unshared == 1 || o.unshared < 0 || o.unshared > o.tasks {
			bench.Check(fmt.Errorf("-tasks %d and -unshared %d: need at least 2 tasks, and to repeat either none or from 2 to all of them", o.tasks, o.unshared))
		}
		tasks := newImageServer(bench.TempDir(o.work)).addTasks(o.layout, o.tasks)
		figures = runCatalog(ctx, o, tasks, "chunks", "xfs").figures("templates.", "chunks on S3, XFS")
		if o.unshared > 0 {
			figures = append(figures, runCatalog(ctx, o, tasks[:o.unshared], "whole", "").figures("templates.unshared_", "whole images on S3, the file system of -work")...)
		}
	}))
	return figures
}

func runCatalog(ctx context.Context, o options, tasks []taskImage, layout, disk string) (c catalogResult) {
	bench.Check(bench.Try(layout, func() {
		r := newEvaluationRig(ctx, o, layout, disk)
		empty, layers := usedBytes(r.images), map[string]int64{}
		for _, task := range tasks {
			t := taskResult{taskImage: task}
			t.artifact, t.convert = r.convert(ctx, task.name, task.ref)
			c.tasks = append(c.tasks, t)
			maps.Copy(layers, task.layers)
		}
		r.emptyHost()
		for i := range c.tasks {
			if r.run(ctx, &c.tasks[i]); i == 0 {
				image := filepath.Join(r.images, c.tasks[0].artifact+".ext4")
				c.cached, c.read = r.pageCache(ctx, c.tasks[0], image)
				c.size, c.plain = bench.Must(os.Stat(image)).Size(), r.plainDownload(ctx, image)
			}
		}
		if c.host = sumFiles(r.images, allocatedBytes); disk != "" {
			c.host = usedBytes(r.images) - empty
		}
		for size := range maps.Values(layers) {
			c.layer += size
		}
		r.notePeaks()
		c.store, c.peak = sumFiles(r.s3.Dir, allocatedBytes), r.peak
	}))
	return c
}

// run starts a task, runs its test, and starts it again.
func (r *evaluationRig) run(ctx context.Context, t *taskResult) {
	requests, bytes, cpu := r.link.requests.Load(), r.link.bytes.Load(), r.cpu("cubelet")
	var id string
	id, t.start = r.start(ctx, t.taskImage)
	t.requests, t.bytes, t.hostCPU = r.link.requests.Load()-requests, r.link.bytes.Load()-bytes, r.cpu("cubelet")-cpu
	began := time.Now()
	r.shell(ctx, id, t.command)
	t.test = time.Since(began)
	bench.Check(r.Master.DeleteSandbox(ctx, id))
	id, t.restart = r.start(ctx, t.taskImage)
	bench.Check(r.Master.DeleteSandbox(ctx, id))
}

// pageCache has a sandbox read the compilers and libraries. It returns what the host then caches of the image's
// file, of its loop device and of its mounted files.
func (r *evaluationRig) pageCache(ctx context.Context, t taskResult, image string) (cached [3]int64, read int64) {
	id, _ := r.start(ctx, t.taskImage)
	read = bench.Must(strconv.ParseInt(strings.TrimSpace(r.shell(ctx, id, "find /usr/lib/gcc /usr/lib/go-* /usr/lib/*-linux-gnu -type f -exec cat {} + | wc -c")), 10, 64))
	device, dir := mountOf(t.artifact)
	cached = [3]int64{cachedBytes(image), cachedBytes(device), sumFiles(dir, cachedBytes)}
	bench.Check(r.Master.DeleteSandbox(ctx, id))
	return cached, read
}

func median[T ~int64](tasks []taskResult, of func(taskResult) T) T {
	var all []T
	for _, t := range tasks {
		all = append(all, of(t))
	}
	return bench.Median(all)
}

// downloadShare is the part of a finished task that its start spent on the fetch.
func (t taskResult) downloadShare() float64 {
	return max(0, t.start-t.restart).Seconds() / (t.start + t.test).Seconds()
}

func (c catalogResult) figures(prefix, setup string) []bench.Figure {
	first, further := c.tasks[0], c.tasks[1:]
	convert := median(further, func(t taskResult) time.Duration { return t.convert })
	start := median(further, func(t taskResult) time.Duration { return t.start })
	var shares []float64
	var conversions, each []string
	for _, t := range c.tasks {
		shares, conversions = append(shares, t.downloadShare()), append(conversions, fmt.Sprintf("%.1f", t.convert.Seconds()))
		each = append(each, fmt.Sprintf("%s %.2f of %.1f s", t.tag, t.downloadShare(), (t.start+t.test).Seconds()))
	}
	n := len(c.tasks)
	figures := []bench.Figure{
		{
			Name: "sibling_cpu_vs_first", Value: convert.Seconds() / first.convert.Seconds(), Unit: "x", N: n - 1,
			Note: "CPU time of the template center for a further task's image (p50), over the first's; seconds for each: " + strings.Join(conversions, " ") + "; bound 0.5",
		},
		{
			Name: "host_disk_vs_unique", Value: float64(c.host) / float64(c.layer), Unit: "x", N: n,
			Note: fmt.Sprintf("the host's images (%d MB), over their distinct layers unpacked (%d MB); the store has %d MB; bound 1.4", c.host/1e6, c.layer/1e6, c.store/1e6),
		},
		{
			Name: "page_cache_vs_read", Value: float64(c.cached[0]+c.cached[1]+c.cached[2]) / float64(c.read), Unit: "x", N: 1,
			Note: fmt.Sprintf("cached pages of the first image (%d MB), its loop device (%d MB) and its mounted files (%d MB), over what a sandbox has read (%d MB); bound 1.15", c.cached[0]/1e6, c.cached[1]/1e6, c.cached[2]/1e6, c.read/1e6),
		},
		{
			Name: "fetch_vs_link", Value: first.start.Seconds() / c.plain.Seconds(), Unit: "x", N: 1,
			Note: fmt.Sprintf("a first command on an empty host (%.1f s, %d requests, %d MB, %.1f s of the cubelet's CPU), over a plain download and sync of the image of %d MB (%.1f s), at 100 MB/s with 30 ms of delay; bound 1",
				first.start.Seconds(), first.requests, first.bytes/1e6, first.hostCPU.Seconds(), c.size/1e6, c.plain.Seconds()),
		},
		{
			Name: "sibling_start_vs_first", Value: start.Seconds() / first.start.Seconds(), Unit: "x", N: n - 1,
			Note: fmt.Sprintf("a first command of a further task on that host (p50: %.2f s, %d requests, %d MB, %.2f s of the cubelet's CPU; %.2f s without a fetch), over the first task's; bound 0.15",
				start.Seconds(), median(further, func(t taskResult) int64 { return t.requests }), median(further, func(t taskResult) int64 { return t.bytes })/1e6,
				median(further, func(t taskResult) time.Duration { return t.hostCPU }).Seconds(), median(further, func(t taskResult) time.Duration { return t.restart }).Seconds()),
		},
		{
			Name: "download_share", Value: bench.Median(shares), Unit: "x", N: n,
			Note: "the fetch's share of the time from a create to the end of the task's test (p50); each: " + strings.Join(each, ", "),
		},
		memoryFigure("evaluation_role_memory", c.peak),
	}
	for i := range figures {
		figures[i].Name, figures[i].Note = prefix+figures[i].Name, setup+": "+figures[i].Note
	}
	return figures
}

func memoryFigure(name string, peakKiB map[string]int64) bench.Figure {
	mb := func(kib int64) float64 { return float64(kib) * 1024 / 1e6 }
	return bench.Figure{
		Name: name, Value: mb(slices.Max(slices.Collect(maps.Values(peakKiB)))), Unit: "MB", N: 1,
		Note: fmt.Sprintf("peak resident memory of the larger role: template center %.0f, cubelet %.0f; bound 200", mb(peakKiB["templatecenter"]), mb(peakKiB["cubelet"])),
	}
}

// large measures memory with one large image.
func large(ctx context.Context, o options) (figures []bench.Figure) {
	bench.Check(bench.Try("large", func() {
		dir := bench.TempDir(o.work)
		s, l := newImageServer(dir), writeLayer(dir, layerPlan{"data", o.largeMB * 1e6, 1})
		s.files[l.Digest] = filepath.Join(dir, strings.TrimPrefix(l.Digest, "sha256:"))
		ref := s.addImage("large", []blob{l}, []string{l.Digest})
		r := newEvaluationRig(ctx, o, "chunks", "xfs")
		j := bench.Must(r.Master.CreateTemplateFromImage(ctx, client.FromImageRequest{SourceImageRef: ref, WritableLayerSize: "64Mi"}))
		j = bench.Must(r.Master.WaitForJob(ctx, j.JobID))
		bench.Must(os.Stat(filepath.Join(r.images, j.ArtifactID+".ext4")))
		r.notePeaks()
		f := memoryFigure("templates.large_role_memory", r.peak)
		f.Note = fmt.Sprintf("one image of %d MB is converted, stored and fetched: %s", j.Artifact.Ext4SizeBytes/1e6, f.Note)
		figures = []bench.Figure{f}
	}))
	return figures
}
