package templatecenter_test

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// peer starts another center on the same database, with its store configuration adjusted by change.
func (r *rig) peer(change func(*config.ArtifactStore)) *rig {
	r.t.Helper()
	return newRig(r.t, r.db, func(d *templatecenter.Deps) {
		d.Config.Master.Addr = r.deps.Config.Master.Addr
		d.Config.ArtifactStore = r.deps.Config.ArtifactStore
		change(&d.Config.ArtifactStore)
	})
}

// stat returns the error of StatArtifact.
func (r *rig) stat(id string) error {
	_, err := r.client.StatArtifact(r.t.Context(), id, false)
	return err
}

// A center with a separate directory neither reports another center's artifact as lost nor rebuilds it.
func TestSeparateStoreCannotConfirmLoss(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), nil)
	image := r.image("app", "1")
	built := r.mustBuild(image)
	a := r.artifact(built.ArtifactID)
	other := r.peer(func(a *config.ArtifactStore) { a.Dir = filepath.Join(t.TempDir(), "other") })
	must(t, r.stat(built.ArtifactID))
	wantFault(t, other.stat(built.ArtifactID), fault.BytesElsewhere)
	_, err := other.client.MoveArtifact(t.Context(), built.ArtifactID)
	wantFault(t, err, fault.BytesElsewhere)
	status, body, _ := other.download(http.MethodGet, built.ArtifactID, r.ticket(built.ArtifactID), nil)
	if status != http.StatusServiceUnavailable || !bytes.Contains(body, []byte("bytes_elsewhere")) {
		t.Errorf("download: %d %s", status, body)
	}
	r.stop()
	again := r.job(image)
	other.submit(again)
	testkit.Eventually(t, "the build is refused", func() bool { return r.jobRow(again.JobID).State == template.JobFailed })
	if j := r.jobRow(again.JobID); j.ErrorCode != fault.BytesElsewhere.Name {
		t.Errorf("%s: %s", j.ErrorCode, j.Error)
	}
	if now := r.artifact(built.ArtifactID); now.Version != a.Version || now.State != a.State {
		t.Errorf("the row is %+v", now)
	}
	if list := names(t, other.deps.Config.ArtifactStore.Dir); len(list) != 0 {
		t.Errorf("the other center stored %v", list)
	}
	if _, err := os.Stat(built.Ext4Path); err != nil {
		t.Error(err)
	}
}

// Every center that shares a directory can confirm whether an artifact is present.
func TestSharedStoreConfirmsLoss(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), nil)
	other := r.peer(func(*config.ArtifactStore) {})
	built := r.mustBuild(r.image("app", "1"))
	dir := r.deps.Config.ArtifactStore.Dir
	for _, c := range []*rig{r, other} {
		must(t, c.stat(built.ArtifactID))
	}
	// An unmounted volume has no identity, so it proves nothing.
	aside := filepath.Join(t.TempDir(), "aside")
	must(t, os.Rename(dir, aside))
	must(t, os.Mkdir(dir, 0o700))
	for _, c := range []*rig{r, other} {
		wantFault(t, c.stat(built.ArtifactID), fault.StoreUnavailable)
	}
	// Neither does an empty mount point that a restart initialized as a new store.
	other.stop()
	other.start()
	wantFault(t, other.stat(built.ArtifactID), fault.BytesElsewhere)
	must(t, os.Rename(dir, filepath.Join(t.TempDir(), "gone"))) // atomic, because a center may be writing its mark
	must(t, os.Rename(aside, dir))
	for _, c := range []*rig{r, other} {
		must(t, c.stat(built.ArtifactID))
	}
	// Only the original store can confirm that the data is gone.
	must(t, os.Remove(built.Ext4Path))
	for _, c := range []*rig{r, other} {
		wantFault(t, c.stat(built.ArtifactID), fault.ArtifactNotFound)
	}
	// An operator declares a store permanently lost by giving its identity to the new one.
	name, err := os.ReadFile(filepath.Join(dir, ".store-id"))
	must(t, err)
	must(t, os.Rename(dir, filepath.Join(t.TempDir(), "gone"))) // atomic, because a center may be writing its mark
	other.stop()
	other.start()
	wantFault(t, other.stat(built.ArtifactID), fault.BytesElsewhere)
	must(t, os.WriteFile(filepath.Join(dir, ".store-id"), name, 0o600))
	wantFault(t, other.stat(built.ArtifactID), fault.ArtifactNotFound)
}

// In S3, only a missing key proves a loss. An unreachable server, a missing bucket or a different location
// does not.
func TestS3ConfirmsLoss(t *testing.T) {
	s3 := service.S3(t)
	r := newRig(t, open(t, sqlite(t)), toS3(s3))
	built := r.mustBuild(r.image("app", "1"))
	must(t, r.stat(built.ArtifactID))
	for name, c := range map[string]struct {
		change func(*config.ArtifactStore)
		want   *fault.Code
	}{
		"unreachable":    {func(a *config.ArtifactStore) { a.S3.Endpoint = "http://127.0.0.1:1" }, fault.StoreUnavailable},
		"no bucket":      {func(a *config.ArtifactStore) { a.S3.Bucket = "nowhere" }, fault.StoreUnavailable},
		"another prefix": {func(a *config.ArtifactStore) { a.S3.Prefix = "elsewhere" }, fault.BytesElsewhere},
		"a directory":    {func(a *config.ArtifactStore) { a.Backend = "dir" }, fault.BytesElsewhere},
	} {
		other := r.peer(c.change)
		if err := other.stat(built.ArtifactID); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %s", name, err, c.want.Name)
		}
		other.stop()
	}
	must(t, os.Remove(filepath.Join(s3.Dir, s3.Bucket, built.Ext4Path)))
	wantFault(t, r.stat(built.ArtifactID), fault.ArtifactNotFound)
}

// The sweep records the store of an older version's artifact when it finds the data. An artifact without a
// record is never reported as lost.
func TestSweepBackfillsStoreRecords(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), nil)
	seen, lost := r.mustBuild(r.image("a", "1")), r.mustBuild(r.image("b", "2"))
	must(t, os.Remove(lost.Ext4Path))
	r.update(func(ctx context.Context, tx *store.Tx) error {
		_, err := tx.Exec(ctx, `DELETE FROM artifact_store`)
		return err
	})
	wantFault(t, r.stat(lost.ArtifactID), fault.BytesElsewhere)
	r.stop()
	r.start()
	testkit.Eventually(t, "the sweep records the store", func() (recorded bool) {
		r.update(func(ctx context.Context, tx *store.Tx) error {
			name, err := templatedb.StoreOf(ctx, tx, template.ArtifactID(seen.ArtifactID))
			recorded = name != ""
			return err
		})
		return recorded
	})
	must(t, os.Remove(seen.Ext4Path))
	wantFault(t, r.stat(seen.ArtifactID), fault.ArtifactNotFound)
	wantFault(t, r.stat(lost.ArtifactID), fault.BytesElsewhere)
}

var must = testkit.Must
