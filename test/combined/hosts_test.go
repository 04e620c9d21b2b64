package combined

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/leftovers"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/combined/fakehost"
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
	w    *world
	byID map[string]*fakehost.Host
}

func newFakeHosts(w *world) hosts {
	f := fakeHosts{w, map[string]*fakehost.Host{}}
	for _, id := range hostIDs {
		f.byID[id] = fakehost.New(fakehost.Options{
			ID: id, Address: service.FreeAddr(w.t), Master: w.masterURL(), Token: hostToken, Dir: w.Dir, Slots: hostSlots, Capabilities: []string{capability},
		})
		w.t.Cleanup(func() { f.wipe(id) })
	}
	return f
}

func (f fakeHosts) start(id string)             { f.w.check(f.byID[id].Start()) }
func (f fakeHosts) kill(id string)              { f.byID[id].Stop() }
func (f fakeHosts) damage(id, object, _ string) { f.byID[id].Damage(object) }
func (f fakeHosts) real() bool                  { return false }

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
	return []string{"PADDOCK_RUNSC_CAPABILITIES_ALLOWED=" + capability, "PADDOCK_HOST_MOUNTS=" + w.hostDir + ":ro", "PADDOCK_NETWORK_POOL=1", "PADDOCK_WARM_MAX_TOTAL=1"}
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

func (r realHosts) start(id string) { r.w.WaitStarted(r.w.Spawn(id, "cubelet", r.env[id]...)) }
func (r realHosts) kill(id string)  { r.w.Process(id).Kill() }
func (r realHosts) real() bool      { return true }

func (r realHosts) wipe(id string) {
	r.w.Stop(id)
	r.w.check(os.RemoveAll(filepath.Join(r.dataDir(id), "cubelet")))
}

// damage replaces the files, because other objects may have links to them.
func (r realHosts) damage(id, object, note string) {
	w, dir := r.w, filepath.Join(r.dataDir(id), "cubelet", "snapshots", object)
	if !strings.HasPrefix(object, "snap-") {
		boxes := journal.Journal{Dir: filepath.Join(r.dataDir(id), "cubelet", "sandboxes")}
		entries, _, err := boxes.List()
		w.check(err)
		e := filter(entries, func(e journal.Entry) bool { return e.ID == object })[0]
		dir = filepath.Join(boxes.Path(e.BoxID()), e.Saved.Dir)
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
