package main

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

const (
	linkBytesPerSecond = 100e6
	linkDelay          = 30 * time.Millisecond
	linkBurst          = 10 * time.Millisecond // what its buffers make up for
)

// link delays each request, and limits the speed of all responses together.
type link struct {
	requests, bytes atomic.Int64

	mu   sync.Mutex
	free time.Time // when it has sent what it was given
}

func (l *link) serve(next http.Handler) (url string) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if l.requests.Add(1); backoff.Sleep(r.Context(), linkDelay) == nil {
			next.ServeHTTP(linkWriter{w, l, r}, r)
		}
	}))
	bench.Cleanup(func() error { s.Close(); return nil })
	return s.URL
}

type linkWriter struct {
	http.ResponseWriter
	link    *link
	request *http.Request
}

func (w linkWriter) Write(b []byte) (int, error) {
	l := w.link
	l.bytes.Add(int64(len(b)))
	l.mu.Lock()
	if idle := time.Now().Add(-linkBurst); l.free.Before(idle) {
		l.free = idle
	}
	l.free = l.free.Add(time.Duration(float64(len(b)) / linkBytesPerSecond * float64(time.Second)))
	wait := time.Until(l.free)
	l.mu.Unlock()
	if wait > 0 {
		_ = backoff.Sleep(w.request.Context(), wait) // after a cancel, the write fails
	}
	return w.ResponseWriter.Write(b)
}

// evaluationRig is a master, a template center and a host, with an S3 store behind a link.
type evaluationRig struct {
	*cluster.Cluster
	link   link
	s3     service.S3Config
	images string           // the host's directory
	peak   map[string]int64 // resident KiB by role
}

// newEvaluationRig puts the host's images on a file system of that kind, or for "" on that of o.work.
func newEvaluationRig(ctx context.Context, o options, layout, disk string) *evaluationRig {
	dir := bench.TempDir(o.work)
	tb, finish := cluster.NewTB(ctx)
	bench.Cleanup(finish)
	r := &evaluationRig{s3: service.S3(tb), images: filepath.Join(dir, "data", "cubelet", "images"), peak: map[string]int64{}}
	proxy := httputil.NewSingleHostReverseProxy(bench.Must(url.Parse(r.s3.Endpoint)))
	proxy.Transport = &http.Transport{DisableKeepAlives: true, ReadBufferSize: 256 << 10} // the server may close a connection after an error
	r.s3.Endpoint = r.link.serve(proxy)
	if disk != "" {
		service.MountDisk(tb, r.images, disk, 64<<30)
	}
	r.Cluster = cluster.Prepare(tb, cluster.Options{Roles: cluster.SandboxRoles, Defaults: true, Bin: o.bin, Dir: dir, Env: append(r.s3.Env(),
		"PADDOCK_ARTIFACT_LAYOUT="+layout, "PADDOCK_ENCRYPTION_KEY="+strings.Repeat("12", 32), "PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_LOG_LEVEL=warn", "PADDOCK_HOST_STALE_AFTER=1m",
	)})
	r.Up()
	return r
}

// convert makes an on-demand template, and returns its artifact and the CPU time of the template center.
func (r *evaluationRig) convert(ctx context.Context, name, ref string) (artifact string, cpu time.Duration) {
	before := r.cpu("templatecenter")
	j := bench.Must(r.Master.CreateTemplateFromImage(ctx, client.FromImageRequest{SourceImageRef: ref, Alias: name, WritableLayerSize: "256Mi", Distribution: client.DistributionOnDemand}))
	j = bench.Must(r.Master.WaitForJob(ctx, j.JobID))
	return j.ArtifactID, r.cpu("templatecenter") - before
}

func (r *evaluationRig) cpu(role string) time.Duration {
	var t unix.Timespec
	bench.Check(unix.ClockGettime(int32(^r.Process(role).PID<<3|2), &t)) // as clock_getcpuclockid computes it
	return time.Duration(t.Nano())
}

func (r *evaluationRig) notePeaks() {
	for _, role := range []string{"templatecenter", "cubelet"} {
		r.peak[role] = max(r.peak[role], bench.Must(bench.PeakKiB(r.Process(role).PID)))
	}
}

// emptyHost restarts the cubelet without the images that it fetched to validate their templates.
func (r *evaluationRig) emptyHost() {
	r.notePeaks()
	r.Stop("cubelet")
	for _, path := range bench.Must(filepath.Glob(filepath.Join(r.images, "*"))) {
		bench.Check(os.Remove(path))
	}
	r.Launch("cubelet")
	r.WaitReady()
	bench.Settle(r.images)
	bench.Settle(r.Dir)
}

// start returns a new sandbox, and the time until its first command has ended.
func (r *evaluationRig) start(ctx context.Context, task taskImage) (id string, took time.Duration) {
	began := time.Now()
	id = bench.Must(r.Master.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: task.name})).SandboxID
	if name := r.shell(ctx, id, "cat name"); name != task.name {
		bench.Check(fmt.Errorf("the sandbox of %s has the files of %q", task.name, name))
	}
	return id, time.Since(began)
}

func (r *evaluationRig) shell(ctx context.Context, id, script string) string {
	var out strings.Builder
	code := bench.Must(r.Master.Exec(ctx, client.ExecRequest{SandboxID: id, Command: []string{"sh", "-c", "cd /task && { " + script + "; } 2>&1"}}, &out, io.Discard)).Code
	if code != 0 {
		bench.Check(fmt.Errorf("%s: exit status %d: %s", script, code, out.String()))
	}
	return out.String()
}

// plainDownload times the download of a file over the link, to the disk of the images, with a sync.
func (r *evaluationRig) plainDownload(ctx context.Context, file string) time.Duration {
	from := r.link.serve(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) { http.ServeFile(w, req, file) }))
	source := bench.Must(os.Open(file))
	defer source.Close()
	bench.Must(io.Copy(io.Discard, source)) // so that the server needs no disk
	f := bench.Must(os.CreateTemp(r.images, "plain-"))
	defer f.Close()
	began := time.Now()
	resp, err := http.DefaultClient.Do(bench.Must(http.NewRequestWithContext(ctx, http.MethodGet, from, nil)))
	bench.Check(err)
	defer resp.Body.Close()
	bench.Must(io.Copy(f, resp.Body))
	bench.Check(f.Sync())
	took := time.Since(began)
	bench.Check(os.Remove(f.Name()))
	return took
}

// usedBytes returns the space that is in use on the file system of dir.
func usedBytes(dir string) int64 {
	var s unix.Statfs_t
	bench.Settle(dir)
	bench.Check(unix.Statfs(dir, &s))
	return int64(s.Blocks-s.Bfree) * s.Bsize
}

// sumFiles adds up a measure of the regular files below dir.
func sumFiles(dir string, measure func(path string) int64) (sum int64) {
	bench.Check(filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			sum += measure(path)
		}
		return err
	}))
	return sum
}

func allocatedBytes(path string) int64 {
	var s unix.Stat_t
	bench.Check(unix.Stat(path, &s))
	return s.Blocks * 512
}

// cachedBytes returns how much of a file or a block device is in the page cache.
func cachedBytes(path string) (n int64) {
	f := bench.Must(os.Open(path))
	defer f.Close()
	size, page := int(bench.Must(f.Seek(0, io.SeekEnd))), os.Getpagesize()
	if size == 0 {
		return 0
	}
	mapped := bench.Must(unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED))
	pages := make([]byte, (size+page-1)/page)
	if _, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(size), uintptr(unsafe.Pointer(&pages[0]))); errno != 0 {
		bench.Check(errno)
	}
	bench.Check(unix.Munmap(mapped))
	for _, state := range pages {
		n += int64(state&1) * int64(page)
	}
	return n
}

// mountOf returns the loop device and the mount point of an artifact that a sandbox uses.
func mountOf(artifact string) (device, dir string) {
	for line := range strings.Lines(string(bench.Must(os.ReadFile("/proc/self/mounts")))) {
		if fields := strings.Fields(line); filepath.Base(fields[1]) == artifact {
			return fields[0], fields[1]
		}
	}
	bench.Check(fmt.Errorf("artifact %s is not mounted", artifact))
	return "", ""
}
