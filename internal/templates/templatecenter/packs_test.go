package templatecenter_test

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// ticketFor returns a ticket as a master issues it. holder is a host's ID and key, or nothing.
func (r *rig) ticketFor(id, purpose string, holder ...string) string {
	r.t.Helper()
	a := r.artifact(id)
	key, err := auth.NewTicketKey(token, a.Token, purpose, append([]string{id, a.SHA256}, holder...)...)
	must(r.t, err)
	return key.Ticket(time.Now().Add(time.Hour))
}

// layout asks for the links to an artifact's packs as a host does, but with a token for that purpose.
func (r *rig) layout(id, purpose string) (status int, body []byte) {
	r.t.Helper()
	query := "?artifact_id=" + id + "&token=" + r.ticketFor(id, purpose) + "&host=worker&pack_token=" + r.ticketFor(id, auth.ForPackLinks, "worker", "")
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, r.url+roleapi.PathArtifactManifest+query, nil)
	must(r.t, err)
	req.Header.Set("Accept", artifact.LayoutType)
	resp, err := http.DefaultClient.Do(req)
	must(r.t, err)
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	must(r.t, err)
	return resp.StatusCode, body
}

func TestImagesInPacksOnS3(t *testing.T) {
	content, s3 := make([]byte, 3<<20), service.S3(t)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	r := newRig(t, open(t, sqlite(t)), func(d *templatecenter.Deps) {
		toS3(s3)(d)
		d.Config.ArtifactStore.Layout, d.Config.ArtifactStore.S3.Presign, d.Config.ArtifactStore.S3.PresignFor = "chunks", true, time.Hour
	})
	packs := func() (paths []string, size int) {
		paths, err := filepath.Glob(filepath.Join(s3.Dir, s3.Bucket, "art", "packs", "data", "*", "*.pack"))
		must(t, err)
		for _, path := range paths {
			if info, err := os.Stat(path); err == nil { // otherwise it was just collected
				size += int(info.Size())
			}
		}
		return paths, size
	}

	base := r.mustBuild(r.image("base", string(content)))
	first, _ := packs()
	out := r.mustBuild(r.image("shifted", strings.Repeat("x", 8192)+string(content)))
	if _, both := packs(); both < len(content) || both > len(content)*3/2 {
		t.Errorf("two images of %d bytes take %d", len(content), both)
	}
	image := r.fetch(out.ArtifactID) // as a host without access to the store does
	if sum(image) != out.Ext4SHA256 {
		t.Error("the relay sent wrong data")
	}
	r.update(func(ctx context.Context, tx *store.Tx) error {
		id := template.ArtifactID(out.ArtifactID)
		sketches, err := templatedb.Sketches(ctx, tx, []template.ArtifactID{id})
		if strings.Trim(sketches[id], "-") == "" {
			t.Errorf("the artifact has the sketch %q", sketches[id])
		}
		return err
	})

	if status, body := r.layout(out.ArtifactID, auth.ForDownload); !bytes.Contains(body, []byte(fault.TokenRejected.Name)) {
		t.Errorf("a user's ticket got %d %.200q", status, body)
	}
	_, body := r.layout(out.ArtifactID, auth.ForPeers)
	layout, err := chunks.DecodeLayout(body, out.Ext4SizeBytes)
	must(t, err)
	var direct bytes.Buffer
	must(t, layout.Copy(&direct, 0, out.Ext4SizeBytes, func(link string, offset, size int64) (io.ReadCloser, error) {
		resp, err := http.Get(link)
		must(t, err)
		defer resp.Body.Close()
		pack, err := io.ReadAll(resp.Body)
		return io.NopCloser(io.NewSectionReader(bytes.NewReader(pack), offset, size)), err
	}))
	if !bytes.Equal(direct.Bytes(), image) {
		t.Error("the links gave wrong data")
	}

	// A shared pack is damaged. The image that is built again no longer uses it.
	b, err := os.ReadFile(first[0])
	must(t, err)
	b[len(b)/2]++
	must(t, os.WriteFile(first[0], b, 0o600))
	_, err = r.client.StatArtifact(t.Context(), out.ArtifactID, true)
	wantFault(t, err, fault.ArtifactNotFound)
	r.update(func(ctx context.Context, tx *store.Tx) error {
		_, err := tx.Exec(ctx, `DELETE FROM artifact WHERE id = ?`, out.ArtifactID) // so that it is not reused
		return err
	})
	if r.mustBuild(r.image("shifted", strings.Repeat("x", 8192)+string(content))).Reused || !bytes.Equal(r.fetch(out.ArtifactID), image) {
		t.Error("the image was not stored again")
	}

	for _, id := range []string{base.ArtifactID, out.ArtifactID} {
		r.release(id)
		must(t, r.client.DeleteArtifact(t.Context(), id))
	}
	testkit.Eventually(t, "all packs and chunks are removed", func() bool {
		_, packed := packs()
		_, size := storedChunks(t, filepath.Join(s3.Dir, s3.Bucket, "art"))
		return packed+size == 0
	})
}
