package main

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	stdlog "log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

func taskName(n int) string { return fmt.Sprint("task-", n) }

// pushTasks starts a registry with n images, each of which adds a file to BusyBox, and returns their references.
func pushTasks(ctx context.Context, n int) (refs []string) {
	s := httptest.NewServer(registry.New(registry.Logger(stdlog.New(io.Discard, "", 0))))
	bench.Cleanup(func() error { s.Close(); return nil })
	base := fileLayer("busybox", bench.Must(os.ReadFile(bench.Must(service.Program("busybox")))))
	scratch := bench.Must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}}))
	for i := range n {
		ref := strings.TrimPrefix(s.URL, "http://") + "/tasks:" + taskName(i)
		image := bench.Must(mutate.AppendLayers(scratch, base, fileLayer("task", []byte(taskName(i)))))
		bench.Check(remote.Write(bench.Must(name.ParseReference(ref)), image, remote.WithContext(ctx)))
		refs = append(refs, ref)
	}
	return refs
}

func fileLayer(path string, data []byte) v1.Layer {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	bench.Check(w.WriteHeader(&tar.Header{Name: path, Mode: 0o755, Size: int64(len(data))}))
	bench.Must(w.Write(data))
	bench.Check(w.Close())
	return static.NewLayer(b.Bytes(), types.OCIUncompressedLayer)
}

// installation is a master, a template center and a cubelet, each in its own process.
type installation struct {
	*cluster.Cluster
	templates int
	images    int

	mu        sync.Mutex
	peakCache int64
}

func newInstallation(ctx context.Context, o options) *installation {
	dir := bench.TempDir(o.work)
	tb, finish := cluster.NewTB(ctx)
	bench.Cleanup(finish)
	c := cluster.Prepare(tb, cluster.Options{Roles: cluster.SandboxRoles, Defaults: true, Bin: o.bin, Dir: dir, Env: []string{
		fmt.Sprint("PADDOCK_TEMPLATE_CACHE_MIB=", catalogCacheMiB), "PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_LOG_LEVEL=warn", "PADDOCK_HOST_STALE_AFTER=1m",
	}})
	c.Up()
	return &installation{Cluster: c}
}

// build makes perImage on-demand templates of each image.
func (in *installation) build(ctx context.Context, images []string, perImage int) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(4)
	for i, ref := range images {
		group.Go(func() error {
			j, err := in.Master.CreateTemplateFromImage(ctx, client.FromImageRequest{SourceImageRef: ref, Alias: taskName(i), WritableLayerSize: "64Mi", Distribution: client.DistributionOnDemand})
			if err == nil {
				j, err = in.Master.WaitForJob(ctx, j.JobID)
			}
			for n := 1; n < perImage && err == nil; n++ {
				_, err = in.Master.CreateTemplate(ctx, client.TemplateCreateRequest{
					Alias: fmt.Sprintf("%s-%d", taskName(i), n), Distribution: client.DistributionOnDemand,
					Containers: []client.TemplateContainer{{Image: client.ContainerImage{Image: j.ArtifactID, WritableLayerSize: "64Mi"}}},
				})
			}
			in.sampleCache()
			return err
		})
	}
	bench.Check(group.Wait())
	in.images, in.templates = len(images), len(images)*perImage
}

// sampleCache measures the files of the host's images, including downloads in progress.
func (in *installation) sampleCache() {
	files, _ := filepath.Glob(filepath.Join(in.DataDir, "cubelet", "images", "*.ext4*")) // the pattern is valid
	var size int64
	for _, path := range files {
		var s syscall.Stat_t
		if syscall.Stat(path, &s) == nil { // it may have been evicted since
			size += s.Blocks * 512
		}
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.peakCache = max(in.peakCache, size)
}
