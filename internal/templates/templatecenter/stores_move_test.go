package templatecenter_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/test/service"
)

// recordedStore returns the store identity recorded for an artifact.
func (r *rig) recordedStore(id string) (name string) {
	r.t.Helper()
	r.update(func(ctx context.Context, tx *store.Tx) (err error) {
		name, err = templatedb.StoreOf(ctx, tx, template.ArtifactID(id))
		return err
	})
	return name
}

// After a failed move, the record must still name the directory. Otherwise S3 would appear to have lost the
// data once the directory is unmounted.
func TestFailedMoveKeepsStoreRecord(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), wholeImages)
	built := r.mustBuild(r.image("app", "1"))
	before := r.recordedStore(built.ArtifactID)
	data, err := os.ReadFile(built.Ext4Path)
	must(t, err)
	r.stop()
	s3 := service.S3(t)
	toS3(s3)(&r.deps)
	r.start()
	// A directory at the object's path makes writes fail.
	block := filepath.Join(s3.Dir, s3.Bucket, "art", built.ArtifactID+".ext4")
	must(t, os.MkdirAll(filepath.Join(block, "x"), 0o700))
	if _, err := r.client.MoveArtifact(t.Context(), built.ArtifactID); err == nil {
		t.Fatal("the move succeeded")
	}
	if now := r.recordedStore(built.ArtifactID); now != before {
		t.Errorf("recorded store %s, want %s", now, before)
	}
	// A failed upload must not change the record either.
	if _, err := r.client.UploadArtifact(t.Context(), built.ArtifactID, bytes.NewReader(data), nil); err == nil {
		t.Fatal("the upload succeeded")
	}
	if now := r.recordedStore(built.ArtifactID); now != before {
		t.Errorf("recorded store %s, want %s", now, before)
	}
	must(t, os.RemoveAll(block))
	r.stop()
	dir := r.deps.Config.ArtifactStore.Dir
	must(t, os.Rename(dir, dir+".aside"))
	r.start()
	wantFault(t, r.stat(built.ArtifactID), fault.BytesElsewhere)
	r.stop()
	must(t, os.RemoveAll(dir))
	must(t, os.Rename(dir+".aside", dir))
	r.start()
	// If the data was copied but not recorded, the next call records it.
	for _, again := range []func() (roleapi.TCArtifactAnswer, error){
		func() (roleapi.TCArtifactAnswer, error) { return r.client.MoveArtifact(t.Context(), built.ArtifactID) },
		func() (roleapi.TCArtifactAnswer, error) {
			return r.client.UploadArtifact(t.Context(), built.ArtifactID, bytes.NewReader(data), nil)
		},
	} {
		_, err := r.client.MoveArtifact(t.Context(), built.ArtifactID)
		must(t, err)
		r.update(func(ctx context.Context, tx *store.Tx) error {
			return templatedb.PutStore(ctx, tx, template.ArtifactID(built.ArtifactID), before)
		})
		s, err := again()
		must(t, err)
		if now := r.recordedStore(built.ArtifactID); s.Status != roleapi.DataReused || !strings.HasPrefix(now, "s3:") {
			t.Errorf("%+v, recorded store %s", s, now)
		}
	}
}
