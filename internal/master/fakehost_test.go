package master_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

// fakeHost is a cubelet without a runtime: it admits against its own room,
// downloads artifacts over real HTTP, and serves real gRPC.
type fakeHost struct {
	hostpb.UnimplementedHostServiceServer
	t      *testing.T
	id     host.ID
	port   int
	server *grpc.Server
	socket *os.File     // holds the port until the test ends, so that no other test gets it
	mute   net.Listener // hangs up on callers while the host is away
	tell   *roleapi.HostClient

	mu        sync.Mutex
	drivers   []string
	room      host.Resources
	zone      string // when it registers
	artifacts map[string]bool
	boxes     map[string]*hostpb.Sandbox
	files     map[string][]byte
	calls     map[string]int // how often each call came
	signals   chan int32     // to the program that sleeps; nil: none does
	created   []*hostpb.CreateSandboxRequest
	revision  int64 // counts what it admitted and let go, and its reports
	life      fakeLife
	most      host.Resources // the most that it ever held at once
	ensured   []*hostpb.EnsureArtifactRequest

	origin         roleapi.HostOrigin // zero on a host that predates it
	templateCache  bool
	defaultDriver  string
	volumeDrivers  []string
	vmCapabilities []string
	abilities      map[string]host.DriverCapabilities
	egressForms    bool
	egressProxy    bool
	secrets        sync.Map // by sandbox ID
	capabilities   []string
	volumes        map[string]int64 // sizes by ID; nil on a host that predates volumes
	fenced         []string         // sandboxes whose creates it rejects

	// Knobs.
	ensure  func(ctx context.Context) error    // before an artifact is fetched
	fetched func()                             // after it
	create  func(ctx context.Context) error    // before a sandbox is made
	made    func() error                       // after it, before the answer
	refuse  func(id string, cpu int64) error   // before a sandbox is made, by what is asked for
	removal func() error                       // before an artifact or a sandbox is removed
	report  func(q *roleapi.HostStatusRequest) // what it says of itself
	holdOn  func(ctx context.Context)          // before an artifact is removed, without holding up the rest

	telling sync.Mutex // held while a report is on its way
	silent  bool       // sends no reports
}

var plenty = host.Resources{MilliCPU: 64_000, MemBytes: 64 << 30, DiskBytes: 1 << 40, Slots: 100}

// host starts a host that reports to the master until the test ends.
func (r *rig) host(i int, room host.Resources, drivers ...string) *fakeHost {
	r.t.Helper()
	return r.hostWith(i, func(h *fakeHost) { h.room, h.drivers = room, drivers })
}

// hostWith is host with knobs that are turned before the master knows of it: a
// repair may come to a host at once.
func (r *rig) hostWith(i int, turn func(*fakeHost)) *fakeHost {
	r.t.Helper()
	h := &fakeHost{
		t: r.t, id: hostID(i), room: plenty, tell: roleapi.NewHostClient(r.front.URL, hostToken),
		artifacts: map[string]bool{}, boxes: map[string]*hostpb.Sandbox{}, files: map[string][]byte{}, calls: map[string]int{}, life: newFakeLife(),
	}
	turn(h)
	h.listen()
	r.t.Cleanup(func() { h.server.Stop() })
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); h.beat(ctx) }()
	r.t.Cleanup(func() { cancel(); <-ended })
	testkit.Eventually(r.t, "host "+string(h.id)+" is healthy", func() bool {
		shown, err := r.api.GetHost(r.t.Context(), string(h.id))
		return err == nil && shown.Health == string(host.Healthy)
	})
	h.speak() // waits for the answer to that report: the row is there before the scheduler knows
	return h
}

// listen serves on a new port.
func (h *fakeHost) listen() {
	h.t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(h.t, err)
	socket, err := l.File()
	must(h.t, err)
	h.t.Cleanup(func() { _ = socket.Close() })
	h.socket, h.port = socket, l.Addr().(*net.TCPAddr).Port // it listens on TCP
	h.serve(l)
}

func (h *fakeHost) serve(l net.Listener) {
	s := grpc.NewServer(grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}), grpc.ChainUnaryInterceptor(auth.UnaryServer(hostToken, false), h.recordSecrets), grpc.ChainStreamInterceptor(auth.StreamServer(hostToken, false)))
	hostpb.RegisterHostServiceServer(s, h)
	h.server = s
	go func() { _ = s.Serve(l) }()
}

// away takes the host off the network: it hangs up on every caller.
func (h *fakeHost) away() {
	h.t.Helper()
	h.server.Stop()
	var err error
	h.mute, err = net.FileListener(h.socket)
	must(h.t, err)
	go func(l net.Listener) {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_ = c.Close()
		}
	}(h.mute)
	h.t.Cleanup(func() {
		if h.mute != nil {
			_ = h.mute.Close() // nothing follows
		}
	})
}

// inZones has hosts registered anew with their zones.
func (r *rig) inZones(hosts []*fakeHost, zone func(*fakeHost) string) {
	r.t.Helper()
	for _, h := range hosts {
		h.hush()
		h.set(func(h *fakeHost) { h.zone = zone(h) })
		must(r.t, h.register(r.t.Context()))
		must(r.t, h.say(r.t.Context()))
		h.speak()
	}
}

// back brings it back where it was.
func (h *fakeHost) back() {
	h.t.Helper()
	if h.mute != nil {
		must(h.t, h.mute.Close())
		h.mute = nil
	}
	l, err := net.FileListener(h.socket)
	must(h.t, err)
	h.serve(l)
}

func (h *fakeHost) address() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(h.port)) }

// set turns knobs.
func (h *fakeHost) set(turn func(*fakeHost)) {
	fallBehind()
	h.locked(turn)
}

// locked is set for the host's own calls, which do not fall behind.
func (h *fakeHost) locked(do func(*fakeHost)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	do(h)
}

// hush ends the reports; none is on its way when it returns.
func (h *fakeHost) hush() {
	fallBehind()
	h.telling.Lock()
	defer h.telling.Unlock()
	h.silent = true
}

// silence is hush, long ago: by its row the host is stale at once, however
// loaded the machine is that the others are not.
func (r *rig) silence(h *fakeHost) {
	r.t.Helper()
	h.hush()
	r.update(func(ctx context.Context, tx *store.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE host SET heard_us = 1 WHERE id = ?`, []byte(h.id))
		return err
	})
}

// speak lets the reports go on.
func (h *fakeHost) speak() {
	h.telling.Lock()
	defer h.telling.Unlock()
	h.silent = false
}

// beat registers and reports, again and again.
func (h *fakeHost) beat(ctx context.Context) {
	registered := false
	for {
		h.once(ctx, &registered)
		select {
		case <-ctx.Done():
			return
		case <-time.After(loopInterval):
		}
	}
}

func (h *fakeHost) once(ctx context.Context, registered *bool) {
	h.telling.Lock()
	defer h.telling.Unlock()
	if h.silent {
		return
	}
	if !*registered {
		*registered = h.register(ctx) == nil
	}
	if *registered {
		*registered = !errors.Is(h.say(ctx), fault.HostUnknown)
	}
}

func (h *fakeHost) register(ctx context.Context) error {
	var origin roleapi.HostOrigin
	h.locked(func(h *fakeHost) { origin = h.origin })
	answer, err := h.tell.RegisterWithAnswer(ctx, roleapi.HostRegisterRequest{
		Zone: h.zone, NodeID: string(h.id), HostIP: "127.0.0.1", GRPCPort: h.port, InstanceType: "cubebox", Capacity: h.room, Allocatable: h.room, Version: "test", EgressProxy: h.egressProxy, EgressForms: h.egressForms, Revision: h.count64(),
		Drivers: h.drivers, DefaultDriver: h.defaultDriver, VolumeDrivers: h.volumeDrivers, TemplateCache: h.templateCache, RunscCapabilities: h.capabilities, MicroVMCapabilities: h.vmCapabilities, DriverCapabilities: h.abilities, HostOrigin: origin,
	})
	h.keepMark(answer.Mark)
	return err
}

func (h *fakeHost) keepMark(m host.Mark) {
	h.locked(func(h *fakeHost) { h.origin.Mark = cmp.Or(m, h.origin.Mark) })
}

func (h *fakeHost) say(ctx context.Context) error {
	h.mu.Lock()
	h.revision++
	q := roleapi.HostStatusRequest{Ready: true, Allocated: h.used(), Sandboxes: len(h.boxes), Artifacts: slices.Collect(maps.Keys(h.artifacts)), Revision: h.revision, HostOrigin: h.origin}
	if h.report != nil {
		h.report(&q)
	}
	h.mu.Unlock()
	answer, err := h.tell.Exchange(ctx, h.id, q)
	h.keepMark(answer.Mark)
	return err
}

// next counts a report that a test sends for it.
func (h *fakeHost) next() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.revision++
	return h.revision
}

func (h *fakeHost) count64() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.revision
}

// truth is what it holds now.
func (h *fakeHost) truth() *hostpb.HostTruth {
	u := h.used()
	return &hostpb.HostTruth{Revision: h.revision, Sandboxes: int32(len(h.boxes)), Allocated: messageOf(u), Allocatable: messageOf(h.room)} // a few
}

func messageOf(r host.Resources) *hostpb.Resources {
	return &hostpb.Resources{MilliCpu: r.MilliCPU, MemBytes: r.MemBytes, DiskBytes: r.DiskBytes, Slots: r.Slots}
}

func resourcesOf(r *hostpb.Resources) host.Resources {
	return host.Resources{MilliCPU: r.GetMilliCpu(), MemBytes: r.GetMemBytes(), DiskBytes: r.GetDiskBytes(), Slots: r.GetSlots()}
}

func (h *fakeHost) used() (sum host.Resources) {
	for _, b := range h.boxes {
		if b.GetState() == boxPaused {
			sum = sum.Add(diskOf(b))
			continue
		}
		sum = sum.Add(resourcesOf(b.GetResources()))
	}
	return sum
}

func (h *fakeHost) live() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Keys(h.boxes))
}

func (h *fakeHost) holds(id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.artifacts[id]
}

func (h *fakeHost) called(name string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.calls[name]
}

func (h *fakeHost) count(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls[name]++
}

// EnsureArtifact downloads, as a cubelet does.
func (h *fakeHost) EnsureArtifact(ctx context.Context, q *hostpb.EnsureArtifactRequest) (*hostpb.EnsureArtifactResponse, error) {
	h.count("ensure")
	h.mu.Lock()
	before := h.ensure
	h.ensured = append(h.ensured, q)
	h.mu.Unlock()
	if before != nil {
		if err := before(ctx); err != nil {
			return nil, serve.GRPCError(err)
		}
	}
	n, err := fetch(ctx, q)
	if err == nil {
		h.locked(func(h *fakeHost) {
			if h.artifacts[q.GetArtifactId()] = true; h.fetched != nil {
				h.fetched()
			}
		})
	}
	return &hostpb.EnsureArtifactResponse{FetchedBytes: n}, serve.GRPCError(err)
}

func fetch(ctx context.Context, q *hostpb.EnsureArtifactRequest) (int64, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, q.GetUrl(), nil)
	if err != nil {
		return 0, err
	}
	r.Header.Set(roleapi.HeaderArtifactToken, q.GetToken())
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, fault.Wrap(fault.PeerUnavailable, err, "download")
	}
	defer answer.Body.Close()
	data, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		return 0, fault.New(fault.ArtifactNotFound, "download: HTTP %d", answer.StatusCode)
	}
	if sum(data) != q.GetSha256() || int64(len(data)) != q.GetSizeBytes() {
		return 0, fault.New(fault.ArtifactCorrupt, "download of %s", q.GetArtifactId())
	}
	return int64(len(data)), nil
}

// RemoveArtifact refuses what a sandbox uses.
func (h *fakeHost) RemoveArtifact(ctx context.Context, q *hostpb.RemoveArtifactRequest) (*hostpb.RemoveArtifactResponse, error) {
	h.count("remove_artifact")
	h.mu.Lock()
	before := h.holdOn
	h.mu.Unlock()
	if before != nil {
		before(ctx)
	}
	// A response sent at the deadline can still reach a caller whose own timer is late.
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.removal != nil {
		if err := h.removal(); err != nil {
			return nil, serve.GRPCError(err)
		}
	}
	for id, b := range h.boxes {
		if b.GetArtifactId() == q.GetArtifactId() {
			return nil, serve.GRPCError(fault.New(fault.TemplateInUse, "sandbox %s", id))
		}
	}
	delete(h.artifacts, q.GetArtifactId())
	return &hostpb.RemoveArtifactResponse{}, nil
}

// CreateSandbox admits atomically, and is idempotent by id.
func (h *fakeHost) CreateSandbox(ctx context.Context, q *hostpb.CreateSandboxRequest) (*hostpb.CreateSandboxResponse, error) {
	h.count("create")
	h.mu.Lock()
	before, after, refuse := h.create, h.made, h.refuse
	h.mu.Unlock()
	if refuse != nil {
		if err := refuse(q.GetSandboxId(), q.GetResources().GetMilliCpu()); err != nil {
			return nil, serve.GRPCError(err)
		}
	}
	if before != nil {
		if err := before(ctx); err != nil {
			return nil, serve.GRPCError(err)
		}
	}
	b, truth, err := h.admit(q)
	if err == nil && after != nil {
		err = after()
	}
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	return &hostpb.CreateSandboxResponse{Sandbox: b, Truth: truth}, nil
}

func (h *fakeHost) admit(q *hostpb.CreateSandboxRequest) (*hostpb.Sandbox, *hostpb.HostTruth, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.created = append(h.created, q)
	if slices.Contains(h.fenced, q.GetSandboxId()) {
		return nil, nil, fault.New(fault.SandboxNotReady, "sandbox %s was deleted", q.GetSandboxId())
	}
	if b, ok := h.boxes[q.GetSandboxId()]; ok {
		return proto.CloneOf(b), h.truth(), nil
	}
	if !h.artifacts[q.GetArtifactId()] {
		return nil, nil, fault.New(fault.ArtifactNotFound, "artifact %s", q.GetArtifactId())
	}
	if free := h.room.Sub(h.used()); !resourcesOf(q.GetResources()).Fits(free) {
		return nil, nil, serve.WithHostUsage(fault.New(fault.InsufficientCapacity, "host %s", h.id), h.truth())
	}
	b := &hostpb.Sandbox{
		SandboxId: q.GetSandboxId(), TemplateId: q.GetTemplateId(), ArtifactId: q.GetArtifactId(), State: hostpb.SandboxState_SANDBOX_STATE_RUNNING,
		Generation: q.GetGeneration(), NetworkRevision: q.GetNetworkRevision(), Driver: cmp.Or(q.GetDriver(), "runsc"), Ip: "10.0.0.2", Resources: q.GetResources(), StepUs: map[string]int64{"runtime": 1500},
	}
	if h.boxes == nil {
		h.boxes = map[string]*hostpb.Sandbox{}
	}
	if k := q.GetSnapshotId(); k != "" {
		if h.life.snaps[k] == nil {
			return nil, nil, fault.New(fault.SnapshotNotFound, "snapshot %s", k)
		}
		h.life.notes[q.GetSandboxId()] = h.life.noted[k]
	}
	if err := h.mountVolumes(q, b); err != nil {
		return nil, nil, err
	}
	h.boxes[q.GetSandboxId()] = b
	h.revision++
	u := h.used()
	h.most = host.Resources{MilliCPU: max(h.most.MilliCPU, u.MilliCPU), MemBytes: max(h.most.MemBytes, u.MemBytes), DiskBytes: max(h.most.DiskBytes, u.DiskBytes), Slots: max(h.most.Slots, u.Slots)}
	return proto.CloneOf(b), h.truth(), nil
}

// DeleteSandbox is idempotent.
func (h *fakeHost) DeleteSandbox(_ context.Context, q *hostpb.DeleteSandboxRequest) (*hostpb.DeleteSandboxResponse, error) {
	h.count("delete")
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.removal != nil {
		if err := h.removal(); err != nil {
			return nil, serve.GRPCError(err)
		}
	}
	if q.GetFence() && h.volumes != nil {
		h.fenced = append(h.fenced, q.GetSandboxId())
	}
	_, existed := h.boxes[q.GetSandboxId()]
	delete(h.boxes, q.GetSandboxId())
	h.revision++
	return &hostpb.DeleteSandboxResponse{Existed: existed, Truth: h.truth()}, nil
}

// ListSandboxes is the host's truth.
func (h *fakeHost) ListSandboxes(context.Context, *hostpb.ListSandboxesRequest) (*hostpb.ListSandboxesResponse, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls["list"]++
	// Copies, because gRPC reads them when the lock is no longer held.
	list := make([]*hostpb.Sandbox, 0, len(h.boxes))
	for _, b := range h.boxes {
		list = append(list, proto.CloneOf(b))
	}
	return &hostpb.ListSandboxesResponse{Sandboxes: list, Machine: string(h.origin.Machine)}, nil
}
