package cloud_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
)

// endSuspension does what `paddock recover` does for the store, whose problem must be want.
func (f files) endSuspension(want installdb.Problem) {
	f.Helper()
	f.ok(f.cloud.DB.Update(f.Context(), func(tx *store.Tx) error {
		list, err := installdb.Problems(f.Context(), tx)
		if err != nil || len(list) != 1 || list[0].Problem != want {
			return errors.Join(err, fmt.Errorf("the problems are %+v, want %s", list, want))
		}
		return installdb.Accept(f.Context(), tx, list[0])
	}))
}

func (f files) discard() {
	f.advanceClock(time.Second)
	f.ok(f.cloud.DB.Update(f.Context(), func(tx *store.Tx) error { return installdb.Discard(f.Context(), tx) }))
}

// stamp dates objects by the test's clock.
func (f files) stamp(keys ...string) {
	for _, key := range keys {
		f.ok(os.Chtimes(filepath.Join(f.dir, key), time.Time{}, time.Now()))
	}
}

// putUnknown stores an object behind the database's back.
func (f files) putUnknown(top, name string) string {
	key := fmt.Sprintf("%s/%s/%s", top, f.caller.Tenant, name)
	f.put(key)
	f.stamp(key)
	return key
}

func (f files) audited(action string) int64 {
	return f.queryInt(`SELECT COUNT(*) FROM audit WHERE action = '` + action + `'`)
}

func TestEmptyDatabaseDeletesNoObjects(t *testing.T) {
	onSQLite(t, func(r rig) {
		const ofOtherTenant = "revisions/other/run/a/revision.bundle"
		f := r.withDirectory()
		upload, revision, setup := f.putUnknown("uploads", digestOf("x")), f.putUnknown("revisions", "run/a/revision.bundle"), f.putUnknown("setups", "cached")
		f.put(ofOtherTenant)
		f.stamp(ofOtherTenant)
		r.advanceClock(200 * time.Hour)
		f.collectAndExpect("uploads", upload)
		f.expectObjects("setups", setup)

		f.endSuspension(installdb.Foreign)
		_, err := r.cloud.PutUpload(r.Context(), r.caller, digestOf("x"), 1, strings.NewReader("y"))
		r.fails(err, fault.ChecksumMismatch)
		for range 2 { // the first collection charges for the upload
			r.advanceClock(48 * time.Hour)
			f.collectAndExpect("uploads", upload)
		}
		f.expectObjects("revisions", revision)

		bundle, history := f.deliver(r.withAgent().running(), true)
		f.stamp(bundle, history)
		f.discard()
		later := f.putUnknown("revisions", "later/a/revision.bundle")
		f.collectAndExpect("revisions", bundle, history, later)
		f.expectObjects("uploads")
		r.equal(f.audited("object.discard"), 3)
	})
}

func TestRewoundDatabaseKeepsLaterWork(t *testing.T) {
	onSQLite(t, func(r rig) {
		f, j := r.withDirectory(), r.withAgent().running()
		upload, _ := f.uploaded("used by a later run")
		f.age(48 * time.Hour)
		_, keys := f.uploadAutosave(j) // it finished after the backup
		f.stamp(keys...)
		keys = append(keys, f.putUnknown("revisions", string(j.runID)+"/autosave/7.revision.bundle"))
		r.ok(r.sql(`UPDATE installation_location SET counter = 1`))

		j.delivering()
		do(r, j.loss())
		f.collectAndExpect("revisions", keys...)
		f.expectObjects("uploads", upload)
		f.endSuspension(installdb.Rewound)
		f.collectAndExpect("revisions", keys...)
		f.expectObjects("uploads", upload)

		j.remove()
		r.advanceClock(48 * time.Hour)
		f.collectAndExpect("revisions")
		f.expectObjects("uploads")
		r.equal(values{f.audited("object.delete"), f.audited("upload.expire")}, values{3, 1})
	})
}

func TestReferencedUploadWithoutARowIsAdopted(t *testing.T) {
	scenario(t, func(r rig) {
		f := r.withDirectory()
		key := f.putUnknown("uploads", digestOf("x"))
		request(r, cloud.PutAgent{Name: "a", Version: "1", SHA256: digestOf("x")})
		f.collectAndExpect("uploads", key)
		request(r, cloud.DeleteAgent{Name: "a"})
		f.age(48 * time.Hour)
		f.collectAndExpect("uploads")
	})
}
