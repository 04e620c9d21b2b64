package combined

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/leftovers"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/fakegpu"
	"github.com/paddock-dev/paddock/test/fakehost"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/service"
)

const hostToken = "efefefefefefefefefefefefefefefefefefefefefefefefefefefefefefefef"

// hosts is what the test does to hosts behind the master's back.
type hosts interface {
	start(id string)
	kill(id string) // the cubelet, and not its sandboxes
	wipe(id string) // leaves it stopped
	// damage changes a note in the saved state of one sandbox or snapshot.
	damage(id, object, note string)
	// addBulk makes each saved state of a running sandbox larger. Only fake hosts have it.
	addBulk(id, sandbox string, bytes int64)
	// real reports whether sandboxes have their template's files, and are in backups.
	real() bool
}

func (w *world) startHost(id string) {
	began := time.Now()
	w.hosts.start(id)
	w.await(id+" to be healthy", func() error {
		h, err := w.operator.GetHost(w.ctx, id)
		if err != nil {
			return err
		}
		registered, err := time.Parse(time.RFC3339, h.RegisteredAt)
		return cmp.Or(err, unless((h.Health == "healthy" || id == w.cordoned) && !registered.Before(began), "it is %s: %s", h.Health, h.Reason))
	})
}

// checkEmpty asks the host itself what it has.
func (w *world) checkEmpty(id string) error {
	h, err := w.operator.GetHost(w.ctx, id)
	w.check(err)
	var plain *mtls.Keyring
	conn, err := grpc.NewClient(fmt.Sprint("passthrough:///", h.HostIP, ":", h.GRPCPort), plain.DialHost(id, hostToken)...)
	w.check(err)
	defer conn.Close()
	api := hostpb.NewHostServiceClient(conn)
	list, err := api.ListSandboxes(w.ctx, &hostpb.ListSandboxesRequest{})
	w.check(err)
	snapshots, err := api.ListSnapshots(w.ctx, &hostpb.ListSnapshotsRequest{})
	w.check(err)
	left := len(list.GetSandboxes()) + len(list.GetVolumes().GetSizes()) + len(snapshots.GetSnapshots())
	return unless(left == 0 && h.Allocated.Slots == 0, "it has %v %v, and has allocated %+v", list, snapshots, h.Allocated)
}

type fakeHosts struct {
	w         *world
	byID      map[string]*fakehost.Host
	addresses map[string]string
}

func newFakeHosts(w *world) hosts {
	f := fakeHosts{w, map[string]*fakehost.Host{}, map[string]string{}}
	for i, id := range hostIDs {
		o := fakehost.Options{
			ID: host.ID(id), Token: hostToken, DiskRule: fakehost.AwaitsEvictions, OwnDisk: true, Guests: true, Dir: w.Dir, Intercept: delayTransitions,
		}
		h := fakehost.New(o, host.Resources{MilliCPU: 64_000, MemBytes: 64 << 30, DiskBytes: int64(3+i) << 30, Slots: hostSlots, GPUs: hostSlots})
		h.Origin.Machine = host.Machine(id + "/boot")
		f.byID[id], f.addresses[id] = h, service.FreeAddr(w.t)
		w.t.Cleanup(func() { f.wipe(id) })
	}
	return f
}

// delayTransitions lets other calls and crashes meet a sandbox in a transitional state.
func delayTransitions(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if _, isTransition := request.(interface{ GetGeneration() int64 }); isTransition {
		defer time.Sleep(20 * time.Millisecond)
	}
	return handle(ctx, request)
}

func (f fakeHosts) start(id string) {
	l, err := net.Listen("tcp", f.addresses[id])
	f.w.check(err)
	master := roleapi.NewHostClient(f.w.masterURL(), hostToken)
	r := fakehost.Reporting{Master: func(int) *roleapi.HostClient { return master }, Every: 500 * time.Millisecond, Features: fakehost.AllFeatures()}
	r.Features.Zone, r.Features.RunscCapabilities = id, []string{capability}
	r.Features.GPU = host.GPU{Model: gpuModel, Driver: fakegpu.Driver}
	_ = f.byID[id].Start(l, r) // The host keeps trying to register, and the caller waits for that.
}

func (f fakeHosts) kill(id string)                          { f.byID[id].Stop() }
func (f fakeHosts) damage(id, object, _ string)             { f.byID[id].Damage(object) }
func (f fakeHosts) addBulk(id, sandbox string, bytes int64) { f.byID[id].SetBulk(sandbox, bytes) }
func (f fakeHosts) real() bool                              { return false }

func (f fakeHosts) wipe(id string) {
	f.kill(id)
	f.byID[id].Wipe()
}

// realHosts are cubelets with gVisor. The first shares the master's data directory, so one backup has both.
type realHosts struct {
	w   *world
	env map[string][]string
}

func (w *world) hostSettings() []string {
	return []string{
		"PADDOCK_RUNSC_CAPABILITIES_ALLOWED=" + capability, "PADDOCK_HOST_MOUNTS=" + w.hostDir + ":ro", "PADDOCK_NETWORK_POOL=1", "PADDOCK_WARM_MAX_TOTAL=1",
		"PADDOCK_GPU_SPEC=" + fakegpu.Install(w.t, fakegpu.Driver, true, fakegpu.Card{Model: gpuModel}, fakegpu.Card{Index: 1, Model: gpuModel}),
	}
}

func newRealHosts(w *world) hosts {
	r := realHosts{w, map[string][]string{}}
	w.moveStoreToOwnDisk()
	w.Setenv(w.hostSettings()...)
	w.Setenv("PADDOCK_NODE_ID=" + hostIDs[0])
	for _, id := range hostIDs {
		r.env[id] = append(w.HostEnv(), "PADDOCK_NODE_ID="+id, "PADDOCK_ZONE="+id, "PADDOCK_DATA_DIR="+r.dataDir(id), fmt.Sprint("PADDOCK_MAX_SANDBOXES=", hostSlots))
		w.t.Cleanup(func() {
			if w.Process(id) != nil {
				w.Stop(id)
			}
			if ofSandboxes, ofHost, err := leftovers.Find(r.dataDir(id)); !w.t.Failed() && (err != nil || len(ofSandboxes)+len(ofHost) > 0) {
				w.t.Errorf("%s left behind: %q %q (%v)", id, ofSandboxes, ofHost, err)
			}
		})
	}
	return r
}

func (r realHosts) dataDir(id string) string {
	if id == hostIDs[0] {
		return r.w.DataDir
	}
	return filepath.Join(r.w.Dir, id)
}

func (r realHosts) start(id string)               { r.w.WaitStarted(r.w.Spawn(id, "cubelet", r.env[id]...)) }
func (r realHosts) kill(id string)                { r.w.Process(id).Kill() }
func (r realHosts) addBulk(string, string, int64) { r.w.failf("real hosts have no bulk") }
func (r realHosts) real() bool                    { return true }

func (r realHosts) wipe(id string) {
	r.w.Stop(id)
	r.w.check(os.RemoveAll(filepath.Join(r.dataDir(id), "cubelet")))
}

func (r realHosts) entry(id, sandbox string) (dir string, _ journal.Entry) {
	return hostdisk.Disk{TB: r.w.t, Dir: filepath.Join(r.dataDir(id), "cubelet")}.Sandbox(sandbox)
}

// damage replaces the files, because other objects may have links to them.
func (r realHosts) damage(id, object, note string) {
	w, dir := r.w, filepath.Join(r.dataDir(id), "cubelet", "snapshots", object)
	if !strings.HasPrefix(object, "snap-") {
		box, e := r.entry(id, object)
		dir = filepath.Join(box, e.Saved.Dir)
	}
	paths := hostdisk.Disk{TB: w.t}.Find(dir, []byte(note))
	w.logf("  in %q", paths)
	w.check(unless(len(paths) > 0, "%s is not in %s", note, dir))
	for _, path := range paths {
		data, err := os.ReadFile(path)
		w.check(err)
		damaged := filepath.Join(w.Dir, "damaged")
		w.check(os.WriteFile(damaged, bytes.ReplaceAll(data, []byte(note), bytes.ToUpper([]byte(note))), 0o600))
		w.check(os.Rename(damaged, path))
	}
}
