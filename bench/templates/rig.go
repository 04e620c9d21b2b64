package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/bench/workload"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
)

const (
	apiKey    = "e2b_0123456789abcdef0123456789abcdef01234567"
	roleToken = "shared by master and centre"
	hostToken = "shared by master and hosts"
	readyTime = 5 * time.Minute // of one job
)

// rig is everything but the hosts' runtimes.
type rig struct {
	dir string
	cfg config.Config
	api *client.Client
	ref string // of the image, without its tag
	run sync.WaitGroup

	centre   *prometheus.Registry
	hosts    map[string]*benchHost
	artifact string // of version 1
	image    string // version 1 in the store
	size     int64
}

func newRig(ctx context.Context, o options) *rig {
	dir := bench.TempDir(o.work)
	r := &rig{dir: dir, hosts: map[string]*benchHost{}, centre: telemetry.NewRegistry()}
	r.openRegistry(ctx, o)

	// The settings need the addresses, and the handlers need the settings.
	front, centre := httptest.NewUnstartedServer(nil), httptest.NewUnstartedServer(nil)
	frontURL, centreURL := "http://"+front.Listener.Addr().String(), "http://"+centre.Listener.Addr().String()
	bench.Cleanup(func() error { front.Close(); centre.Close(); return nil })
	c := config.Default()
	c.DataDir = dir
	c.Auth = config.Auth{APIKey: apiKey, CallbackToken: roleToken, HostToken: hostToken}
	c.Master.Addr, c.Master.DownloadBaseURL, c.Master.TemplateCenterAddr = frontURL, centreURL, centreURL // as on one machine
	c.Cubelet.HeartbeatInterval, c.Master.HostStaleAfter = 500*time.Millisecond, 5*time.Second
	c.TemplateCenter.WorkDir, c.TemplateCenter.CacheDir, c.ArtifactStore.Dir = filepath.Join(dir, "work"), filepath.Join(dir, "layers"), filepath.Join(dir, "artifacts")
	c.TemplateCenter.GuestBinary = bench.Must(filepath.Abs(filepath.Join(o.bin, "paddock-guest")))
	r.cfg, r.api = c, client.New(frontURL, apiKey)

	db := workload.Store(ctx, "sqlite:"+filepath.Join(dir, "paddock.db"))
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	m := bench.Must(master.New(master.Deps{Config: c, Store: db, Log: log, Metrics: telemetry.NewRegistry()}))
	tc := bench.Must(templatecenter.Open(templatecenter.Deps{Config: c, Store: db, Log: log, Metrics: r.centre}))
	front.Config.Handler, centre.Config.Handler = m.Handler(), tc.Handler()
	front.Start()
	centre.Start()

	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	failed := make(chan error, 2)
	r.run.Go(func() { failed <- m.Run(running) })
	r.run.Go(func() { failed <- tc.Run(running) })
	bench.Cleanup(func() error {
		for _, h := range r.hosts {
			h.end()
		}
		stop()
		r.run.Wait()
		return errors.Join(<-failed, <-failed)
	})
	return r
}

// openRegistry makes the images and a registry that has them.
func (r *rig) openRegistry(ctx context.Context, o options) {
	blobs := filepath.Join(r.dir, "registry")
	manifests := makeImages(blobs, o.imageMiB*mib)
	s := httptest.NewServer(registry.New(registry.Logger(stdlog.New(io.Discard, "", 0)), registry.WithBlobHandler(registry.NewDiskBlobHandler(blobs))))
	bench.Cleanup(func() error { s.Close(); return nil })
	r.ref = strings.TrimPrefix(s.URL, "http://") + "/bench"
	for i, b := range manifests {
		q := bench.Must(http.NewRequestWithContext(ctx, http.MethodPut, fmt.Sprintf("%s/v2/bench/manifests/v%d", s.URL, i+1), bytes.NewReader(b)))
		q.Header.Set("Content-Type", manifestType)
		answer, err := http.DefaultClient.Do(q)
		bench.Check(err)
		bench.Check(answer.Body.Close())
		if answer.StatusCode != http.StatusCreated {
			bench.Check(fmt.Errorf("registry: HTTP %d", answer.StatusCode))
		}
	}
}

// benchHost is a host without a runtime: its store of images, its gRPC face and
// its reports.
type benchHost struct {
	hostpb.UnimplementedHostServiceServer
	name   string
	dir    string
	store  *images.Store
	server *grpc.Server
	port   int
	wire   atomic.Int64
	took   atomic.Int64 // the last call, in nanoseconds
	gone   context.CancelFunc
}

func (h *benchHost) EnsureArtifact(ctx context.Context, q *hostpb.EnsureArtifactRequest) (*hostpb.EnsureArtifactResponse, error) {
	began := time.Now()
	got, err := h.store.Ensure(ctx, q)
	h.took.Store(int64(time.Since(began)))
	h.wire.Add(got.Wire)
	return &hostpb.EnsureArtifactResponse{FetchedBytes: got.Wire, PeerBytes: got.Peers, LocalBytes: got.Local}, serve.GRPCError(err)
}

func (h *benchHost) ReadArtifact(q *hostpb.ReadArtifactRequest, s hostpb.HostService_ReadArtifactServer) error {
	return serve.GRPCError(h.store.Read(q, func(b []byte) error { return s.Send(&hostpb.ReadArtifactResponse{Data: b}) }))
}

func (h *benchHost) RemoveArtifact(_ context.Context, q *hostpb.RemoveArtifactRequest) (*hostpb.RemoveArtifactResponse, error) {
	return &hostpb.RemoveArtifactResponse{}, serve.GRPCError(h.store.Remove(q.GetArtifactId()))
}

func (h *benchHost) ListSandboxes(context.Context, *hostpb.ListSandboxesRequest) (*hostpb.ListSandboxesResponse, error) {
	return &hostpb.ListSandboxesResponse{}, nil
}

func (h *benchHost) ListChanges(context.Context, *hostpb.ListChangesRequest) (*hostpb.ListChangesResponse, error) {
	return &hostpb.ListChangesResponse{}, nil
}

func (h *benchHost) ListSnapshots(context.Context, *hostpb.ListSnapshotsRequest) (*hostpb.ListSnapshotsResponse, error) {
	return &hostpb.ListSnapshotsResponse{}, nil
}

// host starts a host that has nothing.
func (r *rig) host(name string) *benchHost {
	h := &benchHost{name: name, dir: filepath.Join(r.dir, name)}
	l := bench.Must(net.Listen("tcp", "127.0.0.1:0"))
	bench.Check(os.Mkdir(h.dir, 0o700))
	h.port = l.Addr().(*net.TCPAddr).Port // it listens on TCP
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	h.store = images.New(images.Options{Dir: h.dir, Log: log, Token: hostToken})
	h.server = serve.NewGRPC("bench", log, prometheus.NewRegistry(),
		grpc.ChainUnaryInterceptor(auth.UnaryServer(hostToken, false)), grpc.ChainStreamInterceptor(auth.StreamServer(hostToken, false)))
	hostpb.RegisterHostServiceServer(h.server, h)
	ctx, gone := context.WithCancel(context.Background())
	h.gone = gone
	r.hosts[name] = h
	r.run.Go(func() { _ = h.server.Serve(l) }) // until Stop
	r.run.Go(func() { r.beat(ctx, h) })
	return h
}

// beat reports until the host is gone.
func (r *rig) beat(ctx context.Context, h *benchHost) {
	tell := roleapi.NewHostClient(r.cfg.Master.Addr, hostToken)
	room := host.Resources{MilliCPU: 1000, MemBytes: 1 << 30, DiskBytes: 1 << 40, Slots: 1}
	registered := false
	tick := time.NewTicker(r.cfg.Cubelet.HeartbeatInterval)
	defer tick.Stop()
	for {
		if !registered {
			registered = tell.Register(ctx, roleapi.HostRegisterRequest{NodeID: h.name, HostIP: "127.0.0.1", GRPCPort: h.port, InstanceType: r.cfg.Cubelet.InstanceType, Capacity: room, Allocatable: room}) == nil
		}
		if ids, err := h.store.List(); err == nil && registered {
			registered = tell.Report(ctx, host.ID(h.name), roleapi.HostStatusRequest{Ready: true, Artifacts: ids}) == nil
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// await waits until the master counts with a host.
func (r *rig) await(ctx context.Context, h *benchHost) {
	until(ctx, "host "+h.name, func() bool {
		shown, err := r.api.GetHost(ctx, h.name)
		return err == nil && shown.Health == string(host.Healthy)
	})
}

func (h *benchHost) end() {
	h.gone()
	h.server.Stop()
	h.store.Wait()
}

// drop takes a host and its files away for ever.
func (r *rig) drop(ctx context.Context, h *benchHost) {
	h.end()
	delete(r.hosts, h.name)
	until(ctx, "the end of host "+h.name, func() bool {
		err := r.api.RemoveHost(ctx, h.name, true)
		bench.Check(ignore.Error(err, fault.StateConflict)) // it was heard of a moment ago
		return err == nil
	})
	bench.Check(os.RemoveAll(h.dir))
}

// ready makes a template of a version of the image and waits until it is ready
// on the hosts.
func (r *rig) ready(ctx context.Context, version int, on ...*benchHost) {
	var scope []string
	for _, h := range on {
		r.await(ctx, h)
		scope = append(scope, h.name)
	}
	j := bench.Must(r.api.CreateTemplateFromImage(ctx, client.FromImageRequest{SourceImageRef: fmt.Sprintf("%s:v%d", r.ref, version), WritableLayerSize: "64Mi", DistributionScope: scope}))
	until(ctx, "template", func() bool {
		if j = bench.Must(r.api.GetJob(ctx, j.JobID)); j.Status == client.StatusFailed {
			bench.Check(errors.New(j.ErrorMessage))
		}
		return j.Status == client.StatusReady
	})
	if j.ReadyNodeCount != len(on) {
		bench.Check(fmt.Errorf("%d of %d hosts are ready", j.ReadyNodeCount, len(on)))
	}
	if version == 1 {
		r.artifact, r.size = j.ArtifactID, j.Artifact.Ext4SizeBytes
	}
}

func until(ctx context.Context, what string, ok func() bool) {
	ctx, cancel := context.WithTimeout(ctx, readyTime)
	defer cancel()
	tick := time.Tick(10 * time.Millisecond) // a sleep would add the time of ok to the interval
	for !ok() {
		select {
		case <-tick:
		case <-ctx.Done():
			bench.Check(fmt.Errorf("waiting for %s: %w", what, ctx.Err()))
		}
	}
}

// served returns the bytes that the template centre has sent to hosts.
func (r *rig) served() (float64, error) {
	for _, family := range bench.Must(r.centre.Gather()) {
		if family.GetName() != "paddock_artifact_bytes_total" {
			continue
		}
		for _, m := range family.GetMetric() {
			if m.GetLabel()[0].GetValue() == "served" {
				return m.GetCounter().GetValue(), nil
			}
		}
	}
	return 0, errors.New("the template center has no counter of bytes served")
}
