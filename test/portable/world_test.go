package portable

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/portable/history"
	"github.com/paddock-dev/paddock/test/portable/rig"
)

// world is a cluster, its users and their history. One goroutine at a time uses the last two.
type world struct {
	*rig.Cluster
	t       *testing.T
	users   []*user
	events  []history.Event
	lost    []string // IDs that the removal of a host listed as lost
	counter int64
	logged  string
	rng     *rand.Rand
	backups []backup // of the last rounds

	wroteOnFormerHolder bool
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, Cluster: rig.New(t, rig.Options{Hosts: 3, Shared: true, Env: []string{"PADDOCK_DURABLE_STATE=on", "PADDOCK_DURABLE_RETENTION=20s", "PADDOCK_SWEEP_INTERVAL=500ms"}})}
	w.Master.Start(rig.Impatient)
	w.users = []*user{{world: w}, {world: w, hasVolume: true}, {world: w, hasVolume: true}}
	return w
}

func (w *world) next() int64 {
	w.counter++
	return w.counter
}

func (w *world) record(object string, kind history.Kind, value int64, host string) {
	if object != "" {
		w.events = append(w.events, history.Event{Object: object, Kind: kind, Value: value, Host: host})
	}
}

func (w *world) check() {
	w.t.Helper()
	w.Check(history.Check(w.events))
}

func (w *world) logOnce(err error) {
	if err != nil && err.Error() != w.logged {
		w.logged = err.Error()
		w.t.Logf("    %.300s", w.logged)
	}
}

// expose records that h has failed, for the objects that the master still has on it.
// It also records what the background uploads have made durable.
func (w *world) expose(h *rig.Host) {
	ctx := w.t.Context()
	all, err := w.API.ListSandboxes(ctx, client.SandboxQuery{All: true})
	w.Check(err)
	volumes, err := w.API.ListVolumes(ctx)
	w.Check(err)
	for _, u := range w.users {
		if i := slices.IndexFunc(all, func(s client.Sandbox) bool { return s.SandboxID == u.sandbox }); i >= 0 {
			if u.observe(&all[i]); all[i].HostID == h.ID {
				u.note(history.Exposed, 0)
			}
		}
	}
	for _, v := range volumes {
		if v.HostID == h.ID {
			w.record(v.Name, history.Exposed, 0, "")
		}
	}
}

// holders asks the hosts themselves what they have, and returns an error if two have the same sandbox or volume.
func (w *world) holders() error {
	var errs []error
	holder := map[string]string{}
	for _, h := range w.Hosts {
		sandboxes, ids, err := h.Contents()
		errs = append(errs, err)
		for _, s := range sandboxes {
			if s.GetState() == hostpb.SandboxState_SANDBOX_STATE_RUNNING {
				w.record(s.GetSandboxId(), history.Ran, s.GetGeneration(), h.ID)
			}
		}
		for _, id := range ids {
			if other := holder[id]; other != "" && !strings.HasPrefix(id, "snap-") { // a snapshot never changes, and may have replicas
				errs = append(errs, fmt.Errorf("%s is on %s and on %s", id, other, h.ID))
			}
			holder[id] = h.ID
		}
	}
	return errors.Join(errs...)
}

// deleteAll deletes what the API lists, and checks that the hosts are empty.
func (w *world) deleteAll() error {
	ctx := w.t.Context()
	sandboxes, err1 := w.API.ListSandboxes(ctx, client.SandboxQuery{})
	snapshots, err2 := w.API.ListSnapshots(ctx, "")
	volumes, err3 := w.API.ListVolumes(ctx)
	errs := []error{err1, err2, err3}
	for _, s := range sandboxes {
		errs = append(errs, w.API.DeleteSandbox(ctx, s.SandboxID))
	}
	for _, n := range snapshots {
		errs = append(errs, w.API.DeleteSnapshot(ctx, n.SnapshotID))
	}
	for _, v := range volumes {
		errs = append(errs, w.API.DeleteVolume(ctx, v.Name))
	}
	errs = append(errs, w.deleteReturned())
	for _, h := range w.Hosts {
		errs = append(errs, h.CheckEmpty())
	}
	return errors.Join(errs...)
}

// deleteReturned deletes what was reported as lost and came back with its host. Until then, a
// quarantined sandbox keeps that host's copy of its volume.
func (w *world) deleteReturned() error {
	ctx := w.t.Context()
	var errs []error
	for _, h := range w.Hosts {
		items, err := w.API.ListQuarantined(ctx, h.ID)
		for _, item := range items {
			if slices.Contains(w.lost, item.ID) {
				_, err = w.API.DeleteQuarantined(ctx, h.ID, item.ID)
			}
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// storedObjects lists the manifests and chunks of saved state in the bucket. It omits the empty marker
// of a killed collection, which expires after hours, and what the store always keeps.
func (w *world) storedObjects() (paths []string) {
	w.Check(filepath.WalkDir(filepath.Join(w.StoreDir, "saved-state"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && !strings.HasPrefix(d.Name(), ".") && !strings.HasSuffix(path, ".keys") && !strings.Contains(path, "/runtimes/") && !strings.HasSuffix(path, ".sweep") {
			paths = append(paths, path)
		}
		return ignore.NotExist(err)
	}))
	return paths
}

// finish reads everything once more, deletes it, and checks that hosts and store keep nothing.
func (w *world) finish() {
	for _, u := range w.users {
		u.settle()
	}
	w.Eventually("a last durable pause", func() error { return w.users[0].pauseDurably(w.t.Context()) })
	if len(w.storedObjects()) == 0 {
		w.t.Fatal("the search for leaks misses the objects that exist")
	}
	w.Eventually("empty hosts", w.deleteAll)
	w.Master.Kill()
	// Only a daily scan finds what the loss of a queued removal has left.
	yesterday := time.Now().Add(-25 * time.Hour)
	for _, path := range w.storedObjects() {
		w.Check(ignore.NotExist(os.Chtimes(path, yesterday, yesterday)))
	}
	w.Master.Start("PADDOCK_DURABLE_RETENTION=100ms") // for the tombstones
	w.Eventually("an empty store", func() error {
		if left := w.storedObjects(); len(left) > 0 {
			return fmt.Errorf("%d objects, such as %s", len(left), left[:min(20, len(left))])
		}
		return nil
	})
	counts := map[history.Kind]int{}
	for _, e := range w.events {
		counts[e.Kind]++
	}
	w.t.Logf("history: %v", counts)
}
