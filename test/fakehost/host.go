// Package fakehost is a cubelet whose sandboxes are maps of files. It keeps the contract of host.proto over real gRPC
// and HTTP, and package room decides what fits on its disk, as on a real host. It knows only what came over the wire.
//
// The master's tests, test/combined and the fleets of test/cubelets all use it.
package fakehost

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/changelog"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// DiskRule says how a host treats the disk space of paused sandboxes.
type DiskRule int

const (
	// ReservesWholeDisks keeps the whole disk of each paused sandbox. Nothing is evicted.
	ReservesWholeDisks DiskRule = iota
	// AwaitsEvictions keeps only what they have saved, and lets a call that needs that space wait for the master's evictions.
	AwaitsEvictions
)

// Options configures a host.
type Options struct {
	ID       host.ID
	Token    config.Secret
	DiskRule DiskRule
	// OwnDisk makes Capacity.DiskBytes the size of the host's disk, so that the reserves come out of it. Otherwise it is
	// a quota on a disk that never fills.
	OwnDisk bool
	// Guests gives each running sandbox a web server, and reports it as idle when nothing uses it. The servers
	// listen on addresses in 127.0.0.0/8, so the test needs its own network namespace.
	Guests bool
	Dir    string // for the files of transfers
	// Intercept, if set, sees each unary call outside the host's lock. It can delay or refuse it, or lose its response.
	Intercept grpc.UnaryServerInterceptor
}

// Host keeps its contents while it is stopped.
type Host struct {
	hostpb.UnimplementedHostServiceServer
	o     Options
	early wake.Signal // asks for a heartbeat
	stop  func()

	// The lock guards all that follows, and is held during each unary call. A test may read the exported fields under
	// it, and change them in Edit.
	sync.Mutex
	Capacity  host.Resources
	Origin    roleapi.HostOrigin
	Revision  int64
	Artifacts map[string]bool
	Sandboxes map[string]*Sandbox
	Snapshots map[string]*Snapshot
	Volumes   map[string]*Volume // nil on a host that is too old to know volumes, and to fence creates
	NoMemory  bool               // its driver cannot save memory

	quota         host.Quota
	reserved      host.Resources // the sum of the sandboxes' shares
	most          host.Resources // the highest that reserved has been
	waiting       []*lack
	checksums     map[string]string // of the artifacts
	knownDigest   string            // of the artifacts that the masters know
	versions      map[string]files  // of read-only volumes
	deleted       map[string]bool   // refuses installs, and mounts of volumes
	fenced        map[string]bool   // refuses creates
	markedIdle    map[string]chan struct{}
	changes       changelog.Log
	sweeps, lists int // see Asked
}

// New returns an empty host that is stopped.
func New(o Options, capacity host.Resources) *Host {
	h := &Host{o: o, early: wake.New(), stop: func() {}, Capacity: capacity}
	h.Wipe()
	return h
}

// Wipe erases the host's contents.
func (h *Host) Wipe() {
	h.Lock()
	defer h.Unlock()
	for id := range h.Sandboxes {
		h.remove(id)
	}
	h.Origin.Mark = host.Mark{}
	h.Artifacts = map[string]bool{}
	h.Sandboxes = map[string]*Sandbox{}
	h.Snapshots = map[string]*Snapshot{}
	h.Volumes = map[string]*Volume{}
	h.checksums = map[string]string{}
	h.versions = map[string]files{}
	h.deleted = map[string]bool{}
	h.fenced = map[string]bool{}
	h.markedIdle = map[string]chan struct{}{}
}

// Edit lets a test change the exported fields behind the masters' backs. ListChanges does not report such a change.
func (h *Host) Edit(change func()) {
	h.Lock()
	defer h.Unlock()
	change()
	h.reserved = host.Resources{}
	for _, s := range h.Sandboxes {
		s.counted = s.share()
		h.reserved = h.reserved.Add(s.counted)
	}
}

// NewServer returns a server that requires the host's token. service is h, or a type that embeds it to replace some calls.
func (h *Host) NewServer(service hostpb.HostServiceServer) *grpc.Server {
	unary := []grpc.UnaryServerInterceptor{auth.UnaryServer(h.o.Token, false)}
	if h.o.Intercept != nil {
		unary = append(unary, h.o.Intercept)
	}
	server := grpc.NewServer(
		grpc.WaitForHandlers(h.o.Guests), // After Stop, no transfer still writes to Dir.
		grpc.ChainUnaryInterceptor(append(unary, h.serveUnary)...), grpc.StreamInterceptor(auth.StreamServer(h.o.Token, false)),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}))
	hostpb.RegisterHostServiceServer(server, service)
	return server
}

func (h *Host) serveUnary(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	h.Lock()
	defer h.Unlock()
	var response any
	err := h.awaitEvictions(ctx, func() (err error) {
		response, err = handle(ctx, request)
		return err
	})
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	return proto.Clone(response.(proto.Message)), nil // gRPC reads it after the unlock
}

// Start serves calls on l, which is on the loopback address, and sends heartbeats, until Stop. It returns the error of
// its first registration or heartbeat, but keeps trying.
func (h *Host) Start(l net.Listener, r Reporting) error {
	h.Lock()
	h.changes = changelog.Log{} // The cursors of the last process are no longer valid.
	h.Unlock()
	server := h.NewServer(h)
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	h.stop = func() {
		cancel()
		server.Stop()
		tasks.Wait()
	}
	tasks.Go(func() { _ = server.Serve(l) }) // It ends at Stop.
	r.port = l.Addr().(*net.TCPAddr).Port
	err := h.introduce(ctx, r, r.Master(0))
	tasks.Go(func() { h.keepReporting(ctx, r, err == nil) })
	return err
}

// Stop cuts all calls, as the crash of a cubelet does.
func (h *Host) Stop() { h.stop() }

func (h *Host) locked(do func() error) error {
	h.Lock()
	defer h.Unlock()
	return do()
}

// EnsureArtifact records an artifact without downloading it.
func (h *Host) EnsureArtifact(_ context.Context, r *hostpb.EnsureArtifactRequest) (*hostpb.EnsureArtifactResponse, error) {
	id := r.GetArtifactId()
	h.Artifacts[id] = true
	h.checksums[id] = r.GetSha256()
	h.early.Fire()
	return &hostpb.EnsureArtifactResponse{}, nil
}

// RemoveArtifact forgets an artifact, unless a sandbox uses it.
func (h *Host) RemoveArtifact(_ context.Context, r *hostpb.RemoveArtifactRequest) (*hostpb.RemoveArtifactResponse, error) {
	for id, s := range h.Sandboxes {
		if s.GetArtifactId() == r.GetArtifactId() {
			return nil, fault.New(fault.TemplateInUse, "sandbox %s", id)
		}
	}
	delete(h.Artifacts, r.GetArtifactId())
	h.early.Fire()
	return &hostpb.RemoveArtifactResponse{}, nil
}
