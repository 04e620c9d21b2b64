package master_test

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/fakehost"
	"github.com/paddock-dev/paddock/test/testkit"
)

// fakeHost is the shared fake host, with a script around it: tests choose what it registers and reports, see its calls,
// and make them fail. It also downloads artifacts over real HTTP.
type fakeHost struct {
	*fakehost.Host
	t      *testing.T
	id     host.ID
	port   int
	server *grpc.Server
	socket *os.File     // holds the port until the test ends, so that no other test gets it
	mute   net.Listener // hangs up on callers while the host is away
	tell   *roleapi.HostClient

	// The host's lock guards these, and the hooks.
	files   map[string][]byte
	calls   map[string]int // how often each call came
	signals chan int32     // to the program that sleeps; nil: none does
	created []*hostpb.CreateSandboxRequest
	ensured []*hostpb.EnsureArtifactRequest
	clones  int32    // the most that a snapshot request has announced
	secrets sync.Map // by sandbox ID

	// What it registers.
	zone           string
	drivers        []string
	defaultDriver  string
	volumeDrivers  []string
	vmCapabilities []string
	abilities      map[string]host.DriverCapabilities
	egressProxy    bool
	capabilities   []string
	gpu            host.GPU

	hooks

	telling sync.Mutex // held while a report is on its way
	silent  bool       // sends no reports
}

var plenty = host.Resources{MilliCPU: 64_000, MemBytes: 64 << 30, DiskBytes: 1 << 40, Slots: 100}

// host starts a host that reports to the master until the test ends.
func (r *rig) host(i int, room host.Resources, drivers ...string) *fakeHost {
	r.t.Helper()
	return r.hostWith(i, func(h *fakeHost) { h.Capacity, h.drivers = room, drivers })
}

// volumeHost starts a host that can mount volumes with runsc, and offers microvm too.
func (r *rig) volumeHost(i int) *fakeHost {
	r.t.Helper()
	return r.hostWith(i, func(h *fakeHost) {
		h.drivers, h.volumeDrivers, h.Volumes = []string{"runsc", "microvm"}, []string{"runsc"}, map[string]*fakehost.Volume{}
	})
}

// hostWith is host with knobs that are turned before the master knows of it: a
// repair may come to a host at once.
func (r *rig) hostWith(i int, turn func(*fakeHost)) *fakeHost {
	r.t.Helper()
	h := &fakeHost{t: r.t, id: hostID(i), tell: roleapi.NewHostClient(r.front.URL, hostToken), files: map[string][]byte{}, calls: map[string]int{}}
	h.Host = fakehost.New(fakehost.Options{ID: h.id, Token: hostToken, Intercept: h.intercept}, plenty)
	h.Volumes = nil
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
	s := h.NewServer(h)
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
func (h *fakeHost) locked(do func(*fakeHost)) { h.Edit(func() { do(h) }) }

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
	drivers, abilities := (&host.Registration{Drivers: h.drivers}).OfferedDrivers(), map[string]host.DriverCapabilities{}
	for _, d := range drivers {
		abilities[d] = host.DriverCapabilities{
			SavesFiles: d != host.DriverMicroVM, SavesMemory: d == host.DriverRunsc, Volumes: slices.Contains(h.volumeDrivers, d),
		}
	}
	maps.Copy(abilities, h.abilities)
	return h.Register(ctx, h.tell, h.port, roleapi.HostRegisterRequest{
		Zone: h.zone, EgressProxy: h.egressProxy, GPU: h.gpu,
		Drivers: drivers, DefaultDriver: h.defaultDriver, DriverCapabilities: abilities,
		RunscCapabilities: h.capabilities, MicroVMCapabilities: h.vmCapabilities,
	})
}

// say sends a heartbeat that the hook report may change. The host applies no quota.
func (h *fakeHost) say(ctx context.Context) error {
	h.Lock()
	q := h.Status()
	q.Allocatable = nil
	if h.report != nil {
		h.report(&q)
	}
	h.Unlock()
	answer, err := h.tell.Exchange(ctx, h.id, q)
	h.Lock()
	defer h.Unlock()
	h.Origin.Mark = cmp.Or(answer.Mark, h.Origin.Mark)
	return err
}

// next counts a report that a test sends for it.
func (h *fakeHost) next() int64 {
	h.Lock()
	defer h.Unlock()
	h.Revision++
	return h.Revision
}

func (h *fakeHost) live() []string {
	h.Lock()
	defer h.Unlock()
	return slices.Sorted(maps.Keys(h.Sandboxes))
}

func (h *fakeHost) snapshots() []string {
	h.Lock()
	defer h.Unlock()
	return slices.Sorted(maps.Keys(h.Snapshots))
}

func (h *fakeHost) storedVolumes() []string {
	h.Lock()
	defer h.Unlock()
	return slices.Sorted(maps.Keys(h.Volumes))
}

func (h *fakeHost) holds(id string) bool {
	h.Lock()
	defer h.Unlock()
	return h.Artifacts[id]
}

const (
	boxRunning = hostpb.SandboxState_SANDBOX_STATE_RUNNING
	boxPaused  = hostpb.SandboxState_SANDBOX_STATE_PAUSED
)

// box returns a copy of the host's description of a sandbox, or nil.
func (h *fakeHost) box(id string) (box *hostpb.Sandbox) {
	h.set(func(h *fakeHost) {
		if s := h.Sandboxes[id]; s != nil {
			box = proto.CloneOf(s.Sandbox)
		}
	})
	return box
}

func (h *fakeHost) stateOf(id string) hostpb.SandboxState { return h.box(id).GetState() }

// note writes a text into a sandbox, and remembers reads it.
func (h *fakeHost) note(id, text string) {
	h.set(func(h *fakeHost) { h.Sandboxes[id].Files["/note"] = text })
}

func (h *fakeHost) remembers(id string) (text string) {
	h.set(func(h *fakeHost) {
		if s := h.Sandboxes[id]; s != nil {
			text = s.Files["/note"]
		}
	})
	return text
}

// fallAsleep reports a sandbox as idle, and waits for its idle pause.
func (r *rig) fallAsleep(h *fakeHost, id string) {
	r.t.Helper()
	idle := map[string]int64{id: r.info(id).Generation}
	h.set(func(h *fakeHost) { h.report = func(q *roleapi.HostStatusRequest) { q.Idle = idle } })
	r.stands(id, client.SandboxPaused)
}

func (h *fakeHost) called(name string) int {
	h.Lock()
	defer h.Unlock()
	return h.calls[name]
}

func (h *fakeHost) count(name string) {
	h.Lock()
	defer h.Unlock()
	h.calls[name]++
}
