package images_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

// A failure of the object store or of a link never fails a download, because the origin relays the data.
func TestDirectFetchesOfPacks(t *testing.T) {
	image, dir := testImage(1, 60), t.TempDir()
	blobs, err := artifact.OpenDir(dir)
	check(t, err)
	store := chunks.New(blobs, chunks.Faults{Missing: fault.ArtifactNotFound, Corrupt: fault.ArtifactCorrupt, Unavailable: fault.StoreUnavailable})
	plan, err := store.Plan(t.Context(), bytes.NewReader(image), int64(len(image)))
	check(t, err)
	check(t, store.PutInPacks(t.Context(), "image", bytes.NewReader(image), plan))
	f, err := store.Open(t.Context(), "image")
	check(t, err)
	layout, err := f.Layout()
	check(t, err)

	files := http.FileServer(http.Dir(dir))
	changed := func(change func([]byte) []byte) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			b, _ := os.ReadFile(filepath.Join(dir, r.URL.Path))
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(change(b)))
		}
	}
	for name, c := range map[string]struct {
		serve           http.HandlerFunc
		unlisted        bool
		layout          string // replaces the true one
		direct, relayed bool
	}{
		"intact":              {serve: files.ServeHTTP, direct: true},
		"damaged":             {serve: changed(func(b []byte) []byte { b[len(b)/2]++; return b }), direct: true, relayed: true},
		"truncated":           {serve: changed(func(b []byte) []byte { return b[:len(b)/2] }), direct: true, relayed: true},
		"trimmed":             {serve: http.NotFound, direct: true, relayed: true},
		"no ranges":           {serve: func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(image) }, direct: true, relayed: true},
		"an unlisted address": {serve: files.ServeHTTP, unlisted: true, relayed: true},
		"a bad layout":        {serve: files.ServeHTTP, layout: `{"packs":[]}`, relayed: true},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int64
			bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if requests.Add(1); r.Header.Get(roleapi.HeaderArtifactToken) != "" {
					t.Error("the object store got a token")
				}
				c.serve(w, r)
			}))
			defer bucket.Close()
			links, err := layout.Encode(func(key string) (string, error) { return bucket.URL + "/" + key + "?signature=secret", nil })
			if check(t, err); c.layout != "" {
				links = []byte(c.layout)
			}
			o := newOrigin(t, image)
			center := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Accept") != artifact.LayoutType {
					w.Header().Set(artifact.HeaderLayout, "true")
					o.serveManifest(w, r)
					return
				}
				w.Header().Set("Content-Type", artifact.LayoutType)
				_, _ = w.Write(links)
			}))
			defer center.Close()
			allowed := []string{bucket.Listener.Addr().String()}
			if c.unlisted {
				allowed = nil
			}
			h, r := newTestHost(t, t.TempDir(), allowed...), o.request(id)
			r.ManifestUrl = center.URL
			_, err = h.ensure(r)
			check(t, err)
			h.assertImage(id, image)
			if direct, relayed := requests.Load() > 0, o.served() > 0; direct != c.direct || relayed != c.relayed || strings.Contains(h.log.String(), "secret") {
				t.Errorf("%d requests to the store and %d bytes relayed; the log has: %s", requests.Load(), o.served(), h.log)
			}
		})
	}
}
