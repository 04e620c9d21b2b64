package templatecenter_test

import (
	"archive/tar"
	"context"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/testkit"
)

// A snapshot is built as a single-layer image with the configuration of the sandbox's original image. An
// interrupted transfer fails the build.
func TestASnapshotBecomesAnArtifact(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		var filling atomic.Bool
		r := newRig(t, db, func(d *templatecenter.Deps) {
			d.Free = func(dir string) (int64, error) {
				// The disk fills up while a root arrives.
				drafts, err := filepath.Glob(filepath.Join(dir, "commit-*/blobs/sha256/new-*"))
				for _, draft := range drafts {
					if info, err := os.Stat(draft); err == nil && info.Size() > 0 && filling.Load() {
						return 4096, nil
					}
				}
				return 1 << 40, err
			}
		})
		first := r.mustBuild(r.image("base", "1"))
		id := sandbox.SnapshotID("snap-0123456789abcdef01234567")
		r.update(func(ctx context.Context, tx *store.Tx) error {
			n, err := sandboxdb.AddSnapshot(ctx, tx, sandbox.Snapshot{ID: id, SandboxID: "sb-1", TemplateID: template.ID(first.TemplateID), ArtifactID: template.ArtifactID(first.ArtifactID), HostID: "h1"})
			if err == nil {
				_, err = sandboxdb.MoveSnapshot(ctx, tx, n, sandbox.OnSnapSaved)
			}
			return err
		})
		whole := true
		r.master.setRoot(func(w http.ResponseWriter, r *http.Request) {
			if got := r.URL.Query().Get("snapshot_id"); got != string(id) || r.Header.Get(roleapi.HeaderCallbackToken) != token {
				t.Errorf("requested snapshot %q", got)
			}
			out := tar.NewWriter(w)
			for _, f := range []string{"bin/", "etc/", "etc/made"} {
				h := tar.Header{Name: f, Mode: 0o755, Typeflag: tar.TypeDir}
				if !strings.HasSuffix(f, "/") {
					h.Typeflag, h.Size = tar.TypeReg, 4
				}
				if err := out.WriteHeader(&h); err != nil {
					t.Error(err)
				}
				if h.Size > 0 {
					_, _ = out.Write([]byte("made"))
				}
			}
			if !whole {
				panic(http.ErrAbortHandler)
			}
			_ = out.Close()
		})
		b := r.job(client.SnapshotRefPrefix + string(id))
		r.submit(b)
		got := r.master.outcome(b.JobID)
		if got.Status != client.StatusBuilt || got.ArtifactID == first.ArtifactID || got.ImageConfig == nil || !slices.Equal(got.ImageConfig.Entrypoint, first.ImageConfig.Entrypoint) || !slices.Equal(got.ImageConfig.Env, first.ImageConfig.Env) {
			t.Fatalf("outcome %+v, config %+v", got, got.ImageConfig)
		}
		whole = false
		bad := r.job(client.SnapshotRefPrefix + string(id))
		r.submit(bad)
		if out := r.master.outcome(bad.JobID); out.Status != client.StatusFailed {
			t.Errorf("truncated root: %+v", out)
		}
		filling.Store(true)
		r.master.setRoot(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, 9<<20)) })
		large := r.job(client.SnapshotRefPrefix + string(id))
		r.submit(large)
		if out := r.master.outcome(large.JobID); out.ErrorCode != "disk_full" || !strings.Contains(out.ErrorMessage, "4096 are free") {
			t.Errorf("full disk: %s: %s", out.Status, out.ErrorMessage)
		}
		none := r.job(client.SnapshotRefPrefix + "snap-000000000000000000000000")
		r.submit(none)
		if out := r.master.outcome(none.JobID); out.ErrorCode != "snapshot_not_found" {
			t.Errorf("unknown snapshot: %+v", out)
		}
		if work, _ := r.listFiles(); len(work) > 0 {
			testkit.Eventually(t, "nothing is left", func() bool { work, _ = r.listFiles(); return len(work) == 0 })
		}
	})
}
