// Package fakehost is a cubelet whose sandboxes are maps of files. It keeps the contract of host.proto
// for pauses, snapshots, volumes and transfers, so a real master can use it for many quick steps.
//
// Its sandboxes listen on addresses in 127.0.0.0/8, so a test needs its own network namespace.
package fakehost

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const (
	runtimeVersion = "fake"
	savedBytes     = 1 << 20
	tick           = 20 * time.Millisecond
	heartbeatTicks = 25
)

// Options configures a host.
type Options struct {
	ID, Address   string
	Master, Token string
	Dir           string // for the files of transfers
	Slots         int64  // the only resource that runs out
	Capabilities  []string
}

// Host keeps its contents from a Stop to the next Start.
type Host struct {
	hostpb.UnimplementedHostServiceServer
	o    Options
	stop func()

	mu        sync.Mutex // held during each unary call
	revision  int64
	mark      host.Mark
	quota     host.Quota        // a limit of the disk, if it has one, leaves no room for paused sandboxes
	artifacts map[string]string // SHA-256 by ID
	sandboxes map[string]*sandbox
	snapshots map[string]*snapshot
	volumes   map[string]*volume
	versions  map[string]files // of read-only volumes
	deleted   map[string]bool  // refuses installs, and mounts of volumes
	fenced    map[string]bool  // refuses creates
}

// New returns an empty host that is stopped.
func New(o Options) *Host {
	h := &Host{o: o, stop: func() {}}
	h.Wipe()
	return h
}

// Wipe erases the host's contents.
func (h *Host) Wipe() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id := range h.sandboxes {
		h.remove(id)
	}
	h.mark, h.artifacts, h.deleted, h.fenced = host.Mark{}, map[string]string{}, map[string]bool{}, map[string]bool{}
	h.sandboxes, h.snapshots, h.volumes, h.versions = map[string]*sandbox{}, map[string]*snapshot{}, map[string]*volume{}, map[string]files{}
}

// Start serves calls and sends heartbeats.
func (h *Host) Start() error {
	l, err := net.Listen("tcp", h.o.Address)
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.WaitForHandlers(true), grpc.UnaryInterceptor(h.serveUnary),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}))
	hostpb.RegisterHostServiceServer(server, h)
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	tasks.Go(func() { _ = server.Serve(l) }) // it ends at Stop
	tasks.Go(func() { h.sendHeartbeats(ctx) })
	h.stop = func() {
		cancel()
		server.Stop()
		tasks.Wait()
	}
	return nil
}

// Stop cuts all calls, as the crash of a cubelet does.
func (h *Host) Stop() { h.stop() }

func (h *Host) serveUnary(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if _, isTransition := request.(interface{ GetGeneration() int64 }); isTransition {
		defer time.Sleep(tick) // lets other calls and crashes meet the transitional state
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	response, err := handle(ctx, request)
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	return proto.Clone(response.(proto.Message)), nil // gRPC reads it after the unlock
}

func (h *Host) locked(do func() error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return do()
}

func (h *Host) sendHeartbeats(ctx context.Context) {
	master, registered := roleapi.NewHostClient(h.o.Master, h.o.Token), false
	var last roleapi.HostStatusRequest
	for n := 0; backoff.Sleep(ctx, tick) == nil; n++ {
		status := h.status()
		if !registered {
			_, err := master.RegisterWithAnswer(ctx, h.registration(status))
			registered, n = err == nil, -1
			continue
		}
		if n%heartbeatTicks != 0 && maps.Equal(status.Idle, last.Idle) && len(status.Artifacts) == len(last.Artifacts) {
			continue
		}
		answer, err := master.Exchange(ctx, host.ID(h.o.ID), status)
		registered, last = !errors.Is(err, fault.HostUnknown), status
		h.mu.Lock()
		h.mark = cmp.Or(answer.Mark, h.mark)
		h.quota = *cmp.Or(answer.Quota, &h.quota)
		h.mu.Unlock()
	}
}

func (h *Host) registration(status roleapi.HostStatusRequest) roleapi.HostRegisterRequest {
	address, drivers := netip.MustParseAddrPort(h.o.Address), []string{host.DriverRunsc}
	return roleapi.HostRegisterRequest{
		NodeID: h.o.ID, HostIP: address.Addr().String(), GRPCPort: int(address.Port()), InstanceType: "cubebox", Zone: h.o.ID, Version: "test",
		Capacity: h.capacity(), Allocatable: h.capacity(), Revision: status.Revision, HostOrigin: status.HostOrigin,
		Drivers: drivers, VolumeDrivers: drivers, DefaultDriver: host.DriverRunsc, RunscCapabilities: h.o.Capabilities,
		TemplateCache: true, EgressProxy: true, EgressForms: true,
		DriverCapabilities: map[string]host.DriverCapabilities{
			host.DriverRunsc: {SavesFiles: true, SavesMemory: true, Volumes: true, ReadOnlyVolumes: true, IdlePause: true},
		},
		Restore: &host.Restore{
			Arch: runtime.GOARCH, Runtimes: []string{runtimeVersion}, Guests: true, Areas: true,
			Saves: map[string]host.Needs{host.DriverRunsc: {Arch: runtime.GOARCH, Runtime: runtimeVersion}},
		},
	}
}

func (h *Host) status() roleapi.HostStatusRequest {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.revision++
	r := roleapi.HostStatusRequest{
		Ready: true, Revision: h.revision, Allocated: h.used(), Sandboxes: int(h.used().Slots), Artifacts: slices.Collect(maps.Keys(h.artifacts)),
		HostOrigin: roleapi.HostOrigin{Machine: host.Machine(h.o.ID + "/boot"), Mark: h.mark, HasData: len(h.artifacts) > 0}, Idle: map[string]int64{},
		Sleepers: h.sleepers(), Disk: h.o.ID, Allocatable: new(h.allocatable()), QuotaRevision: h.quota.Revision,
	}
	for id, s := range h.sandboxes {
		if s.idle() {
			r.Idle[id] = s.Info.GetGeneration()
		}
	}
	return r
}

func (h *Host) capacity() host.Resources {
	return host.Resources{MilliCPU: 64_000, MemBytes: 64 << 30, DiskBytes: 1 << 40, Slots: h.o.Slots}
}

func (h *Host) allocatable() host.Resources {
	r, _ := h.quota.Apply(h.capacity(), 0)
	return r
}

func (h *Host) sleepers() (all host.Sleepers) {
	for _, s := range h.sandboxes {
		if !s.running() {
			all.Bytes, all.WakeRoom = all.Bytes+savedBytes, max(all.WakeRoom, s.Info.GetResources().GetDiskBytes()-savedBytes)
		}
	}
	if h.quota.DiskBytes != nil {
		all.Excess = all.Bytes
	}
	return all
}

func (h *Host) used() (sum host.Resources) {
	for _, s := range h.sandboxes {
		r := s.Info.GetResources()
		if s.running() {
			sum = sum.Add(host.Resources{MilliCPU: r.GetMilliCpu(), MemBytes: r.GetMemBytes(), DiskBytes: r.GetDiskBytes(), Slots: 1})
		} else {
			sum.DiskBytes += savedBytes
		}
	}
	return sum
}

func (h *Host) usage() *hostpb.HostTruth {
	message := func(r host.Resources) *hostpb.Resources {
		return &hostpb.Resources{MilliCpu: r.MilliCPU, MemBytes: r.MemBytes, DiskBytes: r.DiskBytes, Slots: r.Slots}
	}
	h.revision++
	s := h.sleepers()
	return &hostpb.HostTruth{
		Revision: h.revision, Allocated: message(h.used()), Allocatable: message(h.allocatable()), Sandboxes: int32(h.used().Slots),
		Sleepers: &hostpb.Sleepers{WakeRoom: s.WakeRoom, Bytes: s.Bytes, Excess: s.Excess},
	}
}

func (h *Host) admit() error {
	if h.used().Slots >= h.o.Slots {
		return serve.WithHostUsage(fault.New(fault.InsufficientCapacity, "host %s has no free slot", h.o.ID), h.usage())
	}
	return nil
}

// EnsureArtifact records an artifact without downloading it.
func (h *Host) EnsureArtifact(_ context.Context, r *hostpb.EnsureArtifactRequest) (*hostpb.EnsureArtifactResponse, error) {
	h.artifacts[r.GetArtifactId()] = r.GetSha256()
	return &hostpb.EnsureArtifactResponse{}, nil
}

// RemoveArtifact forgets an artifact.
func (h *Host) RemoveArtifact(_ context.Context, r *hostpb.RemoveArtifactRequest) (*hostpb.RemoveArtifactResponse, error) {
	delete(h.artifacts, r.GetArtifactId())
	return &hostpb.RemoveArtifactResponse{}, nil
}
