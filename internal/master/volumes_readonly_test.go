package master_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
)

func reading(name, version string) client.SandboxCreateRequest {
	q := mounting(name)
	q.NamedVolumes[0].ReadOnly, q.NamedVolumes[0].Version = true, version
	return q
}

// addVersion records a copy of a volume with 1,000 bytes, as an upload would.
func (r *rig) addVersion(name, version string) {
	ctx := r.t.Context()
	must(r.t, r.db.Update(ctx, func(tx *store.Tx) error {
		v, err := sandboxdb.GetVolume(ctx, tx, "", name)
		return errors.Join(err, durabledb.AddManifest(ctx, tx, durabledb.Manifest{Name: version, Status: durabledb.Published, Object: string(v.ID)}),
			durabledb.Put(ctx, tx, sandbox.Copy{Object: v.Object(), Manifest: version, Bytes: 1000}))
	}))
}

func TestReadOnlyVolumeRules(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, sqlite(t), patientCreates), t.Context()
	r.start()
	h := r.volumeHost(0)
	r.template(alias("base"))
	r.addVolume("data")
	r.addVolume("other")
	refused(t, r.createError(reading("missing", "")), fault.VolumeNotFound)
	refused(t, r.createError(reading("data", "")), fault.StateConflict)
	writer := r.mountOn(h, "data")
	r.mountOn(h, "other")
	r.addVersion("data", "copy-1")
	r.addVersion("data", "copy-2")
	refused(t, r.createError(reading("data", "")), fault.VolumeInUse)
	refused(t, r.createError(reading("data", "../copy-1")), fault.InvalidInput)
	refused(t, r.createError(reading("other", "copy-1")), fault.VolumeNotFound)
	must(t, r.api.DeleteSandbox(ctx, writer))
	q := reading("data", "copy-1")
	err := r.createError(q) // the host is older
	if refused(t, err, fault.Unsupported); !strings.Contains(err.Error(), "no host can mount read-only volumes") {
		t.Error(err)
	}
	q.NamedVolumes[0].ReadOnly = false
	refused(t, r.createError(q), fault.InvalidInput)

	keeps := func(size int64, due int) {
		t.Helper()
		r.view(func(ctx context.Context, tx *store.Tx) error {
			used, err1 := tenantdb.StorageOf(ctx, tx, "", "")
			list, err2 := durabledb.Unpublished(ctx, tx, tx.Now.Add(time.Hour))
			if used.SavedState != size || len(list) != due {
				t.Errorf("%d bytes count and %v are due; want %d and %d", used.SavedState, list, size, due)
			}
			return errors.Join(err1, err2)
		})
	}
	keeps(1000, 1)
	request, err := json.Marshal(reading("data", "copy-1"))
	must(t, err)
	for range 2 { // a recovery can be repeated
		must(t, r.db.Update(ctx, func(tx *store.Tx) error {
			return sandboxdb.ReplaceSnapshot(ctx, tx, sandbox.Snapshot{ID: "snap-0123456789abcdef01234567", Request: request, CreatedAt: tx.Now})
		}))
	}
	keeps(2000, 0)
	refused(t, r.api.DeleteVolume(ctx, "data"), fault.VolumeInUse)
}
