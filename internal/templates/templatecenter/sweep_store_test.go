package templatecenter_test

import (
	"context"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/test/testkit"
)

// A store record without an artifact is removed once no build can still be using it.
func TestSweepPrunesStoreRecords(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		r := newRig(t, db, nil)
		built := r.mustBuild(r.image("app", "1"))
		old, fresh := "rfs-00000000000000000000000a", "rfs-00000000000000000000000b"
		r.stop()
		r.update(func(ctx context.Context, tx *store.Tx) error {
			for _, id := range []string{old, fresh} {
				if err := templatedb.PutStore(ctx, tx, template.ArtifactID(id), "dir:x"); err != nil {
					return err
				}
			}
			_, err := tx.Exec(ctx, `UPDATE artifact_store SET noted_us = ? WHERE artifact_id <> ?`, tx.Now.Add(-2*time.Hour).UnixMicro(), fresh)
			return err
		})
		r.start()
		testkit.Eventually(t, "the old record is removed", func() bool { return r.recordedStore(old) == "" })
		if r.recordedStore(fresh) == "" || r.recordedStore(built.ArtifactID) == "" {
			t.Errorf("recorded stores: %q for a running build, %q for an existing artifact", r.recordedStore(fresh), r.recordedStore(built.ArtifactID))
		}
	})
}
