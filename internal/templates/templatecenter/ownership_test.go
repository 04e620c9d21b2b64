package templatecenter_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

func (r *rig) sql(statements ...string) {
	r.t.Helper()
	r.update(func(ctx context.Context, tx *store.Tx) error {
		for _, s := range statements {
			if _, err := tx.Exec(ctx, s); err != nil {
				return err
			}
		}
		return nil
	})
}

// backUp returns a copy of the SQLite database.
func (r *rig) backUp() *store.Store {
	file := filepath.Join(r.t.TempDir(), "backup.db")
	must(r.t, store.CopySQLite(r.t.Context(), r.sqliteFile(), file))
	return open(r.t, "sqlite:"+file)
}

func (r *rig) sqliteFile() (file string) {
	r.update(func(ctx context.Context, tx *store.Tx) error {
		_, err := tx.Row(ctx, `SELECT file FROM pragma_database_list WHERE name = 'main'`, nil, &file)
		return err
	})
	return file
}

// replace stops the center, makes its objects a month old, and starts another with db on the same store.
func (r *rig) replace(db *store.Store) *rig {
	r.stop()
	_, stored := r.listFiles()
	for _, name := range stored {
		must(r.t, os.Chtimes(filepath.Join(r.deps.Config.ArtifactStore.Dir, name), time.Time{}, time.Now().AddDate(0, -1, 0)))
	}
	return newRig(r.t, db, func(d *templatecenter.Deps) { d.Config.ArtifactStore = r.deps.Config.ArtifactStore })
}

// wantAfterSweep checks the number of objects. An artifact has two. The center's own sweep may hold a lock.
func (r *rig) wantAfterSweep(want int) {
	r.t.Helper()
	testkit.Eventually(r.t, fmt.Sprint(want, " objects"), func() bool {
		must(r.t, r.center.SweepStore(r.t.Context()))
		_, stored := r.listFiles()
		if len(stored) < want {
			r.t.Fatalf("the store has %v, want %d objects", stored, want)
		}
		return len(stored) == want
	})
}

// endSuspension does what `paddock recover` does for the store, whose problem must be want.
func (r *rig) endSuspension(want installdb.Problem) {
	r.t.Helper()
	r.update(func(ctx context.Context, tx *store.Tx) error {
		list, err := installdb.Problems(ctx, tx)
		if err != nil || len(list) != 1 || list[0].Problem != want {
			return errors.Join(err, fmt.Errorf("the problems are %+v, want %s", list, want))
		}
		return installdb.Accept(ctx, tx, list[0])
	})
}

func (r *rig) putUpload(ref string) {
	_, err := r.client.PutUpload(r.t.Context(), "", ref, strings.NewReader("data"), 4)
	must(r.t, err)
}

func (r *rig) wantAudit(actions ...string) {
	r.t.Helper()
	for _, action := range actions {
		r.update(func(ctx context.Context, tx *store.Tx) error {
			list, err := templatedb.ListAudit(ctx, tx, templatedb.AuditFilter{Action: action}, templatedb.Cursor{}, 1)
			if len(list) == 0 {
				r.t.Errorf("the audit log has no %s", action)
			}
			return err
		})
	}
}

func (r *rig) removeMark() {
	r.stop()
	must(r.t, os.Remove(filepath.Join(r.deps.Config.ArtifactStore.Dir, ".owner-artifact")))
}

// rejectedBuild stores the artifact of ref, which the master then refuses.
func (r *rig) rejectedBuild(ref string) {
	r.master.setIntercept(func(_ string, rep roleapi.JobReport) int {
		if rep.Status == client.StatusBuilt {
			return http.StatusConflict
		}
		return 0
	})
	defer r.master.setIntercept(nil)
	b := r.job(ref)
	r.submit(b)
	r.master.outcome(b.JobID)
}

func TestEmptyDatabaseDeletesNothing(t *testing.T) {
	for _, marked := range []bool{true, false} {
		t.Run(fmt.Sprint("marked=", marked), func(t *testing.T) {
			r := newRig(t, open(t, sqlite(t)), nil)
			image := r.image("app", "1")
			built := r.mustBuild(image)
			if r.putUpload("context"); !marked {
				r.removeMark()
			}
			empty := open(t, sqlite(t))
			(&rig{t: t, db: empty}).sql(`UPDATE installation SET name = 'inst-other'`)
			r = r.replace(empty)
			r.wantAfterSweep(3)
			if !r.log.has("paddock recover --take-over") {
				t.Error("the log has no remedy")
			}

			// The same image has the same ID in both installations.
			r.mustBuild(image)
			r.release(built.ArtifactID)
			wantFault(t, r.client.DeleteArtifact(t.Context(), built.ArtifactID), fault.DeletionSuspended)
			r.mustBuild(image)
			r.wantAfterSweep(3)

			r.sql(`DELETE FROM artifact`, `DELETE FROM artifact_store`, `UPDATE job SET artifact_id = ''`)
			r.endSuspension(installdb.Foreign)
			r.rejectedBuild(image)
			r.wantAfterSweep(3)

			r.sql(`INSERT INTO durable_manifest (name, status, lock_name, changed_us, artifact_id) VALUES ('copy-1', 'unknown', '', 1, '` + built.ArtifactID + `')`)
			r.update(installdb.Discard)
			r.wantAfterSweep(2)
			r.sql(`DELETE FROM durable_manifest`)
			r.wantAfterSweep(0)
			r.wantAudit("artifact.discard", "upload.discard")
		})
	}
}

// leaveIntents makes the database ask for the removal of two artifacts and two uploads, which have six objects.
func (r *rig) leaveIntents(unregistered, released string) {
	r.release(released)
	r.sql(`DELETE FROM artifact WHERE id = '`+unregistered+`'`, `UPDATE job SET artifact_id = ''`, `UPDATE artifact_store SET noted_us = 1`, `UPDATE artifact SET changed_us = 1`,
		`UPDATE template_upload SET used_us = 1`, `UPDATE template_upload SET ref = NULL WHERE ref = 'arriving'`)
}

func (r *rig) fillStore() (first, second string) {
	r.putUpload("arriving")
	r.putUpload("old")
	return r.mustBuild(r.image("app", "1")).ArtifactID, r.mustBuild(r.image("app", "2")).ArtifactID
}

func TestUnmarkedStoreIsAdoptedAndCollected(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		r := newRig(t, db, nil)
		first, second := r.fillStore()
		r.removeMark()
		r.leaveIntents(first, second)
		r.sql(`DELETE FROM installation_location`)
		must(t, os.WriteFile(filepath.Join(r.deps.Config.ArtifactStore.Dir, "rfs-0123456789abcdef01234567.ext4"), nil, 0o600))
		r = r.replace(db)
		r.wantAfterSweep(1)
		r.wantAudit("upload.expire")
	})
}

func TestRecoveryVoidsTheIntentsOfABackup(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), nil)
	first, second := r.fillStore()
	backup := r.backUp()
	(&rig{t: t, db: backup}).leaveIntents(first, second)
	newer := r.image("app", "3")
	r.mustBuild(newer)
	r.mustBuild(newer) // it waits for the lock, so the mark has advanced

	r = r.replace(backup)
	r.wantAfterSweep(8)
	r.endSuspension(installdb.Rewound)
	r.wantAfterSweep(8)
	if a := r.artifact(second); a.State != template.ArtifactReady {
		t.Errorf("the released artifact is %s", a.State)
	}

	// New intents hold.
	r.rejectedBuild(r.image("app", "4"))
	r.release(second)
	must(t, r.client.DeleteArtifact(t.Context(), second))
	r.wantAfterSweep(6)
	r.wantAudit("artifact.delete")
}

func TestBucketAtANewAddressConfirmsLoss(t *testing.T) {
	s3 := service.S3(t)
	r := newRig(t, open(t, sqlite(t)), toS3(s3))
	built := r.mustBuild(r.image("app", "1"))
	r.stop()
	bucket := filepath.Join(s3.Dir, s3.Bucket)
	must(t, os.Remove(filepath.Join(bucket, built.Ext4Path)))
	must(t, os.Rename(filepath.Join(bucket, "art"), filepath.Join(bucket, "copy")))
	copied := r.peer(func(a *config.ArtifactStore) { a.S3.Prefix = "copy" })
	must(t, copied.center.SweepStore(t.Context()))
	wantFault(t, copied.stat(built.ArtifactID), fault.ArtifactNotFound)
	copied.stop()

	empty := r.peer(func(a *config.ArtifactStore) { a.S3.Prefix = "empty" })
	wantFault(t, empty.stat(built.ArtifactID), fault.BytesElsewhere)
	r.update(installdb.Discard)
	wantFault(t, empty.stat(built.ArtifactID), fault.ArtifactNotFound)
}
