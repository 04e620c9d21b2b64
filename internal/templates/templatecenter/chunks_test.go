package templatecenter_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// wholeImages selects the layout of releases 0.1.0 and 0.2.0.
func wholeImages(d *templatecenter.Deps) { d.Config.ArtifactStore.Layout = "whole" }

// storedChunks returns the contents of the chunks below dir, by path.
func storedChunks(t *testing.T, dir string) (files map[string][]byte, size int) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "chunks", "?", "*"))
	must(t, err)
	files = map[string][]byte{}
	for _, path := range paths {
		if b, err := os.ReadFile(path); err == nil { // otherwise it was just collected
			files[path], size = b, size+len(b)
		}
	}
	return files, size
}

func TestImagesShareChunks(t *testing.T) {
	content := make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	for _, backend := range []string{"dir", "s3"} {
		t.Run(backend, func(t *testing.T) {
			var dir string
			r := newRig(t, open(t, sqlite(t)), func(d *templatecenter.Deps) {
				if dir = d.Config.ArtifactStore.Dir; backend == "s3" {
					s3 := service.S3(t)
					toS3(s3)(d)
					dir = filepath.Join(s3.Dir, s3.Bucket, "art") // without presigned links, the chunks are loose
				}
			})
			ref := r.image("shifted", strings.Repeat("x", 8192)+string(content))
			base, out := r.mustBuild(r.image("base", string(content))), r.mustBuild(ref)
			files, both := storedChunks(t, dir)
			if both < len(content) || both > len(content)*3/2 {
				t.Errorf("two images of %d bytes take %d", len(content), both)
			}

			// A late chunk is altered. The download stops before it, and resuming gives the code.
			for path, b := range files {
				if bytes.Contains(b, content[2300<<10:][:64]) {
					b[0] ^= 1
					must(t, os.WriteFile(path, b, 0o600))
				}
			}
			resp, err := http.Get(r.url + roleapi.PathArtifactDownload + "?artifact_id=" + out.ArtifactID + "&token=" + r.ticket(out.ArtifactID))
			must(t, err)
			defer resp.Body.Close()
			start, err := io.ReadAll(resp.Body)
			if err == nil {
				t.Errorf("the download ended normally after %d bytes", len(start))
			}
			status, body, _ := r.download(http.MethodGet, out.ArtifactID, r.ticket(out.ArtifactID), map[string]string{"Range": fmt.Sprintf("bytes=%d-", len(start))})
			if status != http.StatusInternalServerError || !bytes.Contains(body, []byte(fault.ArtifactCorrupt.Name)) {
				t.Errorf("resumed: %d %.200q", status, body)
			}
			_, err = r.client.StatArtifact(t.Context(), base.ArtifactID, true)
			wantFault(t, err, fault.ArtifactNotFound)

			// One rebuild repairs both images.
			if r.mustBuild(ref).Reused || sum(r.fetch(base.ArtifactID)) != base.Ext4SHA256 {
				t.Error("the chunk was not stored again")
			}
			_, both = storedChunks(t, dir)
			r.release(base.ArtifactID)
			must(t, r.client.DeleteArtifact(t.Context(), base.ArtifactID))
			testkit.Eventually(t, "the base's own chunks are removed", func() bool { _, size := storedChunks(t, dir); return size < both })
			if image := r.fetch(out.ArtifactID); sum(image) != out.Ext4SHA256 || !bytes.HasPrefix(image, start) {
				t.Error("wrong data")
			}
			r.release(out.ArtifactID)
			must(t, r.client.DeleteArtifact(t.Context(), out.ArtifactID))
			testkit.Eventually(t, "all chunks are removed", func() bool { _, size := storedChunks(t, dir); return size == 0 })
		})
	}
}

func TestBothLayoutsStayReadable(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), wholeImages)
	for _, next := range []string{"chunks", "whole"} {
		ref := r.image("app", next)
		out := r.mustBuild(ref)
		r.stop()
		r.deps.Config.ArtifactStore.Layout = next
		r.start()
		if !r.mustBuild(ref).Reused || sum(r.fetch(out.ArtifactID)) != out.Ext4SHA256 {
			t.Errorf("after a switch to %s, the artifact is not reused or has other data", next)
		}
		r.release(out.ArtifactID)
		must(t, r.client.DeleteArtifact(t.Context(), out.ArtifactID))
		if _, stored := r.listFiles(); len(stored) > 0 {
			t.Errorf("left: %v", stored)
		}
	}
}
