package holders

import (
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// The reconciler can take a volume from a wiped host while its sandbox is being installed there again.
func TestNoRemovalIsLeftOnAVolumesHolder(t *testing.T) {
	ctx := t.Context()
	db, err := store.Open(ctx, store.Options{DSN: "sqlite://" + filepath.Join(t.TempDir(), "db"), AutoMigrate: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	err = db.Update(ctx, func(tx *store.Tx) error {
		v, err := sandboxdb.AddVolume(ctx, tx, sandbox.Volume{Name: "data", ID: "vol-1", HostID: "a", Bytes: 1})
		for _, on := range []sandbox.VolumeEvent{sandbox.OnVolumePlaced, sandbox.OnVolumeCreated} {
			if err == nil {
				v, err = sandboxdb.MoveVolume(ctx, tx, v, on)
			}
		}
		for i, to := range []host.ID{"", "a"} { // the install began first, so it has the earlier epoch
			if err == nil {
				v, err = MoveVolume(ctx, tx, v, to, int64(100-i))
			}
		}
		if err != nil {
			return err
		}
		spares, err := durabledb.Spares(ctx, tx, "a")
		if len(spares) > 0 {
			t.Errorf("the collector would remove the volume from its holder: %+v", spares)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
